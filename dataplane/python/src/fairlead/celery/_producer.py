"""Diverts a task to Fairlead at the moment at which Celery would hand it to the broker."""

from __future__ import annotations

from base64 import b64encode
from collections.abc import Mapping
from typing import Any

from celery import Task

from .._wire import Message, dumps
from . import _envelope as envelope
from . import _pipeline as pipelines
from . import _routing as routing
from . import _tenants as tenants
from ._checks import TenantCheck
from ._log import warn
from ._names import RATE_LIMITED
from ._parents import note_subtask
from ._settings import Settings
from ._submit import Outgoing, Submitter, Tries

# Fairlead's longest attempt. Celery enforces its own time limits.
EXECUTION_TIMEOUT = "86400s"
# A lost worker uses no attempt, and the next one decides by its own acks_late whether the task runs
# again. Celery retries a failure with a new job.
RETRY = {"attemptsMax": 1}
TO_BROKER = "stays on the broker, without fair scheduling"


def has_own_strategy(task: Any) -> bool:
    """Such a task, as those of celery-batches, never says when a message's work has ended."""
    return task is not None and task.Strategy != Task.Strategy


class Producer:
    """Stands in for kombu's producer, and passes on whatever Fairlead does not take.

    Each message has its own. Celery 5.7 calls `publish` again if a callback's message fails.
    """

    def __init__(
        self, settings: Settings, submitter: Submitter, tenant_check: TenantCheck, producer: Any
    ) -> None:
        self._settings, self._submitter, self._producer = settings, submitter, producer
        self._tenant_check, self._tries = tenant_check, Tries()

    def __getattr__(self, name: str) -> Any:
        return getattr(self._producer, name)

    def publish(self, body: Any, **options: Any) -> Any:
        if "task" in (options.get("headers") or ()):
            if self._divert(body, options):
                return None
        elif isinstance(body, dict) and "task" in body:
            warn(body["task"], TO_BROKER, "set task_protocol to 2")
        return self._producer.publish(body, **options)

    def _divert(self, body: Any, options: Mapping[str, Any]) -> bool:
        settings, headers = self._settings, options["headers"]
        name, task = headers["task"], settings.task(headers["task"])
        found = tenants.find(settings, task, headers, body)
        # A task on the broker needs the header too, because its subtasks inherit the tenant.
        tenant = headers[tenants.HEADER] = found or settings.default_tenant

        queues = routing.destinations(settings.app, options)
        if settings.inactive or not any(settings.is_fair(queue.name) for queue in queues):
            return False
        if not routing.is_own_broker(settings.app, self._producer.connection):
            warn(name, TO_BROKER, "its connection leads to another broker than the application's")
            return False

        delayed_route = routing.delayed_route(options)
        try:
            queue = _only_queue(settings, task, queues)
            if delayed_route:  # the task's retries must not inherit the broker's delay
                options = {**options, "exchange": "", "routing_key": queue.name}
            payload = envelope.pack(body, options)
            job = dumps(self._job(task, queue, payload, options))
        except (ValueError, TypeError, OverflowError) as error:
            warn(name, TO_BROKER, error)
            return False

        note_subtask(settings.app, queue.name)
        continues, retry = tenants.in_accepted_work(), bool(options.get("retry", True))
        pipeline = pipelines.current()
        producer = None if pipeline else self._producer
        outgoing = Outgoing(
            job, tenant, name, headers["id"], continues, retry, queue.name, self._tries, producer
        )
        if not outgoing.continues:
            self._tenant_check.count(name, has_tenant=bool(found))

        if not pipeline:
            return self._submitter.submit(outgoing)
        pipeline.add(
            self._submitter,
            outgoing,
            lambda: envelope.Message(payload, None).send_to_broker(
                settings.app, queue, delayed_route
            ),
        )
        return True

    def _job(self, task: Any, queue: Any, payload: bytes, options: Mapping[str, Any]) -> Message:
        headers, names = options["headers"], self._settings.names
        job: Message = {
            "operation": names.operation(queue.name, headers["task"]),
            "payload": {"data": b64encode(payload).decode(), "contentType": envelope.CONTENT_TYPE},
            "labels": names.labels(queue.name, str(headers["id"])),
            "executionTimeout": EXECUTION_TIMEOUT,
            "retry": RETRY,
            "idempotencyKey": self._tries.key,
            "retryKey": True,
        }
        if queue.name in self._settings.background:
            job["class"] = "CLASS_BATCH"

        # `expires` stays with Celery. A deadline would end the job without telling the backend.
        if eta := routing.eta(self._settings.app, headers):
            job["notBefore"] = eta.isoformat()
        elif task is not None and task.rate_limit:
            job["labels"].update(RATE_LIMITED)
        if priority := options.get("priority"):
            driver_type = self._producer.connection.transport.driver_type
            job["priority"] = routing.head_start(int(priority), queue, driver_type)
        return job


def _only_queue(settings: Settings, task: Any, queues: list[Any]) -> Any:
    """Raise ValueError for a task that cannot be one job."""
    if len(queues) > 1:
        raise ValueError("its route leads to several queues: send it to each by name")
    if has_own_strategy(task):
        raise ValueError("it has its own Strategy: route it to a queue that has not moved")

    # In Fairlead, another service's task would wait forever. The broker serves every worker.
    (queue,) = queues
    presumed = settings.queues is None and queue.name != settings.app.conf.task_default_queue
    if task is None and presumed:
        raise ValueError(
            "it may be another service's: if its workers have the adapter, "
            f"import the task or list {queue.name!r} in queues"
        )
    return queue
