"""Decides how many jobs a worker holds beyond its slots. It reads no clock."""

from __future__ import annotations

from typing import NamedTuple

# Jobs that take no time still cost the cell some, and a quiet tenant's job waits for that.
WINDOW_MAX = 256
# The length of one measurement, in units of the horizon.
HORIZONS_PER_PERIOD = 5
# The rest after a stall. Without it, a mix of short and long jobs would go back over and over.
STALL_PERIODS = 100


class Sample(NamedTuple):
    """What the slots did in one period."""

    ended: int
    busy: float
    """For how long any handler ran."""
    waiting: int
    """The jobs without a slot at its end."""


class Window:
    """Its size is as many jobs as the worker gets through within the horizon."""

    def __init__(self, slots: int, minimum: int, horizon: float) -> None:
        self.size = self.minimum = minimum
        self._slots, self._horizon, self._period = slots, horizon, HORIZONS_PER_PERIOD * horizon
        self._varies = horizon > 0 and 0 < minimum < WINDOW_MAX
        self._since = self._grow_after = 0.0
        self._held_max = 0
        self._overdue = False

    def holds(self, leases: int) -> None:
        self._held_max = max(self._held_max, leases)

    def is_due(self, now: float) -> bool:
        return self._varies and now - self._since >= self._period

    def resize(self, now: float, sample: Sample) -> bool:
        """Return whether the jobs beyond the minimum must go back to the cell."""
        # One slow period alone may be a pause of the whole process.
        overdue = sample.waiting > max(self.minimum, sample.ended)
        stalled, self._overdue = overdue and self._overdue, overdue
        if stalled:
            self._grow_after = now + STALL_PERIODS * self._period
        fits = int(sample.ended * self._horizon / max(sample.busy, 1e-9))
        # Only a window that was used grows: the jobs of the next burst may be long.
        size = min(fits, 2 * (self._held_max - self._slots), WINDOW_MAX)
        self.size, self._since, self._held_max = self.minimum, now, 0
        if size > 0 and now >= self._grow_after:
            # Powers of two make changes rare. Each costs a call to the cell.
            self.size = max(self.minimum, 1 << (size.bit_length() - 1))
        return stalled
