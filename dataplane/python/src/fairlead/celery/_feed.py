"""Runs one Fairlead session for the life of a Celery worker, through its consumer's restarts."""

from __future__ import annotations

import asyncio
from concurrent.futures import Future, wait
from typing import Any

from celery import signals
from celery.worker import state

from .. import _background as background
from .._worker import SLOTS_MAX, Worker
from . import _forks as forks
from . import _revocations as revocations
from ._cancellations import Cancellations
from ._capacity import Capacity
from ._delivery import Delivery
from ._intake import Intake
from ._log import log
from ._mailbox import Mailbox
from ._names import worker_name
from ._session import PoolSession
from ._settings import Settings


# How soon the offer follows remote control, such as add_consumer and pool_grow.
FOLLOW_EVERY = 0.5
# The same while jobs wait for a process that the broker's tasks occupy.
FOLLOW_TURN_EVERY = 0.02
# The prefork pool may drop a task when the broker is lost. One that it kept starts within this
# time after the reconnection.
START_GRACE = 5.0
START_TIMEOUT = 60.0
# Covers the session's last reports.
STOP_TIMEOUT = 15.0


class Feed:
    """Its methods run in the consumer's thread."""

    def __init__(self, settings: Settings, consumer: Any, capacity: Capacity) -> None:
        self._settings, self._consumer, self._capacity = settings, consumer, capacity
        # A prefetched task without acks_late would be lost with its worker, without starting.
        worker = Worker(
            settings.addr,
            settings.token,
            ca_file=settings.ca_file,
            name=worker_name(consumer.hostname),
            slots=1,
            prefetch=0,
            prefetch_time=0,
            drain_timeout=0,
        )
        self._mailbox = Mailbox(consumer)
        self._intake = Intake(settings, consumer, self._mailbox, capacity, self._on_full)
        self._cancellations = Cancellations(settings, consumer, self._mailbox)
        self._offered: tuple[list[str], int, int] = ([], 0, 0)
        self._logged = (0, "")
        self._turn: Any = None
        self._maybe_dropped: list[Delivery] = []
        self._following: Any = None

        self._loop = background.loop()
        opening = asyncio.run_coroutine_threadsafe(self._open(worker), self._loop)
        self._session = opening.result(START_TIMEOUT)
        self._intake.slots = self._session.slots
        self._running = asyncio.run_coroutine_threadsafe(self._run(), self._loop)
        self._running.add_done_callback(_stop_worker_after_error)
        self._stop_listening = revocations.listen(self._cancellations.note_revoked)

    async def _open(self, worker: Worker) -> PoolSession:
        if self._consumer.pool.uses_semaphore:  # only the prefork pool does
            forks.guard()
        return PoolSession(worker, self._mailbox, self._intake)

    async def _run(self) -> None:
        searching = background.spawn(self._cancellations.run())
        try:
            await self._session.run()
        finally:
            searching.cancel()
            self._intake.reader.close()

    def resume(self, hub: Any) -> None:
        if hub:
            self._mailbox.register(hub)
        self._intake.resume()
        timer = self._consumer.timer
        self._following = timer.call_repeatedly(FOLLOW_EVERY, self._follow)
        self._follow()

        if self._maybe_dropped and self._consumer.pool.uses_semaphore:
            timer.call_after(START_GRACE, self._intake.hand_back_unstarted, (self._maybe_dropped,))

    def pause(self) -> None:
        """Lease no more jobs. The leases of running tasks are still extended."""
        for timer in self._following, self._turn:
            if timer is not None:
                # A green timer is the greenlet of one run. Only its entry stops the later runs.
                getattr(timer, "entry", timer).cancel()
        self._following = self._turn = None
        self._capacity.reset()
        self._offer([], 0, 0)
        self._maybe_dropped = self._intake.pause()

    def close(self) -> None:
        self.pause()
        self._stop_listening()
        self._intake.close()
        self._loop.call_soon_threadsafe(self._session.stop)
        wait([self._running], STOP_TIMEOUT)
        self._mailbox.close()

    def _follow(self) -> None:
        """Offer every queue, even one that has moved back, so that its waiting tasks still run."""
        # Under gevent the timer is a greenlet, which is false after its first run.
        if self._following is None or not (broker := self._consumer.task_consumer):
            return
        names = self._settings.names
        self._intake.queues = {names.prefix(queue.name): queue for queue in broker.queues}
        operations = [f"{prefix}*" for prefix in self._intake.queues]
        self._offer(operations, self._capacity.slots(), self._intake.count_parents())
        self._capacity.note_load(self._intake.count_jobs())

        fed = min(self._capacity.size(), SLOTS_MAX), ", ".join(q.name for q in broker.queues)
        if operations and fed != self._logged:
            self._logged = fed
            log.info("Fairlead at %s feeds %d slots: %s", self._intake.reader.server, *fed)

    def _on_full(self) -> None:
        self._follow()
        if self._turn is None:
            self._turn = self._consumer.timer.call_after(FOLLOW_TURN_EVERY, self._follow_turn)

    def _follow_turn(self) -> None:
        self._turn = None
        if self._capacity.continue_turn(self._intake.count_jobs()):
            self._on_full()
        else:
            self._capacity.unpark()

    def _offer(self, operations: list[str], slots: int, parents: int) -> None:
        offer = operations if slots else [], slots, parents
        if offer != self._offered:
            self._offered = offer
            self._loop.call_soon_threadsafe(self._session.offer, *offer)


def _stop_worker_after_error(running: Future[None]) -> None:
    """A worker that Fairlead rejects for good must not look healthy."""
    if not (error := running.exception()):
        return

    log.critical("Stopping, because this worker cannot lease tasks from Fairlead: %s", error)
    signals.worker_shutdown.connect(_exit_with_failure, weak=False)
    state.should_stop = 1


def _exit_with_failure(**_: object) -> None:
    """Celery 5.2 ignores the worker's exit code, so a supervisor would not restart it."""
    raise SystemExit(1)
