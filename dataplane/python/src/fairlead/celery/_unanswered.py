"""Keeps the jobs whose submission got no answer, until a worker learns whether they exist.

Fairlead may have accepted such a job, so its task must not go to the broker too. The job waits in
a queue of the broker beside the task's own. It outlives its sender there, passes the broker's
backlog, takes none of the workers' prefetch, and is not run by workers that do not know of it.

Waiting jobs outlive a deploy, so later versions must keep reading this queue and its format.
"""

from __future__ import annotations

import json
import threading
import time
from base64 import b64decode
from dataclasses import dataclass
from typing import Any

from kombu import Queue
from kombu.common import Broadcast

from .._clock import monotonic
from .._errors import FairleadError
from .._wire import Message, dumps
from . import _envelope as envelope
from . import _forks as forks
from ._log import log, warn
from ._settings import Settings

POLL_EVERY = 1.0
CALL_TIMEOUT = 5.0
# The delay doubles up to this, which is well within the three minutes that a key outlasts its job.
DELAY_MAX = 30.0
HELD_MAX = 10_000
# A limit may reject a job whose first submission is still on its way, but not this late.
IN_FLIGHT_FOR = 60.0
# After this long, a job whose queue has moved back to the broker stops waiting for Fairlead.
GIVE_UP_AFTER = 600.0
WAITS = "waits until Fairlead can tell whether it was accepted"
TO_BROKER = "goes to the broker, without fair scheduling"


def _queue_beside(name: str) -> Any:
    return Queue(
        f"fairlead-unanswered.{name}",
        # A quorum queue would drop a message that is redelivered often during a long outage.
        queue_arguments={"x-queue-type": "classic"},
        # The queue of `worker_direct` ends with its worker, so this one must not stay forever.
        expires=86400 if name.endswith(".dq2") else None,
    )


def park(
    app: Any, producer: Any, queue: str, tenant: str, job: str, continues: bool, age: float
) -> None:
    """`job` is the JobSpec that was first sent `age` seconds ago.

    Raises Celery's usual error if the broker is down.
    """
    beside, at = _queue_beside(queue), time.time() - age
    with app.producer_or_acquire(producer) as publisher:
        publisher.publish(
            dumps({"tenant": tenant, "job": job, "continues": continues, "at": at}),
            exchange="",
            routing_key=beside.name,
            declare=[beside],
            content_type="application/json",
            content_encoding="utf-8",
            delivery_mode="persistent",
            retry=True,
            retry_policy=app.conf.task_publish_retry_policy,
        )


@dataclass
class _Held:
    """A parked job. The broker delivers it again unless its message is acknowledged."""

    message: Any
    queue: Any
    tenant: str
    job: Message
    continues: bool
    sent_at: float
    task: envelope.Message
    due: float = 0.0
    delay: float = POLL_EVERY


