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
from typing import Any

from celery.result import AsyncResult, ResultSet

from . import _private as private

# The attributes that this module sets on a running task's request.
HAS_SUBTASKS, REPORTED = "fairlead_has_subtasks", "fairlead_reported"
PIPE_BYTES = 64 << 10


def note_subtask(app: Any, queue: str) -> None:
    """Note that the running task, if there is one, sends a task to this queue."""
    if (running := private.running_tasks()) and queue in app.amqp.queues.consume_from:
        setattr(running[0].request, HAS_SUBTASKS, True)


class Reports:
    def __init__(self) -> None:
        self._pid = os.getpid()
        self._from_threads: deque[str] = deque()
        self._pipe = list(os.pipe()) if hasattr(os, "fork") else []
        for descriptor in self._pipe:
            os.set_blocking(descriptor, False)

    def take(self) -> set[str]:
        """Return the IDs of the tasks that have begun to wait since the last call."""
        task_ids = {self._from_threads.popleft() for _ in range(len(self._from_threads))}
        if self._pipe:
            with suppress(BlockingIOError):
                written = os.read(self._pipe[0], PIPE_BYTES)
                task_ids.update(written.decode(errors="replace").splitlines())
        return task_ids

    def observe(self, wait: Callable[..., Any]) -> Callable[..., Any]:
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
    """Call it first before the pool forks. Celery has no signal for a wait."""
    made = Reports()
    for name in "get", "wait", "ready":
        setattr(AsyncResult, name, made.observe(getattr(AsyncResult, name)))
    ResultSet.iter_native = made.observe(ResultSet.iter_native)
    return made
