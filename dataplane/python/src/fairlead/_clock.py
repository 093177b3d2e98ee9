"""The SDK's own clock, which keeps running while a test freezes the application's."""

from __future__ import annotations

import asyncio
import functools
import sys
import time
from collections.abc import Callable

# freezegun replaces time.monotonic in every module's globals, but does not look inside a partial.
monotonic: Callable[[], float] = functools.partial(
    getattr(sys.modules.get("freezegun.api"), "real_monotonic", time.monotonic)
)


def use_real_time(loop: asyncio.AbstractEventLoop) -> None:
    """Keep the timers of an event loop that the SDK has created from being frozen."""
    if isinstance(loop, asyncio.BaseEventLoop):  # uvloop has its own clock
        setattr(loop, "time", monotonic)
