"""What a handler gets, and what it may raise."""

from __future__ import annotations

import asyncio
import inspect
import logging
import threading
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Iterator, Mapping
from contextlib import contextmanager
from contextvars import Context
from datetime import datetime, timezone
from typing import Any, Generic, Literal, NamedTuple, TypeVar

from . import _wire as wire
from ._channel import Channel
from ._checkpoint import Checkpoints, Storing
from ._client import AsyncJob, Job
from ._errors import InvalidArgument, bad_field, check_range
from ._fan_out import AsyncChildren, Children, FanOut
from ._job import JobClass, JobSpec, with_fields, with_parent
from ._log import Tail, TaskLogger
from ._retry_after import header_delay
from ._waited import Waited
from ._waiting import Waits
from ._wire import Duration, Message

log = logging.getLogger("fairlead")

P = TypeVar("P")
C = TypeVar("C")
R = TypeVar("R")

StopReason = Literal["cancelled", "timed_out", "lease_lost", "shutdown"]

DELAY_MAX = 365 * 24 * 3600
PROGRESS_BYTES_MAX = 256
USAGE_MAX = 10**9  # of each resource in one attempt; the server rejects an outcome with more
RESOURCES = "cpu_ms tokens memory_byte_ms read_bytes write_bytes network_bytes calls".split()

# Stops are rare, so all tasks share one condition and none pays for its own.
_stopping = threading.Condition()


class Fatal(Exception):
    """Raise it to fail the job now: no retry can help."""


class InvalidCheckpoint(InvalidArgument, Fatal):
    """Fails the job unless the handler catches it, since a retry would only repeat the work."""

    reason, field = "BAD_FIELD", "checkpoint"


class InvalidWait(InvalidArgument, Fatal):
    """A wait or one of its children is invalid, and would be in a retry too."""


@contextmanager
def _fatal_if_invalid() -> Iterator[None]:
    try:
        yield
    except InvalidArgument as error:
        fatal = InvalidWait(str(error))
        vars(fatal).update(vars(error))
        raise fatal.with_traceback(error.__traceback__) from None


class RetryAfter(Exception):
    """Raise it to retry the job after at least this delay, as for HTTP 429.

    It normally uses an attempt and affects no other job. If several jobs are refused and few
    succeed, the server pauses their rate budgets, or else the tenant's operation, and attempts are
    free during that pause. To wait without using an attempt, raise Snooze.

    The delay may be the text of a Retry-After header, with seconds or a date, which gives 1 second
    to 1 day. A header that is None or unreadable gives 1 second.
    """

    def __init__(
        self, delay: Duration | str | None, message: str = "the handler asked for a retry"
    ) -> None:
        super().__init__(message)
        if delay is None or isinstance(delay, str):
            delay = header_delay(delay or "", datetime.now(timezone.utc))
        self.delay = _bounded(delay)


class Snooze(Exception):
    """Raise it to hand the job back for a while. No attempt is spent."""

    def __init__(self, delay: Duration) -> None:
        super().__init__(delay)
        self.delay = _bounded(delay)


class Yield(BaseException):
    """Raise it to give the slot back and resume from the last checkpoint. No attempt is spent."""


class Stopped(BaseException):
    """The attempt must stop. Like CancelledError, it passes through `except Exception`."""

    def __init__(self, reason: StopReason) -> None:
        super().__init__(reason)
        self.reason = reason


class Failure(NamedTuple):
    error: BaseException
    text: str
    likely_final: bool
    """It is fatal or in the last attempt, so its log record and hooks wait for the server."""
    context: Context
    """The job's context variables, for those hooks."""


def in_event_loop() -> bool:
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return False
    return True


def _bounded(delay: Duration) -> float:
    return min(max(0.0, wire.seconds("delay", delay)), DELAY_MAX)


