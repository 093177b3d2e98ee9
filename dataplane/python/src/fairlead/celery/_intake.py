"""Passes leased jobs to Celery's consumer, and settles those that Celery will never finish."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from datetime import datetime, timezone
from typing import Any

from celery.concurrency.base import BasePool
from celery.worker import state
from kombu.serialization import prepare_accept_content

from .. import _background as background
from .._clock import monotonic
from .._errors import FairleadError
from .._task import Task
from .._transport import Transport
from .._wire import Message, dumps
from . import _parents as parents
from . import _private as private
from . import _routing as routing
from ._capacity import Capacity
from ._delivery import RELEASE, SUCCESS, TRY_AGAIN_AFTER, Delivery, failure, release
from ._log import log, warn
from ._mailbox import Mailbox
from ._producer import has_own_strategy
from ._rate_limits import HOLD_MAX, RateLimits
from ._session import PoolSlots
from ._settings import Settings
from ._tenants import handling


WORKER_LOST = "worker lost: the task is not run again, because it does not have acks_late"
# A smaller pool cannot spare a process for subtasks.
SPARE_PROCESS_FROM = 4
# Limits how fast a backlog of parents is leased and handed back.
PARENT_HOLD = 0.1
PARENT_DELAY = 1.0
# For this long after a task has waited for a subtask, others of its name are expected to.
PARENT_MEMORY = 60.0


class Intake:
    """Its methods run in the consumer's thread, unless they say otherwise."""

    slots: PoolSlots

    def __init__(
        self,
        settings: Settings,
        consumer: Any,
        mailbox: Mailbox,
        capacity: Capacity,
        on_full: Callable[[], None],
    ) -> None:
        self._capacity, self._on_full = capacity, on_full
        self._settings, self._consumer, self._mailbox = settings, consumer, mailbox
        self._accept = prepare_accept_content(consumer.app.conf.accept_content)
        self._rate_limits = RateLimits(consumer)
        self.reader = Transport(settings.application.endpoint)
        self._deliveries: dict[Task[Any], Delivery] = {}
        self._parents: list[Delivery] = []
        self._parent_names: dict[str, float] = {}
        self._handler: Callable[[Delivery], object] | None = None
        self.queues: dict[str, Any] = {}
        """The queues that the worker consumes, by the prefix of their operations."""

    def count_jobs(self) -> int:
        return len(self._deliveries)

    def count_parents(self) -> int:
        """Count the running tasks that have waited for a subtask."""
        self._parents = [parent for parent in self._parents if not parent.ended]
        if task_ids := parents.reports().take():
            self._parents += [d for d in list(self._deliveries.values()) if d.task_id in task_ids]

        now = monotonic()
        names = {name: at for name, at in self._parent_names.items() if now - at < PARENT_MEMORY}
        self._parent_names = names | {parent.task_name: now for parent in self._parents}
        return len(self._parents)

    def resume(self) -> None:
        self._handler = self._consumer.create_task_handler()

    def pause(self) -> list[Delivery]:
        """Hand back the tasks that wait in Celery, which forgets them when its consumer stops.

        Return those that the pool has but has not started.
        """
        self._handler = None
        for delivery in list(self._deliveries.values()):
            if delivery.in_pool:
                private.keep_in_pool(delivery.pool_result)
            else:
                delivery.hand_back()
        return list(filter(_is_unstarted, list(self._deliveries.values())))

    def hand_back_unstarted(self, deliveries: list[Delivery]) -> None:
        for delivery in filter(_is_unstarted, deliveries):
            delivery.hand_back()

    def close(self) -> None:
        """Settle what is left after the pool has stopped."""
        self.hand_back_unstarted(self.pause())
        for delivery in list(self._deliveries.values()):
            delivery.failed("worker lost: it was shut down while the task ran")

    def receive(self, job: Task[Any]) -> None:
        if not self.slots.begin(job):
            return
        try:
            delivery = self._deliveries[job] = Delivery(job, self._accept, self._ended)
        except ValueError as error:
            log.error("Cannot read the job %s: %s", job.id, error)
            return self.slots.end(job, failure(str(error)))

        task = self._settings.task(delivery.task_name)
        at_most_once = job._lease.get("atMostOnce")
        if job.attempt == 1 or task is None or at_most_once:
            self._deliver(delivery)
        elif not self._postpone(delivery):
            checking = self._deliver_unless_lost(delivery, task.acks_late)
            asyncio.run_coroutine_threadsafe(checking, background.loop())

    def _ended(self, job: Task[Any], outcome: str) -> None:
        """Any thread may call it."""
        self._deliveries.pop(job, None)
        self.slots.end(job, outcome)

    async def _deliver_unless_lost(self, delivery: Delivery, acks_late: bool) -> None:
        """Only the job's history says whether an earlier attempt was lost or handed back."""
        try:
            lost = (await self._look_up(delivery.job)).get("lostAttempts")
        except FairleadError as error:
            if error.transient:
                return delivery.end(release(TRY_AGAIN_AFTER))
            remedy = f"the worker's API key needs the scope read: {error}"
            warn(delivery.task_name, "may have started before on a worker that died", remedy)
            lost = False

        if lost and acks_late:
            delivery.delivery_info["redelivered"] = True
        elif lost:
            log.error("Task %s[%s] failed: %s", delivery.task_name, delivery.task_id, WORKER_LOST)
            return delivery.end(failure(WORKER_LOST))
        self._mailbox.post(lambda: self._deliver(delivery))

    def _deliver(self, delivery: Delivery) -> None:
        handler = self._handler
        queue = self.queues.get(delivery.job.operation.rpartition(":")[0] + ":")
        if delivery.ended or not handler or queue is None:
            return delivery.end(RELEASE)

        token = handling.set(delivery.tenant)
        try:
            if not self._prepare(delivery, queue):
                return
            handler(delivery)
        except Exception as error:
            log.exception("Celery could not handle %s[%s]", delivery.task_name, delivery.task_id)
            if isinstance(error, (OSError, *self._consumer.connection_errors)):
                delivery.hand_back(release(TRY_AGAIN_AFTER))
            else:
                delivery.end(failure(repr(error)))
        finally:
            handling.reset(token)

        if not delivery.ended and not delivery.request:
            if not delivery.discarded:  # it was revoked or had expired
                delivery.end(SUCCESS)
            elif delivery.task_name in self._consumer.strategies:
                delivery.end(failure("Celery rejected the message: see the worker's log"))
            else:
                delivery.end(failure(f"NotRegistered({delivery.task_name!r})"))

    def _prepare(self, delivery: Delivery, queue: Any) -> bool:
        """Keep a task from waiting in its slot. Return False if it has gone elsewhere."""
        eta = routing.eta(self._settings.app, delivery.headers)
        early = eta and (eta - datetime.now(timezone.utc)).total_seconds() > HOLD_MAX
        moved_back = early and not self._settings.is_fair(queue.name)
        if moved_back or has_own_strategy(self._settings.task(delivery.task_name)):
            self._move_to_broker(delivery, queue)
            return False

        if self._postpone(delivery) or not self._find_process(delivery):
            return False
        self._rate_limits.admit(delivery.task_name, delivery.tenant)

        if early:  # an operator has asked to run it now, or the clocks differ
            delivery.hidden_eta, delivery.headers["eta"] = delivery.headers["eta"], None
        return True

    def _postpone(self, delivery: Delivery) -> bool:
        """Hand a task back if it must wait for its rate limit."""
        if delivery.task_id in state.revoked:
            return False
        if delay := self._rate_limits.postponement(delivery.task_name, delivery.tenant):
            delivery.end(release(delay))
        return bool(delay)

    def _find_process(self, delivery: Delivery) -> bool:
        """Hand a task back unless it can start now."""
        if self._would_block_subtasks(delivery):
            self._consumer.timer.call_after(PARENT_HOLD, delivery.end, (release(PARENT_DELAY),))
            return False

        if not self._capacity.admit(self.count_jobs() - 1):
            self._on_full()  # first, so that the release does not ask for another job
            delivery.end(RELEASE)
            return False
        return True

    def _would_block_subtasks(self, delivery: Delivery) -> bool:
        """Whether one more parent would take the last process, and deadlock the whole pool."""
        names = self._parent_names
        if delivery.task_name not in names or self._capacity.size() < SPARE_PROCESS_FROM:
            return False

        waiting = [d.task_id for d in list(self._deliveries.values()) if d.task_name in names]
        is_subtask = delivery.headers.get("parent_id") in waiting
        return len(waiting) >= self._capacity.size() and not is_subtask

    def _move_to_broker(self, delivery: Delivery, queue: Any) -> None:
        try:
            delivery.send_to_broker(self._settings.app, queue)
        except Exception:
            log.exception("Cannot move %s[%s] to the broker", delivery.task_name, delivery.task_id)
            return delivery.end(release(TRY_AGAIN_AFTER))
        delivery.end(SUCCESS)

    def revoked(self, job: Task[Any]) -> None:
        """It runs in the network thread."""
        background.spawn(self._terminate_if_cancelled(job))

    async def _terminate_if_cancelled(self, job: Task[Any]) -> None:
        """A lease also ends during a network outage, which must not kill a task."""
        while delivery := self._deliveries.get(job):
            try:
                if (await self._look_up(job))["state"] == "JOB_STATE_CANCELLED":
                    self._mailbox.post(lambda: self._terminate(job))
                return
            except FairleadError as error:
                if not error.transient:
                    log.warning("Task %s keeps running: %s", delivery.task_id, error)
                    return
            await asyncio.sleep(TRY_AGAIN_AFTER)

    def _terminate(self, job: Task[Any]) -> None:
        delivery, pool = self._deliveries.get(job), self._consumer.pool
        if not delivery or not (request := delivery.request):
            return

        if not delivery.in_pool:
            state.revoked.add(delivery.task_id)
        elif getattr(pool.terminate_job, "__func__", None) is not BasePool.terminate_job:
            request.terminate(pool)

    async def _look_up(self, job: Task[Any]) -> Message:
        answer = await self.reader.post("JobService/GetJob", dumps({"jobId": job.id}), job.tenant)
        found: Message = answer["job"]
        return found


def _is_unstarted(delivery: Delivery) -> bool:
    request = delivery.request
    return request is not None and not request.time_start
