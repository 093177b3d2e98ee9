"""Gives this interpreter the documented limits of another system. Import it before the SDK."""

import asyncio
import os
import select
import selectors
import signal
import socket
import time
from typing import Any


def _remove(module: object, *names: str) -> None:
    for name in names:
        vars(module).pop(name, None)


def macos() -> None:
    """Python 3.9, which Apple's developer tools install."""
    clock, start, killpg = time.monotonic, time.monotonic(), os.killpg

    def kill_group(group: int, number: int) -> None:
        try:
            killpg(group, number)
        except ProcessLookupError:
            raise PermissionError("only zombies are left") from None

    # Each process has its own monotonic clock. A supervisor can pretend to be older.
    age = float(os.environ.pop("PROCESS_AGE", 0))
    setattr(time, "monotonic", lambda: clock() - start + age)
    setattr(os, "killpg", kill_group)
    _remove(os, "memfd_create", "sched_getaffinity", "pidfd_open")


def windows() -> None:
    clock, wait, new_loop = time.monotonic, select.select, asyncio.new_event_loop

    def limited_select(readers: Any, writers: Any, errors: Any, timeout: Any = None) -> Any:
        if max(len(readers), len(writers), len(errors)) > 512:
            raise ValueError("too many file descriptors in select()")
        if not (readers or writers or errors):
            raise OSError("an invalid argument was supplied")
        return wait(readers, writers, errors, timeout)

    def proactor_loop() -> asyncio.AbstractEventLoop:
        """It takes the descriptor on which signals are announced."""
        loop = new_loop()
        signal.set_wakeup_fd(getattr(loop, "_csock").fileno())
        return loop

    setattr(select, "select", limited_select)
    setattr(selectors.SelectSelector, "_select", staticmethod(limited_select))
    setattr(asyncio, "new_event_loop", proactor_loop)
    setattr(time, "monotonic", lambda: int(clock() * 64) / 64)  # before Python 3.13
    setattr(socket, "gethostname", lambda: "BÜRO-PC")

    # SO_REUSEADDR lets a second program take a port that is in use.
    setattr(socket, "SO_REUSEADDR", socket.SO_REUSEPORT)
    setattr(socket, "SO_EXCLUSIVEADDRUSE", -5)

    # The standard library must first be loaded for the real system.
    for module in "random", "concurrent.futures.thread", "socketserver":
        __import__(module)
    _remove(os, "fork", "register_at_fork", "killpg", "memfd_create")
    _remove(signal, "SIGKILL", "SIGHUP", "SIGALRM", "pthread_sigmask")
    _remove(selectors, "PollSelector")
    _remove(time, "clock_gettime", "CLOCK_MONOTONIC")
