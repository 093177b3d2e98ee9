"""Warns about setups in which tasks run, but without fair scheduling."""

from __future__ import annotations

import functools
from collections.abc import Iterable
from typing import Any

from . import _private as private
from ._arguments import ArgumentRule
from ._log import log, warn
from ._settings import ATTRIBUTE, Settings, has_memory_broker
from ._tenants import HEADER

BYPASSED = "was sent without Fairlead"
# A sender warns when it has sent this many tasks, and this share of them had no tenant.
SAMPLE_MIN = 20
UNNAMED_SHARE = 0.9


class TenantCheck:
    """Warns once if nearly all of a sender's tasks fall to the default tenant."""

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._sent = self._unnamed = 0
        self._active = True

    def stop(self, **_: object) -> None:
        """Receive `beat_init`, because periodic tasks are expected to have no tenant."""
        self._active = False

    def count(self, task_name: str, has_tenant: bool) -> None:
        """Threads may lose a count, which only delays the warning."""
        self._sent += 1
        self._unnamed += not has_tenant
        nearly_all = self._sent >= SAMPLE_MIN and self._unnamed >= UNNAMED_SHARE * self._sent
        if has_tenant or not nearly_all or not self._active:
            return

        self._active = False
        log.warning(
            "%d of this process's %d tasks, such as %s, name no tenant. They share the tenant %r, "
            "without fair scheduling among them. Send them in a fairlead.celery.tenant block, and "
            "give it a function if the request is authenticated after your middleware has begun",
            self._unnamed,
            self._sent,
            task_name,
            self._settings.default_tenant,
        )


def check_queue_order(settings: Settings, queues: Iterable[str]) -> None:
    """Redis's default, `round_robin`, is also how a tenant's queues are served in Fairlead."""
    options = settings.app.conf.broker_transport_options or {}
    strategy = options.get("queue_order_strategy")
    moved = [queue for queue in queues if settings.is_fair(queue)]
    if moved and strategy not in (None, "round_robin"):
        log.warning(
            "queue_order_strategy %r does not apply to the queues in Fairlead, which take turns: "
            "%s. List the less urgent ones in fairlead.celery.install(app, background=[...])",
            strategy,
            ", ".join(moved),
        )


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
