"""The network thread.

Every call to the server is made by one event loop in a daemon thread. So blocking and asyncio
callers share one implementation, a client works from any thread or loop, and a handler that blocks
cannot keep leases from being extended.
"""

from __future__ import annotations

import asyncio
import os
import selectors
import sys
import threading
from collections.abc import Coroutine, Iterator
from concurrent.futures import Future, InvalidStateError
from contextlib import AbstractContextManager, contextmanager, nullcontext
from typing import Any, TypeVar

from . import _green as green
from ._clock import use_real_time
from ._selector import new_selector

T = TypeVar("T")

_networks: dict[tuple[int, bool, bool], _Network] = {}
_tasks: set[asyncio.Task[Any]] = set()  # a loop holds its tasks only weakly


class _Network:
    def __init__(self) -> None:
        self.loop = asyncio.SelectorEventLoop(_selector())
        use_real_time(self.loop)
        self._lock, self._users = threading.Lock(), 0

    def start(self) -> None:
        self._thread = threading.Thread(target=self._run, name="fairlead-network", daemon=True)
        self._thread.start()

    def _run(self) -> None:
        with green.private_loop():
            self.loop.run_forever()

    @contextmanager
    def running(self) -> Iterator[None]:
        """Have a thread only for as long as someone is in this block."""
        with self._lock:
            self._users += 1
            if self._users == 1:
                self.start()
        try:
            yield
        finally:
            with self._lock:
                self._users -= 1
                if not self._users:
                    self.loop.call_soon_threadsafe(self.loop.stop)
                    self._thread.join()


def loop() -> asyncio.AbstractEventLoop:
    """Return this process's network loop. Wait for its work only inside `waiting()`."""
    return _network().loop


def waiting() -> AbstractContextManager[None]:
    return _network().running() if in_uwsgi_master() else nullcontext()


def _network() -> _Network:
    # The process ID is needed because uWSGI forks without running Python's hooks. There is no lock,
    # because one that was created before gevent's patches would block every greenlet.
    key = (os.getpid(), green.patched(), in_uwsgi_master())
    if key not in _networks:
        if _networks.setdefault(key, made := _Network()) is not made:
            made.loop.close()
        elif not in_uwsgi_master():
            made.start()
    return _networks[key]


def in_uwsgi_master() -> bool:
    """uWSGI's workers can deadlock if they are forked while a thread waits for the interpreter."""
    worker_id = getattr(sys.modules.get("uwsgi"), "worker_id", None)
    return worker_id is not None and worker_id() == 0


def _selector() -> selectors.BaseSelector:
    selector: Any = new_selector()
    if green.patched():
        pid, select = os.getpid(), selector.select

        def select_in_owner(timeout: float | None) -> Any:
            """Greenlets survive a fork, and the child's copy would read the parent's responses."""
            events = select(timeout)
            if os.getpid() != pid:
                threading.Event().wait()
            return events

        selector.select = select_in_owner
    return selector  # type: ignore[no-any-return]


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


if hasattr(os, "register_at_fork"):  # a descendant may get the ID of a process that has exited
    os.register_at_fork(after_in_child=_networks.clear)
