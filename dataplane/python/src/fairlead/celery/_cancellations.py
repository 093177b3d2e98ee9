"""Tells the result backend about waiting jobs that were cancelled in Fairlead.

No worker ever leases such a job, so workers search for them. They also cancel the waiting jobs of
revoked tasks.
"""

from __future__ import annotations

import asyncio
import random
from collections import deque
from collections.abc import Awaitable, Callable
from concurrent.futures import Future
from datetime import datetime, timedelta, timezone
from typing import Any, TypeVar

from celery import signals, states
from celery.app.task import Context
from celery.backends.base import DisabledBackend
from celery.backends.rpc import RPCBackend
from celery.utils.collections import LimitedSet
from kombu.serialization import prepare_accept_content

from .. import _wire as wire
from .._background import settle
from .._clock import monotonic
from .._errors import FairleadError, NotFound
from .._transport import Transport
from . import _envelope as envelope
from ._delivery import TRY_AGAIN_AFTER
from ._log import log
from ._mailbox import Mailbox
from ._names import ID_LABEL
from ._queues import SEARCH_TIMEOUT
from ._revocations import cancel_waiting
from ._settings import Settings


T = TypeVar("T")

SEARCH_EVERY = 30.0
# The pause lasts at least this many times as long as a search, so many workers slow each other.
PAUSE_PER_SEARCH = 200
# Leaves time for the worker of a running job to terminate it and to store the result itself.
SETTLE_TIME = 5.0
# A starting worker looks this far back. Results expire after a day by default.
LOOK_BACK = timedelta(hours=24)
REVOKE_EVERY = 0.1
# How many revocations wait during an outage. Celery remembers as many.
REVOKED_MAX = 50_000
REASON = "cancelled in Fairlead"
# From Celery 5.6, every worker flags a task as REVOKED as soon as it hears of the revocation. It
# leaves the task's chord and the signal `task_revoked` to the worker that gets the task.
FLAG_REASON = "revoked"
FLAGGED = "FLAGGED"


