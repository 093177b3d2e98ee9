"""Typed operations, middleware, schedules, batches, probes and tracing."""

from __future__ import annotations

import asyncio
import enum
import os
import sys
from collections.abc import AsyncIterator, Iterator
from contextvars import ContextVar
from dataclasses import dataclass, field, replace
from datetime import date, datetime, timezone
from decimal import Decimal
from typing import Any, NamedTuple, Optional, TypedDict, Union
from unittest import mock
from uuid import UUID, uuid4

from support import PATIENCE, WithPrograms, WithServer, eventually, fetch, free_port, python_with

from fairlead import (
    Fatal,
    InvalidArgument,
    NotFound,
    Operation,
    RetryAfter,
    Schedule,
    Snooze,
    Task,
    Worker,
    Yield,
    testing,
)
from fairlead._job import to_message


class Currency(enum.Enum):
    EUR = "eur"


class Line(NamedTuple):
    price: Decimal
    currency: Currency


class Address(TypedDict):
    since: date


@dataclass(frozen=True)
class Order:
    id: UUID
    lines: dict[int, Line]
    address: Address
    at: datetime
    tags: set[str] = field(default_factory=set)
    scan: bytes = b"\xff"
    parent: Optional[Order] = None
    reference: Union[str, UUID] = ""


ORDER = Order(
    uuid4(),
    {7: Line(Decimal("0.10"), Currency.EUR)},
    {"since": date(2020, 2, 29)},
    datetime.now(timezone.utc),
    {"a", "b"},
)
copy = Operation("copy", payload=Order, result=list[Order], attempts_max=2, labels={"a": "b"})
untyped = Operation[Any, Any]("copy")


def copying() -> Worker:
    worker = Worker()

    @worker.on(copy)
    def handler(task: Task[Order]) -> list[Order]:
        return [replace(task.payload, parent=task.payload)]

    return worker


