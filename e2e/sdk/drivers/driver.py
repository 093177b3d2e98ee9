"""The Python SDK's driver: driver.py REQUEST python|asyncio. godriver_test.go is its model."""

from __future__ import annotations

import asyncio
import base64
import itertools
import json
import logging
import os
import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from datetime import date
from decimal import Decimal
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import fairlead
from fairlead import FairleadError, Task

REQUEST = json.loads(Path(sys.argv[1]).read_bytes())
ASYNC = sys.argv[2] == "asyncio"
SERVER = {"addr": REQUEST["addr"], "token": REQUEST["token"], "ca_file": REQUEST.get("caFile")}
os.environ.update(REQUEST.get("env", {}))

DEFINED = fairlead.Operation(
    "defined", payload=int, result=int, job_class="batch", timeout=90, attempts_max=2
)

# A worker on a slow machine may release a job unstarted, so the first run need not be attempt 1.
FAILED: set[str] = set()


def emit(**event: object) -> None:
    os.write(1, json.dumps(event).encode() + b"\n")


def show(*values: Any) -> None:
    for v in values:
        if isinstance(v, FairleadError):
            what = {"code": v.code, "reason": v.reason, "field": v.field, "message": str(v)}
            more = {"existing": v.existing_job_id, "unknown": v.outcome_unknown}
            emit(**what, **more, retryAfter=v.retry_after)
        elif isinstance(v, fairlead.JobInfo):
            text = json.dumps(v.result, ensure_ascii=False, separators=(",", ":"))
            progress = vars(v.progress) if v.progress else {}
            emit(id=v.id, state=v.state, result="" if v.result is None else text, **progress)
        else:
            emit(id=v.id, duplicate=v.duplicate, replaced=v.replaced_id)


def native(job: dict[str, Any]) -> fairlead.JobSpec[Any]:
    operation = fairlead.Operation[Any, Any](job.pop("operation"))
    payload = base64.b64decode(job.pop("bytes", "")) or json.loads(job.pop("json", "null"))
    if "webhook" in job:
        job["callback"] = fairlead.Webhook(*job.pop("webhook"))
    unique_key = job.pop("unique_key", None)
    return operation(payload, attempts_max=job.pop("attempts", None), unique_key=unique_key, **job)


async def call(method: Callable[..., Any], *args: object) -> Any:
    return await (method(*args) if ASYNC else asyncio.to_thread(method, *args))


async def application(do: str) -> None:
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(64))
    kind: Any = fairlead.AsyncClient if ASYNC else fairlead.Client
    client = kind(**SERVER, **{"retry_for": REQUEST["retryFor"]} if "retryFor" in REQUEST else {})
    if "tenant" in REQUEST:
        client = client.for_tenant(REQUEST["tenant"])
    jobs = [client.job(job_id) for job_id in REQUEST.get("ids", [])]

    async def submit_each(specs: list[dict[str, Any]]) -> None:
        calls = [call(client.submit, native(spec)) for spec in specs]
        show(*await asyncio.gather(*calls, return_exceptions=True))

    if do == "submit":
        await submit_each(REQUEST["jobs"])
    elif do == "stream":
        for n in itertools.count(REQUEST["from"], 4):
            await submit_each([{"operation": "attempt", "key": str(n + i)} for i in range(4)])
    elif do == "batch":
        show(*await call(client.submit_batch, map(native, REQUEST["jobs"])))
    elif do == "get":
        show(await call(jobs[0].info))
    elif do == "list":
        show(*[job async for job in client.jobs()] if ASYNC else client.jobs())
    elif do == "cancel":
        emit(duplicate=not await call(jobs[0].cancel))
    elif do == "run_now":
        await call(jobs[0].run_now)
    elif do == "attempts":
        for a in (await call(partial(jobs[0].info, logs=True))).attempts:
            emit(state=a.outcome, message=a.error, text=a.log, truncated=a.log_truncated)
    elif do == "wait":
        show(await call(jobs[0].wait))
    elif do == "result":
        await call(jobs[0].result)
        emit()
    elif do == "wait_all":
        show(*await call(client.wait_all, jobs))
    else:
        await feature(client, do)


