"""Makes tasks wait for Celery's `rate_limit` in Fairlead, where they hold no slot."""

from __future__ import annotations

import math
import random
from collections import defaultdict
from typing import Any

from .._clock import monotonic

# The longest that a task may hold a slot while it waits for its turn.
HOLD_MAX = 0.25
# Postponed tasks return at this multiple of the limit, because they may reach another worker.
RETURN_RATE = 2
# A backlog notices new workers or a higher limit within this time.
POSTPONE_MAX = 600.0
# How long a tenant keeps its turn after its task should have returned. Another worker may have it.
RETURN_GRACE = 0.5
# Beyond this many tenants of one task, the past ones are forgotten.
LINES_MAX = 10_000


class RateLimits:
    """Celery's own buckets enforce the limits. This decides which task gets the next token."""

    def __init__(self, consumer: Any) -> None:
        self._consumer = consumer
        self._lines: dict[str, Lines] = defaultdict(Lines)

    def postponement(self, name: str, tenant: str) -> float:
        """Return for how long to hand a task back, or 0 if it may go to Celery."""
        bucket = self._consumer.task_buckets.get(name)
        if not bucket or self._consumer.disable_rate_limits:
            return 0.0

        interval = 1 / bucket.fill_rate
        wait = bucket.expected_time(1) + len(bucket.contents) * interval
        return self._lines[name].postponement(tenant, monotonic(), wait, interval)

    def admit(self, name: str, tenant: str) -> None:
        if lines := self._lines.get(name):
            lines.admit(tenant, monotonic())


class Lines:
    """One task's postponed runs. Each tenant has its own line, and the lines take turns."""

    def __init__(self) -> None:
        self._last_return: dict[str, float] = {}
        self._admitted_at: dict[str, float] = {}
        self._expected_until: dict[str, float] = {}

    def postponement(self, tenant: str, now: float, wait: float, interval: float) -> float:
        """The next free token comes after `wait`, and further ones `interval` apart."""
        self._forget_past(now)
        last_return = self._last_return.get(tenant, -math.inf)
        ahead = self._tenants_ahead(tenant, now) if last_return > now else 0
        if wait + ahead * interval <= HOLD_MAX:
            return 0.0

        spacing = interval / RETURN_RATE
        if last_return + spacing - now > POSTPONE_MAX:
            delay = max(wait, random.uniform(POSTPONE_MAX / 2, POSTPONE_MAX))
        else:
            delay = max(last_return + spacing - now, wait - HOLD_MAX / 2)
            self._last_return[tenant] = now + delay

        self._expected_until[tenant] = now + min(delay, wait + spacing) + RETURN_GRACE
        return delay

    def admit(self, tenant: str, now: float) -> None:
        self._admitted_at[tenant] = now
        self._expected_until.pop(tenant, None)

    def _tenants_ahead(self, tenant: str, now: float) -> int:
        """Count the waiting tenants whose last turn was before this tenant's."""
        self._expected_until = _after(self._expected_until, now)
        turns = self._admitted_at
        last_turn = turns.get(tenant, -math.inf)
        return sum(turns.get(other, -math.inf) < last_turn for other in self._expected_until)

    def _forget_past(self, now: float) -> None:
        if len(self._admitted_at) >= LINES_MAX:
            self._admitted_at.clear()
        if max(len(self._last_return), len(self._expected_until)) >= LINES_MAX:
            self._last_return = _after(self._last_return, now)
            self._expected_until = _after(self._expected_until, now)


def _after(times: dict[str, float], now: float) -> dict[str, float]:
    return {tenant: at for tenant, at in times.items() if at > now}
