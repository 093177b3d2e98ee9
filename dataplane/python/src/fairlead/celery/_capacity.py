"""Shares the pool's processes between Fairlead's jobs and the broker's tasks.

A job must not wait inside the worker: after a crash, nobody could tell that it had not started.
But the broker's tasks do wait there, and would take every process that becomes free. So a job that
goes back starts a turn for Fairlead, during which new tasks from the broker are parked.
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Callable
from typing import Any

from celery.worker import state

from .._clock import monotonic
from .._worker import SLOTS_MAX
from ._delivery import Delivery, when_done

# How long a free process waits for a turn's first job, and for each later one.
FIRST_JOB_WAIT, NEXT_JOB_WAIT = 0.5, 0.05


def _is_stopping() -> bool:
    """Under gevent, the consumer takes seconds to notice a signal. Each flag is an exit code."""
    flags = state.should_stop, state.should_terminate
    return any(flag is not None and flag is not False for flag in flags)


class Capacity:
    """Make it before the consumer starts. Its methods run in the consumer's thread."""

    def __init__(self, consumer: Any) -> None:
        self._consumer = consumer
        self._to_pool: Callable[[Any], object] = consumer.on_task_request
        consumer.on_task_request = self._on_request

        self._from_broker: set[Any] = set()
        self._parked: deque[Any] = deque()
        self.in_turn = False
        self._admitted = 0
        self._full_at = self._backlog_at = -math.inf

    @property
    def _autoscaler(self) -> Any:
        return getattr(self._consumer.controller, "autoscaler", None)

    def size(self) -> int:
        pool = self._consumer.pool
        if self._autoscaler:
            size = self._autoscaler.max_concurrency
        else:  # a green pool's num_processes counts its running tasks
            size = pool.limit if pool.is_green else pool.num_processes
        return int(size)

    def available(self) -> int:
        """Count the processes that the broker's tasks leave for jobs."""
        finished = [each for each in list(self._from_broker) if each not in state.reserved_requests]
        self._from_broker.difference_update(finished)
        return max(0, self.size() - len(self._from_broker))

    def slots(self) -> int:
        """Outside a turn, a full pool offers one slot to learn whether any job is waiting."""
        if _is_stopping():
            return 0

        least = 0 if self.in_turn else 1
        return min(max(self.available(), least), self.size(), SLOTS_MAX)

    def admit(self, jobs: int) -> bool:
        """Return whether a process is free beside this many other jobs. If not, start a turn."""
        self.note_load(jobs + 1)
        self._full_at = monotonic()
        if jobs < self.available() and not _is_stopping():
            self._admitted += 1
            return True

        if not self.in_turn:
            self.in_turn = True
            self._admitted = 0
        return False

    def continue_turn(self, jobs: int) -> bool:
        """End the turn after one job for each parked task, or when no more jobs arrive."""
        if jobs >= self.available():
            self._full_at = monotonic()

        wait = NEXT_JOB_WAIT if self._admitted else FIRST_JOB_WAIT
        if monotonic() - self._full_at > wait or self._admitted >= max(1, len(self._parked)):
            self.in_turn = False
        return self.in_turn

    def unpark(self) -> None:
        """A full gevent pool blocks this call, and another turn may start in the meantime."""
        while self._parked and not self.in_turn:
            self._on_request(self._parked.popleft())

    def reset(self) -> None:
        """The broker delivers the parked tasks again, because they are not acknowledged."""
        self.in_turn = False
        while self._parked:
            state.task_ready(self._parked.popleft())

    def _on_request(self, request: Any) -> None:
        if not isinstance(getattr(request, "message", None), Delivery):
            if self.in_turn:
                return self._parked.append(request)
            self._from_broker.add(request)
            if not self._consumer.pool.uses_semaphore:
                self._forget_when_done(request)
        self._to_pool(request)

    def _forget_when_done(self, request: Any) -> None:
        """A task that crashes its thread stays among Celery's reserved requests forever."""

        def execute(*args: Any, **options: Any) -> Any:
            del request.execute_using_pool
            result = request.execute_using_pool(*args, **options)
            when_done(result, lambda: self._from_broker.discard(request))
            return result

        request.execute_using_pool = execute

    def note_load(self, jobs: int) -> None:
        """Fairlead gives a backlog at least half of the slots."""
        if 2 * jobs >= self.size():
            self._backlog_at = monotonic()

    def steady_autoscaler(self) -> None:
        """Without prefetched tasks, the autoscaler takes each gap between two jobs for idleness."""
        if not (autoscaler := self._autoscaler):
            return
        scale_down = autoscaler.scale_down

        def scale_down_unless_busy(processes: int) -> None:
            if monotonic() - self._backlog_at > autoscaler.keepalive:
                scale_down(processes)

        autoscaler.scale_down = scale_down_unless_busy