class WithoutAServer(WithPrograms):
    def test_a_value_that_would_change_is_rejected_by_its_path(self) -> None:
        wrongs: list[tuple[str, Any]] = [
            ("lines", {7: Line(0.1, Currency.EUR)}),  # type: ignore[arg-type]
            ("address", {}),
            ("at", date.today()),
            ("parent", {"id": 1}),
            ("reference", uuid4()),
        ]
        for name, wrong in wrongs:
            with self.assertRaisesRegex(InvalidArgument, f"^job.payload.{name}"):
                copy(replace(ORDER, **{name: wrong}))
        self.assertRaisesRegex(InvalidArgument, "payload=Order", untyped, ORDER)

    def test_an_invalid_payload_fails_permanently(self) -> None:
        with self.assertLogs("fairlead", "ERROR"):
            outcome = testing.run(copying(), untyped({"id": 7}))
        self.assertEqual(outcome.state, "failed")
        self.assertIn("payload.id has type int", str(outcome.error))

    def test_pydantic_models(self) -> None:
        source = """
            import datetime, pydantic
            from fairlead import InvalidArgument, Operation, Worker, testing

            class Mail(pydantic.BaseModel):
                to: str = pydantic.Field(alias="To", min_length=3)
                day: datetime.date

            class Login(pydantic.BaseModel):
                password: pydantic.SecretStr

            send, worker = Operation("send", payload=Mail, result=Mail), Worker()
            worker.on(send)(lambda task: task.payload)
            mail = Mail(To="a@b", day="2020-02-29")
            assert testing.run(worker, send(mail)).result == mail
            assert testing.run(worker, Operation("send")({"To": "a"})).state == "failed"
            try:
                Operation("login", payload=Login)(Login(password="secret"))
            except InvalidArgument:
                print("the masked secret was rejected")
        """
        self.write("models.py", source)
        output = self.finish(python_with("pydantic"), "models.py")
        self.assertIn("the masked secret was rejected", output)

    def test_a_job_overrides_only_the_defaults_that_it_names(self) -> None:
        job = to_message(copy(ORDER, backoff=(1, 2), labels={"c": "d"}))
        self.assertEqual((job["retry"]["attemptsMax"], job["labels"]), (2, {"a": "b", "c": "d"}))
        self.assertRaisesRegex(InvalidArgument, "^key cannot", Operation, "a", key="k")

    def test_middleware_and_hooks_surround_every_kind_of_handler(self) -> None:
        worker, tenant, seen = Worker(), ContextVar[str]("tenant"), list[object]()

        @worker.use
        def scope(task: Task[Any]) -> Iterator[None]:
            tenant.set(task.tenant)
            try:
                yield
            except KeyError as error:
                raise Fatal(f"{error}") from None

        @worker.on_failure
        def broken(task: Task[Any], error: BaseException, final: bool) -> None:
            raise OSError("the hook is broken")

        @worker.on_failure
        async def record(task: Task[Any], error: BaseException, final: bool) -> None:
            seen.append((str(error), final))

        def blocking(task: Task[None]) -> None:
            raise KeyError(tenant.get())

        async def awaiting(task: Task[None]) -> None:
            blocking(task)

        worker.on("blocking")(blocking)
        worker.on("awaiting")(awaiting)
        worker.on("wrapped")(lambda task: awaiting(task))
        for name in "blocking", "awaiting", "wrapped":
            with self.assertLogs("fairlead"):
                testing.run(worker, Operation[None, None](name)(None), tenant="globex")
        self.assertEqual(seen, [("'globex'", True)] * 3)

    def test_async_middleware_needs_async_handlers(self) -> None:
        async def postpone(task: Task[Any]) -> AsyncIterator[None]:
            yield
            raise Snooze(5)

        async def handler(task: Task[None]) -> None:
            await task.checkpoint(task.last_checkpoint + 1)

        worker, blocking = Worker(), copying()
        worker.on("copy")(handler)
        worker.use(postpone)
        outcome = testing.run(worker, untyped(None), checkpoint=1)
        self.assertEqual((outcome.state, outcome.delay, outcome.checkpoint), ("released", 5, 2))
        blocking.use(postpone)
        self.assertRaisesRegex(TypeError, "async middleware", testing.run, blocking, copy(ORDER))

    def test_a_tested_handler_has_its_timeout(self) -> None:
        worker = Worker()
        worker.on("copy")(lambda task: task.sleep(PATIENCE))
        with self.assertLogs("fairlead"):
            outcome = testing.run(worker, untyped(None, timeout=0.01))
        self.assertEqual((outcome.state, type(outcome.error)), ("retrying", TimeoutError))

    def test_usage_stays_within_the_servers_limit(self) -> None:
        def handler(task: Task[None]) -> None:
            self.assertRaises(InvalidArgument, task.use, tokens=2e9)
            task.use(tokens=1e9)
            self.assertRaisesRegex(InvalidArgument, "total", task.use, tokens=1)

        worker = Worker()
        worker.on("copy")(handler)
        self.assertEqual(testing.run(worker, untyped(None)).state, "succeeded")

    def test_throttling_is_not_a_final_failure(self) -> None:
        worker = Worker()
        worker.on("copy")(mock.Mock(side_effect=RetryAfter(7)))
        with self.assertLogs("fairlead"):
            outcome = testing.run(worker, untyped(None, attempts_max=1))
        self.assertEqual((outcome.state, outcome.delay), ("retrying", 7))

    def test_worker_settings_come_from_the_environment(self) -> None:
        env = {"FAIRLEAD_WORKER_DRAIN_TIMEOUT": "1m30s", "FAIRLEAD_WORKER_LEASE": "soon"}
        with mock.patch.dict(os.environ, env):
            self.assertEqual(Worker(lease_duration=5)._settings.drain_timeout, 90)
            self.assertRaisesRegex(InvalidArgument, "^FAIRLEAD_WORKER_LEASE is 'soon'", Worker)

    def test_a_yield_without_progress_waits(self) -> None:
        worker = Worker()

        @worker.on("yields")
        def yields(task: Task[None]) -> None:
            task.checkpoint(2)
            raise Yield()

        job = Operation[None, None]("yields")(None)
        self.assertEqual([testing.run(worker, job, checkpoint=n).delay for n in (1, 2)], [None, 1])


