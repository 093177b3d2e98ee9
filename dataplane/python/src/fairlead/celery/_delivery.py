"""Follows one leased job through Celery's worker, and turns its end into the job's outcome.

Celery acknowledges most tasks before they run. The lease lasts until the task ends, so that
Fairlead sees the true slots and run times. The acknowledgement only decides about redelivery.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from celery.exceptions import Ignore, Retry, TaskRevokedError, Terminated
from celery.worker import state

from .. import _wire as wire
from .._outcome import ERROR_BYTES_MAX, retried
from .._task import Task
from ._envelope import Message
from ._tenants import HEADER, OVERFLOW_TENANT, handling

UNRECORDED = "Celery did not record the task's result: see the worker's log"
SUCCESS = '"success":{}'
# Without a delay, a job that runs at most once would count as interrupted, and fail.
RELEASE = '"release":{"delay":"0s"}'
# How long a job waits after an error outside its task, such as an unreachable result backend.
TRY_AGAIN_AFTER = 5.0
# The wait doubles with each run that ends unacknowledged, and the job fails after this many.
UNACKNOWLEDGED_MAX = 10


def failure(text: str) -> str:
    """Celery has logged the failure, and it retries with a new job."""
    return '"failure":' + wire.dumps({"error": wire.clip(text, ERROR_BYTES_MAX), "fatal": True})


def release(delay: float) -> str:
    return f'"release":{{"delay":"{delay:.3f}s"}}'


def _rerun(delay: float, unacknowledged: int) -> str:
    """Release a task that has run. The checkpoint tells it from one that never started."""
    checkpoint = {"json": wire.dumps({"unacknowledged": unacknowledged})}
    return f'{release(delay)},"checkpoint":{wire.dumps(checkpoint)}'


class Delivery(Message):
    """A job as Celery's consumer sees it."""

    def __init__(
        self, job: Task[Any], accept: object, on_end: Callable[[Task[Any], str], None]
    ) -> None:
        super().__init__(wire.decode_payload(job._lease.get("payload")), accept)
        self.job, self._on_end = job, on_end
        if job.tenant != OVERFLOW_TENANT or not self.headers.get(HEADER):
            self.headers[HEADER] = job.tenant
        self.tenant: str = self.headers[HEADER]

        checkpoint = wire.decode_payload(job._lease.get("checkpoint"))
        self._unacknowledged = int(checkpoint["unacknowledged"]) if checkpoint else 0
        self.delivery_info["redelivered"] = bool(checkpoint)

        self.request: Any = None
        self.pool_result: Any = None
        self.hidden_eta: str | None = None
        self.event = ""
        """The last event that Celery has sent about the task, even if events are turned off."""
        self.in_pool = self.ended = self.discarded = self.requeued = False

    def ack(self, multiple: bool = False) -> None:
        self.discarded = True

    def reject(self, requeue: bool = False) -> None:
        self.discarded = True

    def follow(self, request: Any) -> None:
        """Observe the request, whichever class the application has chosen for it."""
        self.request = request
        request.__class__ = _observed(type(request))
        if self.hidden_eta:
            request.request_dict["eta"] = self.hidden_eta

    def end(self, outcome: str) -> None:
        if not self.ended:
            self.ended = True
            self.request = self.pool_result = None  # they refer back to this message
            self._on_end(self.job, outcome)

    def failed(self, text: str) -> None:
        """Fail the job, unless the broker would have delivered the message again."""
        request, runs = self.request, self._unacknowledged + 1
        if self.requeued:
            self.end(_rerun(0, self._unacknowledged))
        elif request is not None and not request.acknowledged and runs < UNACKNOWLEDGED_MAX:
            self.end(_rerun(TRY_AGAIN_AFTER * 2 ** (runs - 1), runs))
        else:
            self.end(failure(text))

    def hand_back(self, outcome: str = RELEASE) -> None:
        """Release a task that has not started."""
        if request := self.request:
            state.task_ready(request)
        if discard := getattr(self.pool_result, "discard", None):
            discard()
        self.end(outcome)


def _observed(base: Any) -> Any:
    if "fairlead_subclass" not in vars(base):
        base.fairlead_subclass = _subclass(base)
    return base.fairlead_subclass


def _subclass(base: Any) -> Any:
    class Request(base):
        __slots__ = ()

        def execute_using_pool(self, pool: Any, **options: Any) -> Any:
            delivery = self.message
            if delivery.ended:  # it was handed back, and this error frees its place in the pool
                raise TaskRevokedError(self.id)

            delivery.in_pool = True
            try:
                result = super().execute_using_pool(pool, **options)
            except TaskRevokedError:
                delivery.end(SUCCESS)
                raise
            except BaseException as error:  # the solo pool runs the task in this call
                delivery.failed(repr(error))
                raise

            if not delivery.ended:
                delivery.pool_result = result
                when_done(result, lambda: delivery.failed(UNRECORDED))
            return result

        def on_success(self, *args: Any, **options: Any) -> Any:
            """It also gets the exceptions that a task raises, and passes them to `on_failure`."""
            try:
                result = super().on_success(*args, **options)
            except BaseException as error:
                self.message.failed(repr(error))
                raise
            self.message.end(SUCCESS)
            return result

        def on_failure(self, exc_info: Any, *args: Any, **options: Any) -> Any:
            delivery = self.message
            token = handling.set(delivery.tenant)
            try:
                return super().on_failure(exc_info, *args, **options)
            finally:
                handling.reset(token)
                error = _unwrap(exc_info.exception)
                if isinstance(error, (Retry, Ignore, Terminated)) and self.acknowledged:
                    delivery.end(_handled(error, exc_info.traceback))
                # Celery 5.7 retries a task whose process died, or finds that it had succeeded.
                elif delivery.event == "task-retried" and not isinstance(error, Terminated):
                    delivery.end(retried(f"{error!r}\n{exc_info.traceback}"))
                elif delivery.event == "task-succeeded":
                    delivery.end(SUCCESS)
                else:
                    delivery.failed(f"{error!r}\n{exc_info.traceback}")

        def on_timeout(self, soft: bool, timeout: float) -> Any:
            token = handling.set(self.message.tenant)
            try:
                return super().on_timeout(soft, timeout)
            finally:
                handling.reset(token)
                text = f"TimeLimitExceeded({timeout})"
                if not soft and self.message.requeued:  # acks_on_timeout is off
                    self.message.failed(text)
                elif not soft:
                    self.message.end(failure(text))

        def send_event(self, type: str, **fields: Any) -> Any:
            self.message.event = type
            return super().send_event(type, **fields)

        def reject(self, requeue: bool = False) -> Any:
            if requeue and not self.acknowledged:
                self.message.requeued = True
            return super().reject(requeue=requeue)

    return Request


def _handled(error: BaseException, traceback: str) -> str:
    """Only a retry that names an exception is a failed run. Tasks also retry in order to poll."""
    cause = getattr(error, "excs", None) if isinstance(error, Retry) else None
    return retried(f"{cause}\n{traceback}") if cause else SUCCESS


def _unwrap(error: Any) -> Any:
    """billiard 4 wraps an exception together with its traceback."""
    return error.exc if type(error).__name__ == "ExceptionWithTraceback" else error


def when_done(result: Any, call: Callable[[], object]) -> None:
    """The thread and gevent pools call nothing back if the result backend raises an error."""
    if future := getattr(result, "f", None):
        future.add_done_callback(lambda _: call())
    elif hasattr(result, "link"):
        result.link(lambda *_: call())
