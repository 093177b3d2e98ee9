"""Every use of a private name of Celery, and the check that those names exist."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import celery
from billiard.pool import ApplyResult
from celery import _state
from celery.app.amqp import AMQP
from celery.exceptions import ImproperlyConfigured

VERSION_MIN = (5, 2)


def check() -> None:
    """Fail at startup, because a renamed hook would silently send every task to the broker."""
    if tuple(celery.VERSION[:2]) < VERSION_MIN:
        raise ImproperlyConfigured(
            f"Fairlead needs Celery 5.2 or later, but this is {celery.__version__}: upgrade Celery"
        )

    result = ApplyResult({}, None)
    for owner, name in (
        (AMQP, "_create_task_sender"),
        (_state, "_task_stack"),
        (_state, "_get_active_apps"),
        (result, "_cache"),
        (result, "_job"),
    ):
        if not hasattr(owner, name):
            raise ImproperlyConfigured(
                f"Celery {celery.__version__} has no {name} in {owner!r}, which Fairlead "
                "needs: upgrade the package fairlead, or install Celery 5.5"
            )


def with_producer(amqp_class: Any, wrap: Callable[[Any], Any]) -> Any:
    """Return a subclass that publishes tasks through `wrap(producer)`."""

    class Diverting(amqp_class):
        def _create_task_sender(self) -> Any:
            send = super()._create_task_sender()
            return lambda producer, *args, **options: send(wrap(producer), *args, **options)

    return Diverting


def apps() -> list[Any]:
    """Return every Celery object of this process."""
    return list(_state._get_active_apps())


def running_tasks() -> list[Any]:
    """Return this thread's tasks, outermost first. Eager and direct calls nest."""
    return _state._task_stack.stack or []


def keep_in_pool(result: object) -> None:
    """The prefork pool forgets its tasks when the broker is lost, and would never report them."""
    unfinished: Any = result
    if isinstance(result, ApplyResult) and not unfinished.ready():
        unfinished._cache.setdefault(unfinished._job, result)