async def feature(client: Any, do: str) -> None:
    from fairlead import outbox, testing  # most runs need neither

    job = DEFINED(41)
    if do == "define":
        show(await call(client.submit, job))
    elif do == "outbox":
        cursor = SimpleNamespace(execute=lambda _, row: emit(text=json.dumps(row)))
        outbox.insert(
            cursor, native(REQUEST["jobs"][0]) if "jobs" in REQUEST else job, tenant="acme"
        )
    elif do == "schedule":
        schedule = fairlead.Schedule(
            "nightly",
            job,
            every_weeks=2,
            weekdays=["mon", "thu"],
            local_time="09:00",
            time_zone="Europe/Berlin",
            end=date(2037, 3, 29),
        )
        await call(client.set_schedule, schedule)
    elif do == "create_tenant":
        await call(partial(client.create_tenant, "newco", plan="small"))
    elif do == "set_plan":
        await call(client.set_plan, "newco", "large")
    elif do == "end_group":
        await call(client.cancel_batch, "doomed")
        emit(state=(await call(client.wait_batch, "doomed")).state)
        await call(client.delete_batch, "doomed")
    elif do == "verify":
        post = REQUEST["post"]
        try:
            event = fairlead.verify_webhook(post["headers"], post["body"].encode(), post["secrets"])
            emit(id=event["job"]["id"])
        except fairlead.InvalidWebhook:
            emit(state="invalid")
    elif do == "group":
        await call(partial(client.create_batch, "import", job_class="batch"))
        await call(partial(client.close_batch, "import", then=job))
    elif do == "rehearse":
        worker = fairlead.Worker()
        worker.on(DEFINED)(defined)
        outcome = await asyncio.to_thread(lambda: testing.run(worker, job, attempt=2))
        emit(result=str(outcome.result))


def defined(task: Task[int]) -> int:
    if not task.last_attempt:
        raise OSError("not yet")
    return task.payload + 1


def doomed(task: Task[bool]) -> None:
    cause = (fairlead.Fatal if task.payload else OSError)("out of paper")
    raise RuntimeError("cannot print") from cause


def announce(task: Task[Any]) -> Iterator[None]:
    if task.operation == "doomed":
        emit(id=task.id, state="middleware")
    yield


def failed(task: Task[Any], _: BaseException, final: bool) -> None:
    if task.operation in ("doomed", "fail_once", "draft"):
        emit(id=task.id, state="final" if final else "retry")
    elif task.operation == "hook_throws":
        raise SystemExit("a broken hook")
    elif task.operation == "hook_hangs":
        time.sleep(3600)


def install_broken_tracer() -> None:
    from unittest import mock

    @contextmanager
    def span(name: str, **_: object) -> Iterator[object]:
        assert name != "process span_start"
        yield mock.Mock()
        assert name != "process span_end"

    api = sys.modules["opentelemetry.trace"] = mock.MagicMock()
    sys.modules["opentelemetry.trace.propagation.tracecontext"] = api
    api.get_tracer().start_as_current_span = span


def whose(task: Task[None]) -> object:
    task.use(tokens=812)
    return [task.tenant, task.labels]


def returning(task: Task[str]) -> object:
    return {
        "error": {"mails": [None, OSError("not sent")]},
        "work": lambda: None,
        "unstorable": {"total": Decimal("9.90")},
        "empty": None,
    }[task.payload]


def chatty(task: Task[str]) -> None:
    if task.payload == "flood":
        for _ in range(100):
            task.logger.info("🦀" * 100)
    task.logger.info("größe %d", 7)
    logging.getLogger("library").error("from a library")
    if task.payload == "keep":
        task.keep_log()
    elif task.payload != "succeed":
        raise fairlead.Fatal("out of paper")


def context(task: Task[None]) -> object:
    return [task.sequence, task.fire_time and int(task.fire_time.timestamp())]


def parent(task: Task[None]) -> None:
    with fairlead.Client(REQUEST["childAddr"], REQUEST["childToken"]) as client:
        job = fairlead.Operation[None, int]("attempt")(None, key=f"child-of-{task.id}")
        client.submit(task.child(job))
    if not task.last_attempt:
        raise OSError("once more")


def fail_once(task: Task[str]) -> None:
    if task.id not in FAILED:
        FAILED.add(task.id)
        raise {
            "error": OSError("out of paper"),
            "fatal": fairlead.Fatal("out of paper"),
            "retry_after": fairlead.RetryAfter(3600, "out of paper"),
            "snooze": fairlead.Snooze(0.001),
        }[task.payload]


@contextmanager
def holding(task: Task[str]) -> Iterator[Path]:
    task.logger.info("holding")
    emit(id=task.id, state="started")
    task.progress(0.25, "größe 1/4")
    try:
        yield Path(task.payload)
    except (fairlead.Stopped, asyncio.CancelledError):
        emit(id=task.id, state=task.stopped)
        raise


