"""Test a handler without a server, or your whole application with a real one.

    assert testing.run(worker, double(21)).result == 42

    with testing.server() as server, server.working(worker):
        assert server.client().submit(double(21)).result(timeout=10) == 42
"""

from __future__ import annotations

import asyncio
import copy
import json
import os
import shutil
import subprocess
import tempfile
import threading
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from contextvars import copy_context
from dataclasses import dataclass, field
from typing import Any, Generic, Literal, TypeVar
from urllib.parse import urlsplit

from . import _typed as typed
from . import _wire as wire
from ._client import AsyncClient, Client
from ._clock import monotonic
from ._endpoint import Endpoint
from ._errors import bad_field, check_range
from ._job import JobSpec, Progress, to_message
from ._outcome import log_failure
from ._runner import Runner, uses_django
from ._task import Task
from ._testing_waits import Child, EndedWaits, Wait, decode_wait, supply
from ._transport import Transport
from ._worker import Worker

__all__ = ["Child", "Outcome", "Server", "Wait", "run", "run_async", "server"]

R = TypeVar("R")

_START_TIMEOUT = 60
# The server's defaults.
_ATTEMPTS_MAX, _TIMEOUT, _LOG_BYTES_MAX = 25, "3600s", 8 << 10


@dataclass(frozen=True)
class Outcome(Generic[R]):
    """What a worker would report about an attempt."""

    state: Literal["succeeded", "retrying", "failed", "released", "waiting"]
    """The state "failed" is permanent. "released" follows Snooze or Yield, and uses no attempt."""
    result: R | None
    error: BaseException | None
    delay: float | None
    """The seconds that RetryAfter or Snooze asked for."""
    checkpoint: Any
    progress: Progress | None
    log: str = ""
    """The end of what the handler logged, whatever the outcome."""
    result_error: str = ""
    """Why the handler's return value would not be stored, although the job succeeds."""
    wait: Wait | None = None
    """What the handler waits for, in the state "waiting"."""
    children: Sequence[Child] = ()
    """The jobs that `Task.wait_for` would have submitted."""


def run(
    worker: Worker,
    job: JobSpec[R],
    *,
    tenant: str = "acme",
    attempt: int = 1,
    checkpoint: object = None,
    waits: EndedWaits | None = None,
) -> Outcome[R]:
    """Run one attempt in this thread, with the worker's middleware and failure hooks.

    The payload and the result are encoded as for a server, and the job's timeout applies. All
    attempts before `attempt` count as failed, and `checkpoint` is the last one that they stored.
    A failure in the last attempt is final here, although a server may forgive it.

    `waits` has the job's earlier waits by name. Each is "woken", "timed_out", or a list of `Child`.
    """
    runner = _runner(worker, None)
    if job._operation.name in runner.asynchronous:
        return runner.wait_for(
            run_async(
                worker, job, tenant=tenant, attempt=attempt, checkpoint=checkpoint, waits=waits
            )
        )
    with _task(runner, job, tenant, attempt, checkpoint, waits) as task:
        return _outcome(job, task, runner.run(task))


async def run_async(
    worker: Worker,
    job: JobSpec[R],
    *,
    tenant: str = "acme",
    attempt: int = 1,
    checkpoint: object = None,
    waits: EndedWaits | None = None,
) -> Outcome[R]:
    """Like `run`, with async handlers on the running event loop."""
    runner = _runner(worker, asyncio.get_running_loop())
    with _task(runner, job, tenant, attempt, checkpoint, waits) as task:
        if not runner.is_async(task):
            return _outcome(job, task, await runner.run_in_thread(task))
        return _outcome(job, task, await asyncio.create_task(runner.run_async(task)))


def _runner(worker: Worker, loop: asyncio.AbstractEventLoop | None) -> Runner:
    if not uses_django():
        return Runner(worker._registry, loop)
    from ._django_testing import TestCaseRunner

    return TestCaseRunner(worker._registry, loop)


@contextmanager
def _task(
    runner: Runner,
    job: JobSpec[Any],
    tenant: str,
    attempt: int,
    checkpoint: object,
    waits: EndedWaits | None,
) -> Iterator[Task[Any]]:
    lease: wire.Message = {"executionTimeout": _TIMEOUT, **to_message(job), "tenant": tenant}
    if not runner.entry_of(lease["operation"]):
        raise bad_field("operation", f"{lease['operation']!r} has no handler in this worker")
    retry = lease.get("retry", {})
    lease["atMostOnce"] = retry.get("atMostOnce", False)
    attempts_max = 1 if lease["atMostOnce"] else retry.get("attemptsMax") or _ATTEMPTS_MAX
    check_range("attempt", attempt, 1, attempts_max)
    lease.update(jobId="job_test", token="test", logBytesMax=_LOG_BYTES_MAX)
    if "batchId" in lease:
        lease["labels"] = {**lease.get("labels", {}), "fairlead.batch": lease["batchId"]}
    lease.update(attempt=attempt, attemptsFailed=attempt - 1, attemptsMax=attempts_max)
    if checkpoint is not None:
        lease["checkpoint"] = json.loads(wire.encode_payload("checkpoint", checkpoint))

    def store_checkpoint() -> None:
        checkpoints = task._own_checkpoints()
        checkpoints.extended(checkpoints.unsent, {"jobId": task.id}, asked=False)

    task: Task[Any] = Task(lease, store_checkpoint)
    task._started, task._waits = monotonic(), supply(lease, waits or {})
    timer = threading.Timer(task.timeout, task._stop, ["timed_out"])
    timer.start()
    try:
        yield task
    finally:
        timer.cancel()


