"""The worker's handlers for Ctrl-C and SIGTERM, which forked children must not inherit."""

from __future__ import annotations

import math
import os
import signal
import socket
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

from . import _green as green
from ._clock import monotonic

# A wrapper that forwards a signal, which the process group also got, delivers it twice.
REPEAT_WITHIN = 1.0

_replaced: dict[int, Any] = {}
_wakeups: list[socket.socket] = []
_forking = threading.local()


@contextmanager
def calling(stop: Callable[[], None]) -> Iterator[None]:
    """Call stop for each signal. Does nothing outside the main thread."""
    counted_at, seen = -math.inf, {"handler": 0, "thread": 0}

    def count(route: str) -> None:
        """Each signal arrives by both routes, and the faster one acts."""
        nonlocal counted_at
        first, now = seen[route] == max(seen.values()), monotonic()
        seen[route] += 1
        if first and now - counted_at >= REPEAT_WITHIN:
            counted_at = now
            stop()

    def on_signal(number: int, frame: object) -> None:
        count("handler")

    def on_wakeup(number: int) -> None:
        if signal.getsignal(number) is on_signal:
            count("thread")

    try:
        for number in (signal.SIGINT, signal.SIGTERM):
            _replaced.setdefault(number, signal.signal(number, on_signal) or signal.SIG_DFL)
    except ValueError:  # threading.main_thread() cannot tell this under eventlet
        restore = False
    else:
        restore = True
    try:
        if restore and not green.patched():
            _listen_in_thread(on_wakeup)
        yield
    finally:
        if restore:
            _restore()


def _listen_in_thread(on_wakeup: Callable[[int], None]) -> None:
    """Python runs no signal handler while the main thread is in native code, such as a query."""
    reader, writer = socket.socketpair()
    writer.setblocking(False)

    def listen() -> None:
        with reader:
            while received := reader.recv(1):
                on_wakeup(received[0])

    threading.Thread(target=listen, name="fairlead-signals", daemon=True).start()
    previous = signal.set_wakeup_fd(writer.fileno())
    if previous == -1:
        _wakeups.append(writer)
    else:  # an event loop needs it
        signal.set_wakeup_fd(previous)
        writer.close()


def _restore() -> None:
    while _wakeups:
        signal.set_wakeup_fd(-1)
        _wakeups.pop().close()
    while _replaced:
        signal.signal(*_replaced.popitem())


def _before_fork() -> None:
    # A signal that reached the child before its handlers are restored would be lost.
    _forking.mask = signal.pthread_sigmask(signal.SIG_BLOCK, _replaced) if _replaced else None


def _after_fork() -> None:
    if (mask := getattr(_forking, "mask", None)) is not None:
        signal.pthread_sigmask(signal.SIG_SETMASK, mask)


def _in_child() -> None:
    _restore()
    _after_fork()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_before_fork, after_in_parent=_after_fork, after_in_child=_in_child)
