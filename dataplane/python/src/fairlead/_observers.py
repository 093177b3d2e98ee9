"""Keeps tracers, error trackers and log handlers from changing the work that they observe."""

from __future__ import annotations

import logging
import sys
from collections.abc import Callable
from contextlib import AbstractContextManager, ExitStack, suppress
from typing import Any

log = logging.getLogger("fairlead")

Observer = Callable[..., AbstractContextManager[Any]]


def log_error(message: str, *args: object) -> None:
    """Log the current exception, unless logging itself fails."""
    with suppress(BaseException):
        log.exception(message, *args)


class Observing(AbstractContextManager[None]):
    """Enters the observers' context managers, and only logs their exceptions."""

    def __init__(self, observers: list[Observer], *args: object) -> None:
        self._observers, self._args, self._stack = observers, args, ExitStack()

    def __enter__(self) -> None:
        for observer in self._observers:
            try:
                self._stack.enter_context(observer(*self._args))
            except Exception:
                log_error("tracing failed to start")

    def __exit__(self, *raised: Any) -> None:
        try:
            self._stack.__exit__(*raised)
        except Exception:
            log_error("tracing failed to finish")


def sentry_scope(_: object) -> Any:
    """Sentry's scope is mutable, so jobs would share tags through their copies of the context."""
    sentry = sys.modules["sentry_sdk"]
    if hasattr(sentry, "isolation_scope"):  # since version 2
        return sentry.isolation_scope()
    return sentry.Hub(sentry.Hub.current)