class Task(Generic[P]):
    """One attempt at a job."""

    payload: P = None  # type: ignore[assignment]  # a failure hook may see an unreadable one
    stopped: StopReason | None = None
    """Why the handler should stop, or None."""

    _added = 0.0
    _started: float | None = None
    _cancelled_at: float | None = None
    _outcome: str | None = None
    """Set when the handler has returned, before its hooks run."""
    _coroutine: asyncio.Task[None] | None = None
    _ask_to_start: Callable[[Task[Any]], None] | None = None
    """Set until the server has confirmed the start of a job that runs at most once."""
    _thread = _start_tries = 0
    _draining = _notified = _concluded = _warned_of_usage = _keep_log = False
    _log: Tail | None = None
    _logger: TaskLogger | None = None
    _failure: Failure | None = None
    _checkpoints: Checkpoints | None = None
    _waits: Waits | None = None
    _connect: Callable[[], Channel] | None = None
    """Returns the channel for the children of waits. A test's run has none."""
    _progress: Message | None = None
    _used: Mapping[str, float] = {}

    def __init__(self, lease: Message, flush: Callable[[], None] = lambda: None) -> None:
        self._lease, self._flush = lease, flush
        self._ref = f'"jobId":"{lease["jobId"]}","token":"{lease["token"]}"'
        self.id: str = lease["jobId"]
        """The job's id, which is the same in every attempt."""
        self.tenant: str = lease["tenant"]
        self.operation: str = lease["operation"]
        self.attempt: int = lease["attempt"]
        """1 for the first."""
        self.labels: Mapping[str, str] = lease.get("labels", {})
        self.traceparent: str = lease.get("traceparent", "")

    def __repr__(self) -> str:
        return f"<Task {self.id} of {self.operation}, attempt {self.attempt}>"

    @property
    def last_attempt(self) -> bool:
        """Whether no attempt is left. A new checkpoint or a RetryAfter can still earn another."""
        return bool(
            0 < self._lease.get("attemptsMax", 0) <= self._lease.get("attemptsFailed", 0) + 1
        )

    @property
    def job_class(self) -> JobClass:
        return "batch" if self._lease.get("class") == "CLASS_BATCH" else "interactive"

    @property
    def content_type(self) -> str:
        return str(self._lease.get("payload", {}).get("contentType", ""))

    @property
    def deadline(self) -> datetime | None:
        """Until when the job was worth starting."""
        return wire.decode_time(self._lease.get("deadline"))

    @property
    def timeout(self) -> float:
        """How many seconds this attempt may run."""
        return float(self._lease.get("executionTimeout", "inf").removesuffix("s"))

    @property
    def sequence(self) -> str:
        """The job's sequence, or empty."""
        return str(self._lease.get("sequence", ""))

    @property
    def fire_time(self) -> datetime | None:
        """The time for which a schedule submitted the job. Retries and delays do not change it."""
        try:
            return wire.decode_time(self.labels.get("fairlead.fire-time"))
        except ValueError:  # any submitter can set the label
            return None

    @property
    def batch_id(self) -> str:
        """The job's batch, or empty."""
        return self.labels.get("fairlead.batch", "")

    def child(self, job: JobSpec[R]) -> JobSpec[R]:
        """Return the job as a member of this task's batch, which accepts it even if it is closed.

        Submit it before the handler returns. Give it a key that does not depend on the attempt, so
        that a retry does not add it again. If this task is in no batch, the job joins none.
        """
        if not self.batch_id:
            return with_parent(job, self.id)
        parent = f"{self.id}:{self._lease['token']}"
        job_class = wire.encode_class("job_class", self.job_class)
        return with_fields(
            job, {"batchId": self.batch_id, "batchParent": parent, "class": job_class}
        )

    @property
    def logger(self) -> logging.Logger:
        """Writes every level to the attempt's log, whose end the server keeps after a failure.

        It works in any thread, as do its children from `getChild`. Records pass through the
        filters of the logger "fairlead.task", and go on to that logger's handlers.
        """
        self._logger = self._logger or TaskLogger(self._add_record)
        return self._logger

    def keep_log(self) -> None:
        """Keep this attempt's log even if the attempt succeeds."""
        self._keep_log = True

    def check(self) -> None:
        """Raise Stopped if the attempt must stop. Call it between the steps of long work."""
        if self.stopped:
            raise Stopped(self.stopped)

    def sleep(self, duration: Duration) -> None:
        """Like time.sleep, but raise Stopped as soon as the attempt must stop."""
        with _stopping:
            _stopping.wait_for(lambda: self.stopped, wire.seconds("duration", duration))
        self.check()

    def progress(self, fraction: float, text: str = "") -> None:
        """Say how far the work is, from 0 to 1. The next lease extension carries the latest."""
        bounded = min(float(fraction), 1.0) if fraction > 0 else 0.0
        self._progress = {"fraction": bounded, "text": wire.clip(text, PROGRESS_BYTES_MAX)}

    def use(self, **resources: float) -> None:
        """Add to what the attempt has used, such as `task.use(tokens=812)`. It settles budgets.

        The resources are cpu_ms, tokens, memory_byte_ms, read_bytes, write_bytes, network_bytes and
        calls. Other names are ignored with a warning. Each total may be at most 1e9.
        """
        for name, amount in resources.items():
            if name in RESOURCES:
                check_range(name, amount, 0, USAGE_MAX)
                total = self._used.get(name, 0.0) + float(amount)
                if total > USAGE_MAX:
                    raise bad_field(name, f"would total {total}: report at most {USAGE_MAX}")
                self._used = {**self._used, name: total}
            elif not self._warned_of_usage:  # the server would reject the whole outcome
                self._warned_of_usage = True
                message = "%s reported %.64r, which is not a resource and is ignored: use %s"
                log.warning(message, self.id, name, ", ".join(RESOURCES))

    @property
    def last_checkpoint(self) -> Any:
        """The state that an earlier attempt stored, or None."""
        return wire.decode_payload(self._lease.get("checkpoint"))

    def checkpoint(self, state: object) -> Awaitable[None]:
        """Store a JSON value or bytes, at most 16 KiB, as the `last_checkpoint` of later attempts.

        It returns once the state is on disk; in an async handler, await it. If the server is
        unreachable or rejects it, a warning is logged and the job continues after at most 10 s.
        A larger state raises InvalidArgument, which fails the job permanently unless it is caught.
        """
        self._record(state)
        storing = self._own_checkpoints().storing()
        self._flush()
        if not in_event_loop():
            storing.wait()
            self.check()
        return storing

    @property
    def should_yield(self) -> bool:
        """Whether to store a checkpoint and raise `Yield`.

        It is true while another tenant waits for the slot, the job's usage has spent a budget or
        the worker is stopping, and shortly before the timeout of an attempt that has a new
        checkpoint. A job may ignore it. The server asks only jobs that have read it and have a
        checkpoint.
        """
        checkpoints = self._own_checkpoints()
        checkpoints.poll()
        asked = checkpoints.asked
        if (
            self._draining
            or self._started
            and checkpoints.near_timeout(self._started, self.timeout)
        ):
            # Below feature level 16, a job past its deadline would expire instead of resuming.
            asked = not self.deadline or datetime.now(timezone.utc) < self.deadline
        return asked and not checkpoints.rejected

    def iterate(self, first: C, step: Callable[[C], C | None]) -> None:
        """Run a loop over a cursor as a job that checkpoints and yields.

        `step` gets the cursor of the last checkpoint, or else `first`. It returns the next cursor,
        or None when the work is done. The cursor is stored as JSON about once a second, so after a
        crash the latest steps run again. The job yields only between steps: keep them short.
        It also yields once the usage that its steps report with `use` has spent a budget.

        `step` always gets the cursor as JSON returns it, so a tuple arrives as a list.
        """
        cursor = self._resume(first)
        while (cursor := step(cursor)) is not None:
            if inspect.iscoroutine(cursor):
                cursor.close()
                raise TypeError("the step is async: use `await task.iterate_async(first, step)`")
            cursor = self._stepped(cursor)
            if report := self._report_usage():
                report.wait()
            self._check_between_steps()

    async def iterate_async(self, first: C, step: Callable[[C], Awaitable[C | None]]) -> None:
        """Like `iterate`, for an async step."""
        cursor = self._resume(first)
        while (cursor := await step(cursor)) is not None:
            cursor = self._stepped(cursor)
            if report := self._report_usage():
                await report
            self._check_between_steps()
            await asyncio.sleep(0)  # a step that never suspends must not block the loop

    def wait_for(
        self, name: str, children: Callable[[], Children], *, timeout: Duration | None = None
    ) -> Waited:
        """Submit the jobs that `children` returns, and give up the slot until all have finished.

        The call raises `Waiting`, which ends this run without using an attempt. When the wait is
        over, the handler runs again from the top with its checkpoint, and the call with the same
        name returns the result. The name has 1 to 64 letters, digits and . _ : -, and is unique
        within the job. A timeout cancels no child.

        The children get this job's tenant and class, and are cancelled with it. `children` is
        called again only if a run ends before all are submitted. A child without a key gets one
        from its operation and payload, so make the same payloads in each run, in any order. If the
        tenant's backlog is full or its rate limit is reached, the job snoozes and then continues.
        An invalid child fails the job permanently. The worker's API key needs the scope `submit`.
        """
        with _fatal_if_invalid():
            if in_event_loop():
                remedy = "use `await task.wait_for_async(name, children)`"
                raise bad_field("wait_for", f"would block the event loop: {remedy}")
            return FanOut(self._own_waits(), name, timeout, self.check).run(children)

    def wait_for_async(
        self, name: str, children: Callable[[], AsyncChildren], *, timeout: Duration | None = None
    ) -> Coroutine[Any, Any, Waited]:
        """Like `wait_for`, for an async handler. `children` may be async, or an async generator."""
        waits = self._own_waits()
        waits.unawaited.append(name)  # before the coroutine starts, which it may never do

        async def wait() -> Waited:
            try:
                with _fatal_if_invalid():
                    return await FanOut(waits, name, timeout, self.check).run_async(children)
            finally:
                waits.unawaited.remove(name)

        return wait()

    def wait(
        self,
        name: str,
        *,
        jobs: Iterable[str | Job[Any] | AsyncJob[Any]] | None = None,
        batches: Iterable[str] | None = None,
        timeout: Duration | None = None,
    ) -> Waited:
        """Give up the slot until jobs and closed batches of this job's class have finished.

        It works like `wait_for`, but does no I/O, so async handlers call it too. Empty lists return
        at once. Without `jobs` and `batches`, it waits until `Job.run_now` wakes this job. Anybody
        may do that, so check your own condition in a loop. Such a wait returns its result once in
        each run, and then waits again:

            while not approved(task.id):
                if task.wait("approval", timeout=timedelta(days=1)).timed_out:
                    raise Fatal("nobody approved it")
        """
        with _fatal_if_invalid():
            return self._own_waits().wait(name, jobs, batches, timeout)

    def _own_waits(self) -> Waits:
        """Most jobs have none, so they are made on demand. setdefault is atomic."""
        return self._waits or vars(self).setdefault("_waits", Waits(self._lease, self._connect))

    def _resume(self, first: object) -> Any:
        self.check()
        cursor = self.last_checkpoint if "checkpoint" in self._lease else first
        self._own_checkpoints().poll()
        return wire.decode_payload(self._record(cursor))

    def _stepped(self, cursor: object) -> Any:
        stored = self._record(cursor)
        self._own_checkpoints().stepped = True
        return wire.decode_payload(stored)

    def _report_usage(self) -> Storing | None:
        """Send the usage if that is due. The response says whether the budget is spent."""
        checkpoints = self._own_checkpoints()
        if not checkpoints.take_usage_due(self._used):
            return None
        storing = checkpoints.storing()
        self._flush()
        return storing

    def _check_between_steps(self) -> None:
        self.check()
        if self.should_yield:
            raise Yield()

    def _record(self, state: object) -> Message:
        try:
            return self._own_checkpoints().record(state)
        except InvalidArgument as error:
            raise InvalidCheckpoint(str(error)) from None

    def _own_checkpoints(self) -> Checkpoints:
        """Most jobs have none, so they are made on demand."""
        self._checkpoints = self._checkpoints or Checkpoints(self._lease)
        return self._checkpoints

    def _add_record(self, record: logging.LogRecord) -> None:
        if bytes_max := self._lease.get("logBytesMax"):
            # Most jobs log nothing, so the log is made on demand. setdefault is atomic.
            (self._log or vars(self).setdefault("_log", Tail(bytes_max))).add(record)

    def _stop(self, reason: StopReason) -> None:
        with _stopping:
            if self.stopped:
                return
            self.stopped = reason
            _stopping.notify_all()
        if (coroutine := self._coroutine) and not coroutine.get_loop().is_closed():
            coroutine.get_loop().call_soon_threadsafe(coroutine.cancel)