class AgainstAServer(WithServer):
    def test_typed_values_arrive_intact(self) -> None:
        job, want = self.client.submit(copy(ORDER)), [replace(ORDER, parent=ORDER)]
        with self.server.working(copying()):
            self.assertEqual(job.result(PATIENCE), want)
        self.assertEqual(self.client.job(job.id, copy).info().result, want)

    def test_the_last_attempt_is_the_final_failure(self) -> None:
        worker, seen = Worker(), []
        worker.on("failing")(lambda task: 1 / 0)
        worker.on("huge")(lambda task: "x" * 100_000)
        worker.on_failure(lambda task, error, final: seen.append((task.last_attempt, final)))
        with self.assertLogs("fairlead"), self.server.working(worker):
            for name in "failing", "huge":
                operation = Operation[None, None](name, attempts_max=2, backoff=(0.1, 0.1))
                self.client.submit(operation(None)).wait(PATIENCE)
            eventually(lambda: len(seen) == 2)
        self.assertEqual(seen, [(False, False), (True, True)])

    def test_schedules(self) -> None:
        client, job = self.server.client("globex"), Operation[int, None]("report")(1)
        client.submit(job)
        client.set_schedule(Schedule("nightly", job, every=86400, catch_up="none", spread=60))
        yearly = Schedule("nightly", job, cron="0 3 1 1 *", time_zone="Asia/Tokyo", overlap="allow")
        self.assertEqual(client.set_schedule(yearly).next_times[0].hour, 18)
        self.assertEqual(client.run_schedule("nightly").info().operation, "report")
        self.assertTrue(client.pause_schedule("nightly").paused)
        twin = self.server.async_client("globex")
        self.assertFalse(asyncio.run(twin.resume_schedule("nightly")).paused)
        self.assertEqual([s.cron for s in client.list_schedules()], ["0 3 1 1 *"])
        client.delete_schedule("nightly")
        self.assertRaises(NotFound, client.get_schedule, "nightly")

    def test_a_misleading_cron_step_is_logged(self) -> None:
        client, job = self.server.client("globex"), Operation[int, None]("report")(1)
        self.addCleanup(client.delete_schedule, "sync")
        for cron, real in (("*/90 * * * *", "every hour"), ("0 */36 * * *", "every day")):
            with self.assertLogs("fairlead", "WARNING") as logged:
                client.set_schedule(Schedule("sync", job, cron=cron))
            self.assertRegex(logged.output[0], f"schedule sync: .*{real}")

    def test_batches(self) -> None:
        worker, row = Worker(), Operation[int, int]("row")
        worker.on("row")(lambda task: task.payload)
        self.assertEqual(self.client.create_batch("import", retention=600).state, "open")
        self.client.submit_batch(row(n, batch="import") for n in range(3))
        closed = self.client.close_batch("import", on_success=row(7))
        self.assertRaises(TimeoutError, self.client.wait_batch, "import", 0.01)
        with self.server.working(worker):
            done = asyncio.run(self.server.async_client().wait_batch("import", PATIENCE))
            self.assertEqual(self.client.job(closed.on_success_job_id).result(PATIENCE), 7)
        self.assertEqual((done.state, done.counts["succeeded"]), ("succeeded", 3))
        self.assertEqual(self.client.get_batch("import"), done)

    def test_probes_tell_an_outage_from_a_dead_worker(self) -> None:
        port = free_port()
        self.write("work.py", "import fairlead; w = fairlead.Worker(); w.on('a')(print); w.run()")
        env = {**self.worker_env, "FAIRLEAD_WORKER_HEALTH_LISTEN": f"127.0.0.1:{port}"}
        worker = self.start(sys.executable, "work.py", env=env)
        eventually(lambda: fetch(port, "/-/ready") == (200, "ok\n"))
        worker.stop()
        env["FAIRLEAD_ADDR"] = f"127.0.0.1:{port}"  # its own probe, which is not a server
        self.start(sys.executable, "work.py", env=env)
        eventually(lambda: fetch(port, "/-/ready") == (503, "disconnected\n"))
        self.assertEqual(fetch(port, "/-/health")[0], 200)


class Tracing(WithServer):
    """Debian has no OpenTelemetry for Python, so a mock stands in for its API."""

    def test_a_trace_continues_in_the_worker(self) -> None:
        api, parent = mock.MagicMock(), f"00-{'a' * 32}-{'b' * 16}-01"
        propagator, tracer = api.TraceContextTextMapPropagator(), api.get_tracer()
        propagator.inject = lambda carrier: carrier.update(traceparent=parent)
        propagator.extract = lambda carrier: carrier["traceparent"]
        span = tracer.start_as_current_span.return_value.__enter__.return_value
        names = "opentelemetry.trace", "opentelemetry.trace.propagation.tracecontext"
        installed = sys.modules["fairlead._tracing"].installed
        self.addCleanup(installed.cache_clear)
        installed.cache_clear()
        worker = Worker()
        worker.on("copy")(lambda task: 1 / 0)
        with mock.patch.dict(sys.modules, dict.fromkeys(names, api)):
            installed()
        with self.assertLogs("fairlead"), self.server.working(worker):
            self.client.submit(untyped(None, attempts_max=1)).wait(PATIENCE)
        send, process = tracer.start_as_current_span.call_args_list
        self.assertEqual((send.args, process.args), (("send copy",), ("process copy",)))
        self.assertEqual(process.kwargs["context"], parent)
        self.assertIsInstance(span.record_exception.call_args.args[0], ZeroDivisionError)
