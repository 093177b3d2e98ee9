"""Gives `delay_on_commit` the tenant of its call. The `tenant` block may end before the commit."""

from __future__ import annotations

import functools
import sys
from collections.abc import Callable
from contextlib import nullcontext, suppress
from typing import Any

from ._tenants import ambient_tenant, tenant


def keep_tenant_until_commit() -> None:
    """Celery has imported Django by now, if the application uses it."""
    if "django" in sys.modules:
        _extend_django_task()


@functools.cache
def _extend_django_task() -> None:
    with suppress(ImportError):  # Celery has the class from 5.4
        from celery.contrib.django.task import DjangoTask

        DjangoTask.delay_on_commit = _with_caller(DjangoTask.delay_on_commit)
        DjangoTask.apply_async_on_commit = _with_caller(DjangoTask.apply_async_on_commit)


def _with_caller(on_commit: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(on_commit)
    def call(task: Any, /, *args: Any, **kwargs: Any) -> Any:
        return on_commit(_CallersTask(task), *args, **kwargs)

    return call


class _CallersTask:
    """Stands in for a task, and sends it in the `tenant` block in which this object was made."""

    def __init__(self, task: Any) -> None:
        self._task, self._tenant = task, ambient_tenant(task.name)
        self.delay = functools.partial(self._send, task.delay)
        self.apply_async = functools.partial(self._send, task.apply_async)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._task, name)

    def _send(self, send: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        with tenant(self._tenant) if self._tenant else nullcontext():
            return send(*args, **kwargs)
