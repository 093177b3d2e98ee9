"""The event loop's default executor, which runs `asyncio.to_thread` and name lookups.

A timeout cancels the coroutine that awaits a call, but not the call's thread. In asyncio's own
executor, a few such abandoned calls take every thread, and all other jobs wait behind them.
"""

from __future__ import annotations

import asyncio
import os
import threading
from collections import deque
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from functools import partial
from typing import Any

from ._background import settle
from ._clock import monotonic
from ._parent import run_as, running_job
from ._task import Task

# As many calls run at once as in asyncio's own executor.
CALLS_MAX = min(32, (os.cpu_count() or 1) + 4)
# The extra threads for abandoned calls. Beyond these, calls wait for a thread.
SPARE_THREADS = 256
# The worker fails when this many abandoned calls have outlasted its timeout_grace.
STUCK_CALLS_MAX = 32
# How many turns of the event loop a cancellation gets to reach its call. It needs one or two for
# each task or group of tasks on the way.
CANCEL_TURNS = 32

calling_job: ContextVar[Task[Any] | None] = ContextVar("fairlead_job", default=None)
"""The job whose coroutine runs in this context."""


class _Call(Future[Any]):
    def __init__(self, work: Callable[[], Any], abandon: Callable[[_Call], None]) -> None:
        super().__init__()
        # Unlike asyncio.to_thread, run_in_executor does not pass the context on.
        self.work, self._abandon = partial(run_as, running_job.get(), work), abandon
        self._job = calling_job.get()

    @property
    def job_cancelled(self) -> bool:
        return self._job is not None and self._job.stopped == "cancelled"

    @property
    def excused_until(self) -> float:
        """A job's cancellation must not end the process, so its calls have until its timeout."""
        job = self._job
        if job and job._started and job.stopped in ("cancelled", "lease_lost"):
            return job._started + job.timeout
        return 0.0

    def cancel(self) -> bool:
        cancelled = super().cancel()
        if not cancelled:
            self._abandon(self)
        return cancelled


class Executor(ThreadPoolExecutor):
    """Passes calls to a pool, and does not count the abandoned ones against its size.

    It has no threads of its own. asyncio insists on the base class.
    """

    def __init__(
        self, loop: asyncio.AbstractEventLoop, pool: ThreadPoolExecutor, size: int, stuck_max: int
    ) -> None:
        super().__init__(size)
        self._loop, self._pool, self._size, self.stuck_max = loop, pool, size, stuck_max
        self.threads: int = getattr(pool, "_max_workers")
        self.after_call: Callable[[], None] = lambda: None
        # Reentrant, because the garbage collector can cancel a call from any line.
        self._calls_lock = threading.RLock()
        self._waiting: deque[_Call] = deque()
        self._running: set[_Call] = set()
        self._abandoned: dict[_Call, float] = {}
        self._cancellations = 0  # that may not have reached their calls yet

    def submit(self, function: Any, /, *args: Any, **kwargs: Any) -> Future[Any]:
        call = _Call(partial(function, *args, **kwargs), self._abandon)
        self._waiting.append(call)
        self._start_calls()
        return call

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        while call := self._next_call(limited=False):
            self._start(call)
        self._pool.shutdown(wait, cancel_futures=cancel_futures)

    @property
    def exhausted(self) -> bool:
        """Whether abandoned calls hold every thread, so that a new call could wait forever."""
        return len(self._abandoned) >= self.threads

    def abandoned(self, before: float) -> int:
        """Count the calls that still run, although their callers gave up before that time."""
        with self._calls_lock:
            return sum(since <= before for since in list(self._abandoned.values()))

    def overdue(self, before: float, count_cancelled: bool) -> int:
        """Like `abandoned`, but leave out the calls that were still excused at that time."""
        with self._calls_lock:
            calls = list(self._abandoned.items())
        if not count_cancelled:
            calls = [(call, since) for call, since in calls if not call.job_cancelled]
        return sum(max(since, call.excused_until) <= before for call, since in calls)

    @contextmanager
    def cancelling(self) -> Iterator[None]:
        """Start no call until the cancellations from this block have reached theirs.

        They arrive one by one, so each would otherwise free a thread for the next cancelled call.
        """
        with self._calls_lock:
            self._cancellations += 1
        try:
            yield
        finally:
            self._resume_after(CANCEL_TURNS)

    def _resume_after(self, turns: int) -> None:
        if turns:
            with suppress(RuntimeError):  # the loop is closed
                self._loop.call_soon_threadsafe(self._resume_after, turns - 1)
                return

        with self._calls_lock:
            self._cancellations -= 1
        self._start_calls()

    def _abandon(self, call: _Call) -> None:
        with self.cancelling(), self._calls_lock:
            if call in self._running:
                self._running.remove(call)
                self._abandoned[call] = monotonic()

    def _start_calls(self) -> None:
        while call := self._next_call(limited=True):
            self._start(call)

    def _next_call(self, limited: bool) -> _Call | None:
        with self._calls_lock:
            must_wait = self._cancellations or len(self._running) >= self._size
            if not self._waiting or limited and must_wait:
                return None
            call = self._waiting.popleft()
            self._running.add(call)
            return call

    def _start(self, call: _Call) -> None:
        try:
            self._pool.submit(self._run, call)
        except RuntimeError as error:  # the pool is shut down, or no thread can start
            self._forget(call)
            settle(call, error)

    def _run(self, call: _Call) -> None:
        try:
            if call.set_running_or_notify_cancel():
                try:
                    result = call.work()
                finally:
                    self.after_call()
                call.set_result(result)
        except BaseException as error:
            settle(call, error)
        finally:
            self._forget(call)
            self._start_calls()

    def _forget(self, call: _Call) -> None:
        with self._calls_lock:
            self._running.discard(call)
            self._abandoned.pop(call, None)


def install(loop: asyncio.AbstractEventLoop) -> Executor:
    """Replace asyncio's own default executor."""
    pool = ThreadPoolExecutor(CALLS_MAX + SPARE_THREADS, "fairlead-call")
    executor = Executor(loop, pool, CALLS_MAX, STUCK_CALLS_MAX)
    loop.set_default_executor(executor)
    return executor


def adopt(loop: asyncio.AbstractEventLoop) -> Executor | None:
    """Like `install`, for an application's loop. An executor that it chose keeps its threads."""
    if not hasattr(loop, "_default_executor"):  # uvloop does not reveal it
        return None

    current = getattr(loop, "_default_executor")
    if isinstance(current, Executor):
        return current
    if current is None or current._thread_name_prefix == "asyncio":
        return install(loop)

    size = current._max_workers
    executor = Executor(loop, current, size, stuck_max=(size + 1) // 2)
    loop.set_default_executor(executor)
    return executor
