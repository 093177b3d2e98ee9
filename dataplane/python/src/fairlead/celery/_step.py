"""The bootstep that ties the feed to Celery's consumer."""

from __future__ import annotations

import gc
from typing import Any

from celery import bootsteps, signals

from .. import _green as green
from . import _checks as checks
from . import _parents as parents
from ._capacity import Capacity
from ._delivery import Delivery
from ._feed import Feed
from ._log import log
from ._settings import ATTRIBUTE, settings_of
from ._unanswered import Resubmitter


class Step(bootsteps.StartStopStep):
    """Celery stops and starts it whenever it reconnects to the broker, and shuts it down once."""

    name = "fairlead.celery.Step"
    requires = ("celery.worker.consumer.tasks:Tasks",)
    _feed: Feed | None = None

    def include_if(self, consumer: Any) -> bool:
        if inactive := settings_of(consumer.app).inactive:
            log.info("Fairlead is not used, because the broker is memory://")
        return not inactive

    def create(self, consumer: Any) -> None:
        """Celery calls it before the pool forks, and before the tasks' strategies exist."""
        self._capacity = Capacity(consumer)
        settings_of(consumer.app).reports = parents.reports()

    def start(self, consumer: Any) -> None:
        if not self._feed:
            settings = settings_of(consumer.app)
            checks.list_tasks_without_tenant(settings)
            checks.check_queue_order(settings, consumer.app.amqp.queues.consume_from)
            signals.task_received.connect(_follow, weak=False)
            self._capacity.steady_autoscaler()
            self._feed = Feed(settings, consumer, self._capacity)
            self._resubmitter = Resubmitter(settings, consumer)

        # Eventlet's os.read ignores O_NONBLOCK, so the first offer would wait forever for a report
        # from a parent task.
        if type(consumer.timer).__module__ == "celery.concurrency.eventlet":
            log.warning("The eventlet pool takes tasks only from the broker: use the gevent pool")
        elif not consumer.hub:
            self._feed.resume(None)

    def register_with_event_loop(self, consumer: Any, hub: Any) -> None:
        if self._feed:
            self._feed.resume(hub)

    def stop(self, consumer: Any) -> None:
        if self._feed:
            self._feed.pause()

    def shutdown(self, consumer: Any) -> None:
        """The pool has stopped by now."""
        feed, self._feed = self._feed, None
        if feed:
            feed.close()
            self._resubmitter.close()

        # A retry leaves a result as garbage, and its finalizer connects to a Redis backend. During
        # the interpreter's exit, that would wait forever for gevent's resolver thread.
        if green.patched():
            gc.collect()


def _follow(sender: Any, request: Any, **_: object) -> None:
    message = getattr(request, "message", None)
    if isinstance(message, Delivery):
        message.follow(request)
    elif message and (settings := getattr(sender.app, ATTRIBUTE, None)):
        checks.check_received(settings, request)
