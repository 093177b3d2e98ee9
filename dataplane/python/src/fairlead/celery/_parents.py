"""Tells the worker's main process which tasks wait for subtasks on its own queues.

Fairlead keeps a large tenant out of the last slots. If that tenant's running tasks all wait for
subtasks, they would never finish. So the worker announces one more slot for each such parent.
"""

from __future__ import annotations

import functools
import os
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from typing import Any, NamedTuple

from billiard import context, reduction
from celery.result import AsyncResult, ResultSet

from . import _private as private

# The attributes that this module sets on a running task's request.
HAS_SUBTASKS, REPORTED = "fairlead_has_subtasks", "fairlead_reported"
PIPE_BYTES = 64 << 10

# In a spawned process, the application does not know which queues its worker has selected.
_linked_queues: set[str] = set()


def note_subtask(app: Any, queue: str) -> None:
    """Note that the running task, if there is one, sends a task to this queue."""
    running = private.running_tasks()
    if running and queue in (_linked_queues or app.amqp.queues.consume_from):
        setattr(running[0].request, HAS_SUBTASKS, True)


class Link(NamedTuple):
    """Gives a spawned process the state that a forked one inherits."""

    pid: int
    pipe: list[Any]
    queues: list[str]

    def attach(self) -> None:
        _linked_queues.update(self.queues)
        Reports(self.pid, [end.detach() for end in self.pipe]).observe_waits()


class Reports:
    def __init__(self, pid: int, pipe: list[int]) -> None:
        """`pid` is the worker's main process, which reads the pipe."""
        self._pid, self._pipe = pid, pipe
        self._from_threads: deque[str] = deque()
        for descriptor in self._pipe:
            os.set_blocking(descriptor, False)
            os.set_inheritable(descriptor, False)

    def link(self, app: Any) -> Link | None:
        """Return None unless a process is being spawned that can be given the pipe."""
        if not self._pipe or not context.get_spawning_popen():
            return None
        ends = [reduction.DupFd(descriptor) for descriptor in self._pipe]
        return Link(self._pid, ends, list(app.amqp.queues.consume_from))

    def take(self) -> set[str]:
        """Return the IDs of the tasks that have begun to wait since the last call."""
        task_ids = {self._from_threads.popleft() for _ in range(len(self._from_threads))}
        if self._pipe:
            with suppress(BlockingIOError):
                written = os.read(self._pipe[0], PIPE_BYTES)
                task_ids.update(written.decode(errors="replace").splitlines())
        return task_ids

    def observe_waits(self) -> None:
        """Celery has no signal for a wait."""
        for name in "get", "wait", "ready":
            setattr(AsyncResult, name, self._observe(getattr(AsyncResult, name)))
        ResultSet.iter_native = self._observe(ResultSet.iter_native)

    def _observe(self, wait: Callable[..., Any]) -> Callable[..., Any]:
        @functools.wraps(wait)
        def observed(*args: Any, **options: Any) -> Any:
            if running := private.running_tasks():
                self._report(running[0].request)
            return wait(*args, **options)

        return observed

    def _report(self, request: Any) -> None:
        if not request.get(HAS_SUBTASKS) or request.get(REPORTED):
            return

        with suppress(OSError):  # a full pipe must not fail the task
            if os.getpid() == self._pid:
                self._from_threads.append(request.id)
            else:
                os.write(self._pipe[1], f"{request.id}\n".encode())
            setattr(request, REPORTED, True)


@functools.cache
def reports() -> Reports:
    """Call it first before the pool starts."""
    made = Reports(os.getpid(), list(os.pipe()) if hasattr(os, "fork") else [])
    made.observe_waits()
    return made
