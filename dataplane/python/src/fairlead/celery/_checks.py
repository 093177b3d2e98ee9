"""Warns about setups in which tasks run, but without fair scheduling."""

from __future__ import annotations

import functools
from typing import Any

from . import _private as private
from ._arguments import ArgumentRule
from ._log import log, warn
from ._settings import ATTRIBUTE, Settings, has_memory_broker
from ._tenants import HEADER

BYPASSED = "was sent without Fairlead"


def list_tasks_without_tenant(settings: Settings) -> None:
    rule = settings.rule
    if not isinstance(rule, ArgumentRule):
        return

    tasks = [task for name, task in settings.app.tasks.items() if not name.startswith("celery.")]
    if lacking := sorted(task.name for task in tasks if not rule.applies_to(task)):
        log.warning(
            "%d of %d tasks have no argument %s. They share the tenant %r, unless a "
            "fairlead.celery.tenant block or another task sends them: %s",
            len(lacking),
            len(tasks),
            " or ".join(rule.names),
            settings.default_tenant,
            ", ".join(lacking),
        )


def check_published(headers: Any = None, **_: object) -> None:
    """Receive `after_task_publish`, which every Celery object of the process sends."""
    if headers and "task" in headers and HEADER not in headers:
        _warn_of_other_app(headers["task"])


@functools.lru_cache(maxsize=4096)
def _warn_of_other_app(name: str) -> None:
    """Warn once, because the application may mean to keep that object on the broker."""
    for app in private.apps():
        plain = app.finalized and not hasattr(app, ATTRIBUTE)
        if plain and name in app.tasks and not has_memory_broker(app):
            warn(name, BYPASSED, f"it belongs to {app!r}: call fairlead.celery.install on that too")


def check_received(settings: Settings, request: Any) -> None:
    """Check a task from the broker. Its sender may never have imported the adapter."""
    queue = request.delivery_info.get("routing_key")
    if HEADER not in request.request_dict and settings.is_fair(queue):
        remedy = "call fairlead.celery.install on every Celery object that sends it"
        warn(request.name, BYPASSED, remedy)