def hold(task: Task[str]) -> None:
    with holding(task) as gate:
        while not gate.exists():
            task.sleep(0.02)


async def hold_async(task: Task[str]) -> None:
    with holding(task) as gate:
        while not gate.exists():
            await asyncio.sleep(0.02)


def block(task: Task[str]) -> None:
    with holding(task) as gate:
        while not gate.exists():
            time.sleep(0.02)


async def hang_async(task: Task[str]) -> None:
    with holding(task) as gate:
        while not gate.exists():
            with suppress(asyncio.CancelledError):
                await asyncio.sleep(0.02)


def crash_once(task: Task[None]) -> object:
    if task.last_checkpoint is None:
        task.checkpoint(["größe", 7])
        os._exit(7)
    return task.last_checkpoint


async def crash_once_async(task: Task[None]) -> object:
    if task.last_checkpoint is None:
        await task.checkpoint(["größe", 7])
        os._exit(7)
    return task.last_checkpoint


def counter(task: Task[str]) -> Callable[[int], int | None]:
    unannounced = [task.id]

    def step(n: int) -> int | None:
        if unannounced:
            emit(id=unannounced.pop(), state="resumed" if n else "started")
        time.sleep(0.02)
        return None if Path(task.payload).exists() else n + 1

    return step


def count(task: Task[str]) -> None:
    task.iterate(0, counter(task))


async def count_async(task: Task[str]) -> None:
    step = counter(task)
    await task.iterate_async(0, lambda n: asyncio.to_thread(step, n))


def pager(task: Task[int]) -> Callable[[int], int | None]:
    def step(n: int) -> int | None:
        emit(id=task.id, state="called")
        task.use(calls=1)
        return n + 1 if n < task.payload else None

    return step


def pages(task: Task[int]) -> None:
    task.iterate(1, pager(task))


async def pages_async(task: Task[int]) -> None:
    step = pager(task)
    await task.iterate_async(1, lambda n: asyncio.to_thread(step, n))


def draft(task: Task[None]) -> None:
    def step(n: int) -> int:
        if n == 0 and task.last_attempt:
            task.use(tokens=0)
            return 1
        task.progress(0.5)
        raise OSError("out of paper")

    task.iterate(0, step)


def work() -> None:
    if REQUEST["brokenTracer"]:
        install_broken_tracer()
    worker = fairlead.Worker(
        **SERVER,
        cell=REQUEST.get("cell"),
        name=REQUEST.get("name"),
        slots=REQUEST["slots"],
        lease_duration=REQUEST["lease"],
        drain_timeout=REQUEST["drain"],
        stop_grace=90,
        timeout_grace=REQUEST["timeoutGrace"],
        stop_at_lease_end=REQUEST["stopAtLeaseEnd"],
    )

    def on(operation: Any, handler: Callable[[Task[Any]], object]) -> None:
        async def on_loop(task: Task[Any]) -> object:
            return handler(task)

        worker.on(operation)(on_loop if ASYNC else handler)

    on("echo", lambda task: task.payload)
    on("add_one", lambda task: task.payload + 1)
    on("attempt", lambda task: task.attempt)
    on("whose", whose)
    on("fill", lambda task: "x" * task.payload)
    on("returning", returning)
    on("fail_once", fail_once)
    for operation in "span_start", "span_end":
        on(operation, lambda _: None)
    for operation in "chatty", "hook_throws", "hook_hangs":
        on(operation, chatty)
    on("draft", draft)
    on("context", context)
    on("parent", parent)
    on("block", block)
    worker.on("hold")(hold_async if ASYNC else hold)
    worker.on("hang")(hang_async if ASYNC else block)
    worker.on("crash_once")(crash_once_async if ASYNC else crash_once)
    worker.on("count")(count_async if ASYNC else count)
    worker.on("pages")(pages_async if ASYNC else pages)
    on(DEFINED, defined)
    on("doomed", doomed)
    if REQUEST["waits"]:
        import waits

        waits.add_handlers(worker, ASYNC, emit)
    if "prefix" in REQUEST:
        on(REQUEST["prefix"], lambda task: task.operation)
    for i in range(REQUEST["offers"]):
        on(f"op{i}", lambda _: None)
    worker.use(announce)
    worker.on_failure(failed)
    worker.run()


try:
    if REQUEST["do"] == "work":
        work()
    else:
        asyncio.run(application(REQUEST["do"]))
except fairlead.BatchError as batch:
    show(*batch.results)
except FairleadError as error:
    show(error)
