"""Lets the pool fork beside the network thread.

A child gets a copy of every lock, but only the forking thread. So the network thread waits between
two callbacks during a fork, where it holds no lock of OpenSSL, logging or the import system.
"""

from __future__ import annotations

import asyncio
import os
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Any

# The fork goes ahead after this time, so that a blocked log handler cannot stop the pool.
PARK_TIMEOUT = 5.0
# A thread that connects for longer is waiting for the network, and holds no lock.
DIAL_TIMEOUT = 0.25

_guarded: dict[int, tuple[asyncio.AbstractEventLoop, int]] = {}
_forking = threading.local()
_between_forks = threading.Lock()


def guard() -> None:
    """Call it in the network thread."""
    _guarded[os.getpid()] = asyncio.get_running_loop(), threading.get_ident()


@contextmanager
def postponed() -> Iterator[None]:
    """Make a fork wait for this block of another thread, unless it is waiting for the network."""
    with _between_forks:
        yield


def _before() -> None:
    loop, thread = _guarded.get(os.getpid(), (None, None))
    if not loop or thread == threading.get_ident():
        return

    parked = threading.Event()
    _forking.forked = forked = threading.Event()

    def park() -> None:
        parked.set()
        forked.wait(PARK_TIMEOUT)

    loop.call_soon_threadsafe(park)
    parked.wait(PARK_TIMEOUT)
    for other in threading.enumerate():
        if other.name == "fairlead-dial" and other.is_alive():
            other.join(DIAL_TIMEOUT)
    _forking.locked = _between_forks.acquire(timeout=DIAL_TIMEOUT)


def _in_parent() -> None:
    if forked := getattr(_forking, "forked", None):
        forked.set()
    if vars(_forking).pop("locked", False):
        _between_forks.release()


def _in_child() -> None:
    """Drop the parent's connections, or the server would not notice when the parent closes one."""
    global _between_forks
    _between_forks, _forking.locked = threading.Lock(), False  # the parent's is usually held

    if not _guarded:
        return
    loop: Any = _guarded.popitem()[1][0]

    # Closing a descriptor would let its socket object close an unrelated file later.
    with suppress(OSError), open(os.devnull, "rb") as null:
        for descriptor in list(loop._selector.get_map()):
            os.dup2(null.fileno(), descriptor, inheritable=False)


if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_before, after_in_parent=_in_parent, after_in_child=_in_child)