def _outcome(job: JobSpec[R], task: Task[Any], fields: str) -> Outcome[R]:
    ((kind, report),) = json.loads(f"{{{fields}}}").items()
    state: Any = {"success": "succeeded", "wait": "waiting"}.get(kind, "released")
    error = result = None
    if task._failure:
        state, error = "retrying", task._failure.error
        if task._failure.likely_final:
            state = "failed"
            log_failure(task, task._failure.text, True, error)
    result_error = wire.result_error(report)
    if "result" in report and not result_error:
        result = typed.load(job._operation._result, wire.decode_payload(report["result"]), "result")
    delay = report.get("delay") or report.get("retryAfter")
    checkpoint = wire.decode_payload(task._own_checkpoints()._latest)
    progress = Progress(**task._progress) if task._progress else None
    log = task._log.fields()["log"] if task._log else ""
    seconds = delay and float(delay[:-1])
    wait = decode_wait(report) if kind == "wait" else None
    children = [Child(child) for child in task._own_waits().children]
    return Outcome(
        state, result, error, seconds, checkpoint, progress, log, result_error, wait, children
    )


@dataclass(frozen=True)
class Server:
    """A running `fairlead dev --ephemeral`."""

    addr: str
    keys: Mapping[str, str] = field(repr=False)
    """Secrets by name: application, worker, admin, and each sample tenant."""

    @property
    def env(self) -> dict[str, str]:
        """The variables with which your application's own `Client()` finds this server."""
        return {"FAIRLEAD_ADDR": self.addr, "FAIRLEAD_TOKEN": self.keys["application"]}

    def client(self, tenant: str = "acme") -> Client:
        """Return a client. A tenant is created by its first job."""
        return Client(self.addr, self.keys["application"], tenant=tenant)

    def async_client(self, tenant: str = "acme") -> AsyncClient:
        return AsyncClient(self.addr, self.keys["application"], tenant=tenant)

    @contextmanager
    def working(self, worker: Worker) -> Iterator[None]:
        """Run the worker's handlers against this server, whatever address the worker has."""
        local = copy.copy(worker)
        url = urlsplit(self.addr)
        local._connect = lambda: Transport(Endpoint(url, self.keys["worker"]))
        local._children_endpoint = lambda: Endpoint(url, self.keys["application"])
        with ThreadPoolExecutor(1) as thread:
            context = copy_context()
            running = thread.submit(lambda: context.run(local.run))
            try:
                yield
            finally:
                local.stop()
                local.stop()
                running.result()


@contextmanager
def server(*args: str, binary: str | None = None) -> Iterator[Server]:
    """Start a server on a free port, and remove it with its data afterwards.

    Args:
        args: More arguments for `fairlead dev`, such as "--policy", "policy.yaml".
        binary: The program. By default FAIRLEAD_BINARY, or `fairlead` in the PATH.
    """
    name = binary or os.getenv("FAIRLEAD_BINARY") or "fairlead"
    if not (program := shutil.which(name)):
        raise FileNotFoundError(f"{name} not found: put it in the PATH, or set FAIRLEAD_BINARY")
    command = [program, "dev", "--ephemeral", "-o", "json", *args]
    # The application's own settings are not meant for this server.
    env = {
        variable: value
        for variable, value in os.environ.items()
        if not variable.startswith("FAIRLEAD_") or variable.startswith("FAIRLEAD_DEV_LIMITS")
    }
    with tempfile.TemporaryFile() as log, subprocess.Popen(
        command, env=env, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=log
    ) as process:
        watchdog = threading.Timer(_START_TIMEOUT, process.kill)
        watchdog.start()
        try:
            assert process.stdout
            line = process.stdout.readline()
            watchdog.cancel()
            if not line:
                log.seek(0)
                raise RuntimeError(f"fairlead dev did not start:\n{log.read().decode()}")
            ready = json.loads(line)
            yield Server(ready["addr"], {key["name"]: key["secret"] for key in ready["keys"]})
        finally:
            watchdog.cancel()
            process.terminate()
