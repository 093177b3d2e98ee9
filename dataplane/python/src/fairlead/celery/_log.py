"""The adapter's logger, and warnings that could otherwise repeat for every task."""

from __future__ import annotations

import logging

from .._clock import monotonic

# Celery's get_logger would add a handler that hides warnings in a process without logging setup.
log = logging.getLogger("fairlead.celery")

WARN_EVERY = 60.0

_warned_at: dict[tuple[str, str], float] = {}


def warn(task_name: str, effect: str, cause: object) -> None:
    """Log each effect at most once a minute for each task."""
    now, key = monotonic(), (task_name, effect)
    if key not in _warned_at or now - _warned_at[key] > WARN_EVERY:
        _warned_at[key] = now
        log.warning("Task %s %s: %s", task_name, effect, cause)
