"""The network thread.

Every call to the server is made by one event loop in a daemon thread. So blocking and asyncio
callers share one implementation, a client works from any thread or loop, and a handler that blocks
cannot keep leases from being extended.
"""

from __future__ import annotations

import asyncio
import os
import selectors
import threading
from collections.abc import Coroutine
from concurrent.futures import Future, InvalidStateError
from typing import Any, TypeVar

T = TypeVar("T")

_lock = threading.Lock()
_loop: asyncio.AbstractEventLoop | None = None
_tasks: set[asyncio.Task[Any]] = set()  # a loop holds its tasks only weakly


def loop() -> asyncio.AbstractEventLoop:
    """Return this process's network loop, starting it on first use."""
    global _loop
    with _lock:
        if _loop is None:
            # A forked child would share an epoll or kqueue with its parent. poll has no such state.
            selector = getattr(selectors, "PollSelector", selectors.SelectSelector)
            _loop = asyncio.SelectorEventLoop(selector())
            threading.Thread(target=_loop.run_forever, name="fairlead-network", daemon=True).start()
        return _loop


def spawn(work: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
    """Start a task on the running loop, and keep it alive until it ends."""
    task = asyncio.create_task(work)
    _tasks.add(task)
    task.add_done_callback(_tasks.discard)
    return task


def settle(future: Future[T], outcome: T | BaseException) -> bool:
    """Complete a future. Return False if its caller has given up."""
    try:
        if isinstance(outcome, BaseException):
            future.set_exception(outcome)
        else:
            future.set_result(outcome)
    except InvalidStateError:
        return False
    return True


def _after_fork() -> None:
    global _lock, _loop
    _lock, _loop = threading.Lock(), None


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)
