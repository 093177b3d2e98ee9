"""OpenTelemetry spans for submissions and attempts, if the application has installed its API."""

from __future__ import annotations

import functools
import importlib
import logging
import os
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from typing import Any, Protocol

from ._observers import Observing, log_error

log = logging.getLogger("fairlead")


class Attempt(Protocol):
    """What a span needs of a Task. That class imports the client, which imports this module."""

    id: str
    tenant: str
    operation: str
    attempt: int
    traceparent: str
    _failure: Any

    @property
    def job_class(self) -> str:
        ...


class Tracing:
    def __init__(self) -> None:
        self._api = importlib.import_module("opentelemetry.trace")
        w3c = importlib.import_module("opentelemetry.trace.propagation.tracecontext")
        self._propagator = w3c.TraceContextTextMapPropagator()
        self._tracer: Any = self._api.get_tracer("fairlead")

    def traceparent(self) -> str:
        carrier: dict[str, str] = {}
        try:
            self._propagator.inject(carrier)
        except Exception:
            log_error("tracing failed to provide its context")
        return carrier.get("traceparent", "")

    def sending(self, operation: str, tenant: str) -> AbstractContextManager[object]:
        span: AbstractContextManager[object] = self._tracer.start_as_current_span(
            f"send {operation}".strip(),
            kind=self._api.SpanKind.PRODUCER,
            attributes=_attributes("send", operation, tenant),
        )
        return span

    @contextmanager
    def processing(self, task: Attempt) -> Iterator[None]:
        with self._tracer.start_as_current_span(
            f"process {task.operation}",
            context=self._propagator.extract({"traceparent": task.traceparent}),
            kind=self._api.SpanKind.CONSUMER,
            attributes={
                **_attributes("process", task.operation, task.tenant),
                "messaging.message.id": task.id,
                "fairlead.job": task.id,
                "fairlead.class": task.job_class,
                "fairlead.attempt": task.attempt,
            },
        ) as span:
            task.traceparent = self.traceparent() or task.traceparent
            yield
            if failure := task._failure:
                span.record_exception(failure.error)
                span.set_attribute("error.type", type(failure.error).__qualname__)
                span.set_status(self._api.Status(self._api.StatusCode.ERROR, str(failure.error)))


@functools.cache
def installed() -> Tracing | None:
    if os.getenv("OTEL_SDK_DISABLED", "").strip().lower() == "true":
        return None
    try:
        return Tracing()
    except ImportError:
        return None
    except Exception as error:  # a bad tracing setting must not fail a submission
        log.warning("tracing is off, because OpenTelemetry did not start: %s", error)
        return None


def traceparent() -> str:
    """Return the W3C context of the current span, or an empty string."""
    return tracing.traceparent() if (tracing := installed()) else ""


def sending(operation: str, tenant: str) -> AbstractContextManager[object]:
    """The operation is empty for a submission of several jobs."""
    tracing = installed()
    return Observing([tracing.sending], operation, tenant) if tracing else nullcontext()


def _attributes(action: str, operation: str, tenant: str) -> dict[str, Any]:
    attributes = {
        "messaging.system": "fairlead",
        "messaging.operation.type": action,
        "messaging.operation.name": action,
        "messaging.destination.name": operation,
        "fairlead.operation": operation,
        "fairlead.tenant": tenant,
    }
    return {name: value for name, value in attributes.items() if value}
