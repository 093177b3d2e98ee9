"""Decides which tenant a task belongs to."""

from __future__ import annotations

import enum
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any

from . import _private as private
from ._arguments import ArgumentRule
from ._log import warn
from ._settings import Settings

HEADER = "fairlead_tenant"
# Runs the tasks that their own tenant cannot take, so that together they get one fair share.
OVERFLOW_TENANT = "celery-overflow"

_named: ContextVar[object] = ContextVar("fairlead_tenant", default=None)
handling: ContextVar[str | None] = ContextVar("fairlead_handling", default=None)
"""The tenant of the task that the worker's main process is handling. It may send errbacks."""


@contextmanager
def tenant(tenant_id: object) -> Iterator[None]:
    """Give the tenant to tasks that are sent in this block, unless the rule finds another.

    `tenant_id` may be a function without arguments, which is called for each task. A middleware
    needs that if the request is authenticated later, as in Django REST framework.
    """
    token = _named.set(tenant_id)
    try:
        yield
    finally:
        _named.reset(token)


def current_tenant() -> str | None:
    """Return the tenant of the running task, or None outside a worker's task."""
    for task in reversed(private.running_tasks()):
        if found := task.request.get(HEADER):
            return str(found)
    return handling.get()


def in_accepted_work() -> bool:
    """Whether a worker is running a task here. One from before the installation has no tenant."""
    requests = (task.request for task in private.running_tasks())
    return bool(handling.get()) or any(not (r.called_directly or r.is_eager) for r in requests)


def find(settings: Settings, task: Any, headers: Mapping[str, Any], body: Any) -> str | None:
    """Prefer the header, then the rule, the `tenant` block and the running task."""
    name = headers["task"]
    if named := _text(name, headers.get(HEADER)):
        return named

    # The application's rule does not expect the arguments of Celery's own tasks.
    rule = settings.rule
    if not rule or name.startswith("celery."):
        return ambient_tenant(name)

    # A sender may act for another tenant, whose task its own tenant must not be able to read.
    found = _text(name, rule(task, body[0], body[1])) or ambient_tenant(name)
    if found and isinstance(rule, ArgumentRule) and (missed := rule.missed(task, body[0], body[1])):
        if not any(_has_text(value) and _text(name, value) == found for value in missed):
            rule.warn_hidden(task)
            return None
    return found


def ambient_tenant(task_name: str) -> str | None:
    named = _named.get()
    # A proxy for an ID, such as Flask's, is callable too.
    if callable(named) and not _has_text(named):
        named = named()
    return _text(task_name, named) or current_tenant()


def _has_text(value: object) -> bool:
    return isinstance(value, int) or type(value).__str__ is not object.__str__


def _text(task_name: str, value: object) -> str:
    """An integer or a UUID names the same tenant as its text, which JSON may turn it into."""
    if isinstance(value, enum.Enum):
        value = value.value
    if value is None:
        return ""
    if isinstance(value, bytes):
        return value.decode(errors="replace")

    # The text of a list or of a plain object would make a new tenant of nearly every task.
    if not _has_text(value):
        kind = type(value).__name__
        warn(task_name, f"got a {kind} as its tenant, which is ignored", "give an ID")
        return ""
    return str(value)
