"""Makes Celery's `purge`, `revoke` and `inspect scheduled` include the tasks in Fairlead."""

from __future__ import annotations

import functools
import sys
from collections.abc import Iterable
from typing import Any

from . import _revocations as revocations
from ._queues import NODE, first_scheduled, purge
from ._settings import ATTRIBUTE, settings_of


def with_purge(amqp_class: Any) -> Any:
    """`app.control.purge()` and `celery worker --purge` purge through a consumer."""

    class Purging(amqp_class):
        def TaskConsumer(self, *args: Any, **options: Any) -> Any:
            consumer = super().TaskConsumer(*args, **options)
            purge_broker = consumer.purge

            def purge_both() -> int:
                names = [queue.name for queue in consumer.queues]
                return _purge_all(self.app, names) + int(purge_broker())

            consumer.purge = purge_both
            return consumer

    return Purging


def _purge_all(app: Any, queues: Iterable[str]) -> int:
    return sum(purge(app, queue) for queue in queues)


def extend_purge_command() -> None:
    """`celery purge` talks to the broker directly. It is imported before the application is."""
    module = sys.modules.get("celery.bin.purge")
    if not module or hasattr(module.purge.callback, ATTRIBUTE):
        return
    purge_broker = module.purge.callback

    @functools.wraps(purge_broker)
    def purge_both(**options: Any) -> None:
        purge_broker(**options)  # it asks for confirmation
        context = sys.modules["click"].get_current_context().obj
        if hasattr(app := context.app, ATTRIBUTE):
            queues = set(options["queues"] or app.amqp.queues) - {
                *(options["exclude_queues"] or ())
            }
            context.echo(f"Purged {_purge_all(app, queues)} more from Fairlead.")

    setattr(purge_both, ATTRIBUTE, True)
    module.purge.callback = purge_both


def with_waiting_tasks(control_class: Any) -> Any:
    class Inspecting(control_class):
        def broadcast(self, command: str, *args: Any, **options: Any) -> Any:
            replies = super().broadcast(command, *args, **options)
            if command in revocations.COMMANDS:
                arguments = (args[0] if args else options.get("arguments")) or {}
                revocations.cancel_delayed(settings_of(self.app), arguments.get("task_id"))
            if command in ("scheduled", "dump_schedule") and options.get("reply"):
                if entries := first_scheduled(self.app):
                    return _add_entries(replies or [], entries, options.get("callback"))
            return replies

    return Inspecting


def _add_entries(replies: list[Any], entries: list[Any], callback: Any) -> list[Any]:
    """No worker holds these tasks. Listing them under one keeps the shape of Celery's reply."""
    if callback:  # the command line has printed the workers' replies already
        callback({NODE: entries})
    if callback or not replies:
        return [*replies, {NODE: entries}]

    node, held = next(iter(replies[0].items()))
    if not isinstance(held, list):  # the worker has sent an error
        return [*replies, {NODE: entries}]
    for entry in entries:
        entry["request"]["hostname"] = node
    return [{node: held + entries}, *replies[1:]]