class Cancellations:
    def __init__(self, settings: Settings, consumer: Any, mailbox: Mailbox) -> None:
        self._settings, self._consumer, self._mailbox = settings, consumer, mailbox
        self._since = datetime.now(timezone.utc) - LOOK_BACK
        self._search_time = 0.0
        self._revoked: deque[str] = deque(maxlen=REVOKED_MAX)
        # A slower worker's flag can overwrite the result that says that a job was announced.
        self._announced = LimitedSet(maxlen=REVOKED_MAX)
        self._permitted = True
        # Neither can say whether a task has a result already.
        self._has_results = not isinstance(settings.app.backend, (DisabledBackend, RPCBackend))

    def note_revoked(self, task_ids: set[str]) -> None:
        """Any thread may call it."""
        if self._permitted:
            self._revoked.extend(task_ids)

    async def run(self) -> None:
        """It runs in the network thread until it is cancelled."""
        transport = Transport(self._settings.operator.endpoint)
        try:
            search_at = monotonic()
            while self._permitted:
                if self._has_results and monotonic() >= search_at:
                    await self._try(self._search(transport))
                    pause = max(SEARCH_EVERY, PAUSE_PER_SEARCH * self._search_time)
                    pause = min(pause, 10 * SEARCH_EVERY) * random.uniform(0.75, 1)
                    search_at = monotonic() + pause

                succeeded = await self._try(self._cancel_revoked(transport))
                await asyncio.sleep(REVOKE_EVERY if succeeded else TRY_AGAIN_AFTER)
        finally:
            transport.close()

    async def _try(self, work: Awaitable[None]) -> bool:
        try:
            await work
            return True
        except FairleadError as error:
            if error.code == "permission_denied":
                self._permitted = False
                log.warning(
                    "Give one worker's API key the scope operate. Otherwise a task that is "
                    "cancelled in Fairlead stays PENDING, and a revoked one may run after a restart"
                )
        except Exception as error:
            log.warning("Cannot record cancelled tasks; trying again later: %r", error)
        return False

    async def _cancel_revoked(self, transport: Transport) -> None:
        task_ids = {self._revoked.popleft() for _ in range(len(self._revoked))}
        try:
            async for found in cancel_waiting(self._settings, transport, task_ids):
                await self._announce(transport, found["tenant"], found["job"], first=True)
        except Exception:
            self._revoked.extend(task_ids)
            raise

    async def _search(self, transport: Transport) -> None:
        before = datetime.now(timezone.utc) - timedelta(seconds=SETTLE_TIME)
        cancelled = {
            "states": ["JOB_STATE_CANCELLED"],
            "endedAfter": self._since.isoformat(),
            "endedBefore": before.isoformat(),
        }
        token: str | None = ""
        latest, complete = self._since, True
        while token is not None:
            began, body = monotonic(), wire.dumps({"filter": cancelled, "pageToken": token})
            page = await transport.post("CrossTenantService/SearchJobs", body, "", SEARCH_TIMEOUT)
            self._search_time = monotonic() - began

            for found in page.get("jobs", ()):
                await self._record(transport, found["tenant"], found["job"])
                ended = wire.decode_time(found["job"].get("finishTime")) or latest
                latest = max(latest, ended + timedelta(microseconds=1))
            token, complete = page.get("nextPageToken"), complete and not page.get("gaps")

        if complete:
            self._since = latest

    async def _record(self, transport: Transport, tenant: str, job: wire.Message) -> None:
        labels = job.get("labels", {})
        if self._settings.names.queue_label not in labels or ID_LABEL not in labels:
            return

        state = await self._in_consumer(lambda: self._stored_state(labels[ID_LABEL]))
        flagged = state == FLAGGED
        if state not in states.READY_STATES and not (flagged and job["id"] in self._announced):
            await self._announce(transport, tenant, job, flagged=flagged)

    async def _announce(
        self,
        transport: Transport,
        tenant: str,
        job: wire.Message,
        *,
        first: bool = False,
        flagged: bool = False,
    ) -> None:
        """`first` says that this worker has cancelled the job, so no other has announced it."""
        task_id = job["labels"][ID_LABEL]
        try:
            body = wire.dumps({"jobId": job["id"]})
            job = (await transport.post("JobService/GetJob", body, tenant))["job"]
        except NotFound:
            pass  # it was evicted, and its label still names the task
        if job["state"] != "JOB_STATE_CANCELLED":
            return
        if flagged and _was_running(job):
            return  # its worker has announced it, with the same reason as a flag has

        await self._in_consumer(lambda: self._revoke(task_id, job.get("payload"), first))
        self._announced.add(job["id"])

    def _stored_state(self, task_id: str) -> str:
        """Return Celery's state of the task, or FLAGGED."""
        stored = self._settings.app.backend.get_task_meta(task_id, cache=False)
        flagged = stored["status"] == states.REVOKED and str(stored["result"]) == FLAG_REASON
        return FLAGGED if flagged else str(stored["status"])

    def _revoke(self, task_id: str, payload: wire.Message | None, first: bool) -> None:
        """Do what Celery does with a revoked task. This worker need not have its code."""
        app, context = self._settings.app, self._context(task_id, payload)
        task = self._settings.task(context.get("task", ""))
        ignored = context.ignore_result or task is not None and task.ignore_result
        stores = not ignored or task is not None and task.store_errors_even_if_ignored
        # Celery stores a flag even if the result is ignored, and the announcement replaces it.
        stores = stores or self._has_results and self._stored_state(task_id) == FLAGGED
        if not (first or stores or context.chord):
            return  # nothing would tell the next worker that it has been announced

        backend = task.backend if task else app.backend
        backend.mark_as_revoked(task_id, REASON, request=context, store_result=stores)
        details = {"terminated": False, "signum": None, "expired": False}
        if task:
            signals.task_revoked.send(task, request=context, **details)
        if events := self._consumer.event_dispatcher:
            events.send("task-revoked", uuid=task_id, **details)

    def _context(self, task_id: str, payload: wire.Message | None) -> Any:
        accept = prepare_accept_content(self._settings.app.conf.accept_content)
        try:
            message = envelope.Message(wire.decode_payload(payload), accept)
            args, kwargs, embedded = message.payload
            fields = {**message.headers, **embedded, "args": args, "kwargs": kwargs}
            for name in "reply_to", "correlation_id":  # for the rpc backend
                fields[name] = message.properties.get(name)
            return Context(fields, delivery_info=message.delivery_info)
        except Exception:  # the payload was evicted, or its serializer failed
            return Context(id=task_id)

    async def _in_consumer(self, call: Callable[[], T]) -> T:
        """The network thread must not block, and result backends need not be thread-safe."""
        done: Future[T] = Future()

        def run() -> None:
            try:
                settle(done, call())
            except Exception as error:
                settle(done, error)

        self._mailbox.post(run)
        return await asyncio.wrap_future(done)


def _was_running(job: wire.Message) -> bool:
    """Whether a worker held the job when it was cancelled."""
    return any(
        attempt.get("outcome") == "ATTEMPT_OUTCOME_CANCELLED"
        for attempt in job.get("attempts", [])[-1:]
    )
