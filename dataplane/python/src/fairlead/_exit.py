"""Ends a process that tries to exit, but waits for the work of an interrupted handler."""

from __future__ import annotations

import asyncio
import atexit
import logging
import os
import sys
import threading
import time
import traceback
from typing import NoReturn

log = logging.getLogger("fairlead")

# How many seconds the exit may wait for that work, and then for the application's exit handlers.
GRACE = 5

# The functions in which the standard library joins executors and asyncio tasks without a timeout.
_JOINS = {
    ("concurrent.futures.thread", "_python_exit"),
    ("concurrent.futures.process", "_python_exit"),
    ("asyncio.runners", "_cancel_all_tasks"),
}
_THREAD_JOIN = ("threading", "_shutdown")


def guard(loop: asyncio.AbstractEventLoop, abandoned: bool) -> None:
    """Watch the exit. An application that continues after its worker is not disturbed.

    Plain threads are cut off only if a handler was abandoned, since they may be the application's.
    """
    joins = _JOINS | {_THREAD_JOIN} if abandoned else _JOINS
    threading.Thread(target=_watch, args=[loop, joins], name="fairlead-exit", daemon=True).start()


def _watch(loop: asyncio.AbstractEventLoop, joins: set[tuple[str, str]]) -> None:
    waited = 0
    while waited <= GRACE:
        time.sleep(1)
        joins_executor = loop.is_running() and getattr(loop, "_executor_shutdown_called", False)
        waited = waited + 1 if joins_executor or joins & _main_thread_calls() else 0
    force("the work of an interrupted handler is still running")


def _main_thread_calls() -> set[tuple[str, str]]:
    top = sys._current_frames().get(threading.main_thread().ident or 0)
    frames = [frame for frame, _ in traceback.walk_stack(top)] if top else []
    return {(frame.f_globals.get("__name__", ""), frame.f_code.co_name) for frame in frames}


def force(why: str) -> NoReturn:
    """Exit with status 1, after giving error trackers and logs a chance to flush."""
    try:
        log.error("exiting, because %s", why)
        flushing = threading.Thread(target=_flush, daemon=True)
        flushing.start()
        flushing.join(GRACE)
    finally:
        os._exit(1)


def _flush() -> None:
    atexit._run_exitfuncs()
    sys.stdout.flush()