class Resubmitter:
    """Settles the parked jobs of a worker's queues, with its own thread and connection."""

    def __init__(self, settings: Settings, consumer: Any) -> None:
        self._settings, self._consumer = settings, consumer
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._run, name="fairlead-resubmit", daemon=True)
        self._thread.start()

    def close(self) -> None:
        self._stopping.set()
        self._thread.join(2 * CALL_TIMEOUT)

    def _run(self) -> None:
        pause = POLL_EVERY
        while not self._stopping.wait(pause):
            began = monotonic()
            try:
                with self._settings.app.connection_for_write() as connection:
                    with forks.postponed():
                        channel = connection.ensure_connection(max_retries=0).default_channel
                    self._serve(channel)
            except Exception as error:
                log.warning("Cannot read unanswered submissions from the broker: %r", error)
                pause = POLL_EVERY if monotonic() - began > DELAY_MAX else min(2 * pause, DELAY_MAX)

    def _serve(self, channel: Any) -> None:
        sources: dict[str, Any] = {}
        held: list[_Held] = []
        while not self._stopping.is_set():
            with forks.postponed():
                for queue in self._queues():
                    if queue.name not in sources:
                        sources[queue.name] = _queue_beside(queue.name).bind(channel)
                        sources[queue.name].declare()
                    while len(held) < HELD_MAX and (message := sources[queue.name].get()):
                        held += _read(message, queue)

            held = self._settle_due(held)
            self._stopping.wait(POLL_EVERY)

    def _queues(self) -> list[Any]:
        """The consumer has none while it reconnects, and a broadcast is never a job."""
        queues = getattr(self._consumer.task_consumer, "queues", ())
        return [queue for queue in queues if not isinstance(queue, Broadcast)]

    def _settle_due(self, held: list[_Held]) -> list[_Held]:
        """Return the jobs that still wait. One failure postpones its tenant's similar jobs."""
        waiting, failed = [], set()
        for each in held:
            if each.due > monotonic() or self._stopping.is_set():
                waiting.append(each)
                continue

            kind = each.tenant, each.continues  # accepted work does not wait for a limit
            with forks.postponed():
                if kind not in failed and self._settle(each):
                    each.message.ack()
                    continue

            failed.add(kind)
            each.due, each.delay = monotonic() + each.delay, min(2 * each.delay, DELAY_MAX)
            waiting.append(each)
        return waiting

    def _settle(self, held: _Held) -> bool:
        """Return whether Fairlead or the task's own queue now has the task."""
        exists = None
        try:
            if not (exists := self._exists(held)):
                began = monotonic() - (time.time() - held.sent_at)
                self._call("JobService/Submit", {"job": held.job}, held.tenant, began)
        except FairleadError as error:
            if error.existing_job_id:
                return True
            if not _is_final(error, exists is False, held) and not self._is_given_up(held):
                warn(held.task.task_name, WAITS, error)
                return False

            warn(held.task.task_name, TO_BROKER, error)
            held.task.send_to_broker(self._settings.app, held.queue)
        return True

    def _exists(self, held: _Held) -> bool | None:
        """A finished job is listed for much longer than its key rejects a duplicate.

        Return None if the API key may not read.
        """
        key = held.job["idempotencyKey"]
        request = {"idempotencyKey": key}
        try:
            while True:
                page = self._call("JobService/ListJobs", request, held.tenant)
                if any(job.get("idempotencyKey") == key for job in page.get("jobs", ())):
                    return True
                if not (token := page.get("nextPageToken")):
                    return False
                request["pageToken"] = token
        except FairleadError as error:
            if error.code == "permission_denied":
                return None
            if error.code == "not_found":  # the job would have been its tenant's first
                return False
            raise

    def _is_given_up(self, held: _Held) -> bool:
        moved_back = not self._settings.is_fair(held.queue.name)
        return moved_back and time.time() - held.sent_at > GIVE_UP_AFTER

    def _call(self, method: str, request: Message, tenant: str, *began: float) -> Message:
        server = self._settings.application
        return server.call(method, dumps(request), tenant, 0, CALL_TIMEOUT, began)


def _read(message: Any, queue: Any) -> list[_Held]:
    try:
        entry = json.loads(message.body)
        job = json.loads(entry["job"])
        task = envelope.Message(b64decode(job["payload"]["data"]), None)
        return [_Held(message, queue, entry["tenant"], job, entry["continues"], entry["at"], task)]
    except (ValueError, LookupError, TypeError) as error:
        log.error("Discarding a message in %s: %r", _queue_beside(queue.name).name, error)
        message.reject()
        return []


def _is_final(error: FairleadError, absent: bool, held: _Held) -> bool:
    """Whether Fairlead does not have the job, and the broker may carry its task."""
    if error.code == "invalid_argument":  # the first submission was no different
        return True
    if not absent or error.outcome_unknown or error.reason == "PAUSED":
        return False

    # The sender can no longer be told of a limit, so the job waits for it. Accepted work must not.
    if error.code == "resource_exhausted" and not error.reason.startswith("FIRST_USE_TENANTS"):
        may_arrive = time.time() - held.sent_at < IN_FLIGHT_FOR
        return held.continues and not error.transient and not may_arrive
    return not (error.transient and error.reason)
