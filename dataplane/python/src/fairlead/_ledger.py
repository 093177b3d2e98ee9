"""The account of a worker's leases. It decides which call to make next, and does no I/O."""

from __future__ import annotations

import math
from collections import deque
from typing import Any, NamedTuple

from ._outcome import RELEASE
from ._task import Task
from ._wire import BATCH_BYTES_MAX, Message

# While the server writes one Report to disk, the handlers fill the next.
REPORTS_MAX = 2
# A cell grants this many jobs at a time. Smaller Reports cost more than their overlap saves.
REPORT_SIZE = 64
ASK_MAX = 1000


class Report(NamedTuple):
    sequence: int
    outcomes: list[tuple[Task[Any], str]]
    asks: int


class Ledger:
    """Belongs to the network thread. Other threads only append to `ended` and read."""

    def __init__(self, capacity: int) -> None:
        self.held: dict[Task[Any], float] = {}
        """When each lease expires. It is held until the server has taken its outcome."""
        self.ended: deque[tuple[Task[Any], str]] = deque()
        self.draining = False
        self.retiring = False
        """The process has started its last job, and drains when the running ones have ended."""
        self.blocked = False
        """A handler blocks the event loop, so no job could start."""
        self.degraded = False
        """A slot has a handler that is stuck or ignores its cancellation."""
        self.stuck: set[Task[Any]] = set()
        """Still extended after their failures, so that their sequences wait for the handlers."""
        self.capacity = capacity
        self._sequence = 0
        self._in_flight: set[int] = set()
        self._reporting = 0
        self._starved = False  # the last Report brought no job

    @property
    def accepting(self) -> bool:
        return not (self.draining or self.retiring or self.blocked)

    def active(self) -> int:
        """Count the tasks that run or wait for a slot."""
        return len(self.held) - len(self.ended) - self._reporting

    def room(self) -> int:
        return max(0, self.capacity - len(self.held))

    def lease_size(self) -> int:
        """The cell may believe that a cancelled handler's slot is free."""
        return max(1, self.room()) if self.degraded else ASK_MAX

    def release_stuck(self, task: Task[Any]) -> None:
        """Tell the cell that a stuck handler has returned, once it has the attempt's failure."""
        if task not in self.held:
            self.stuck.remove(task)
            self.held[task] = math.inf
            self.ended.append((task, RELEASE))

    def wants_lease(self) -> bool:
        """Under a backlog Reports fetch the jobs, and no Lease is needed."""
        return self.room() > 0 and (self._starved or not (self._in_flight or self.ended))

    def can_report(self) -> bool:
        return bool(self.ended) and len(self._in_flight) < REPORTS_MAX

    def report_is_full(self) -> bool:
        return len(self.ended) >= REPORT_SIZE or self.active() <= 0

    def open_report(self) -> Report:
        outcomes = [self.ended.popleft()]
        size = len(outcomes[0][1])
        while self.ended and len(outcomes) < REPORT_SIZE:
            size += len(self.ended[0][1])
            if size > BATCH_BYTES_MAX:
                break
            outcomes.append(self.ended.popleft())
        self._sequence += 1
        self._in_flight.add(self._sequence)
        self._reporting += len(outcomes)
        free = self.capacity - len(self.held) + len(outcomes)
        asks = min(ASK_MAX, max(0, free)) if self.accepting else 0
        return Report(self._sequence, outcomes, asks)

    def close_report(self, report: Report, granted: int) -> None:
        self._in_flight.remove(report.sequence)
        self._reporting -= len(report.outcomes)
        self._starved = granted == 0
        for task, _ in report.outcomes:
            del self.held[task]

    def overtaken(self, report: Report) -> bool:
        return report.sequence < self._sequence

    def answered_sequence(self) -> int:
        """Every Report up to this one is answered, so `held` has all the jobs that they brought."""
        return min(self._in_flight, default=self._sequence + 1) - 1

    def find(self, refs: list[Message]) -> list[Task[Any]]:
        named = {(ref["jobId"], ref["token"]) for ref in refs}
        return [task for task in self.held if (task.id, task._lease["token"]) in named]
