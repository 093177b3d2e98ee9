"""The arguments of `install`, which the producer's and the worker's parts share."""

from __future__ import annotations

import functools
import os
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Literal

from celery.exceptions import ImproperlyConfigured

from .._endpoint import resolve
from ._blocking import BlockingTransport
from ._names import Names
from ._parents import Reports

Rule = Callable[[Any, Sequence[Any], Mapping[str, Any]], object]
"""Takes a task, its args and its kwargs, and returns the tenant or None."""

ATTRIBUTE = "fairlead_settings"


@dataclass
class Settings:
    app: Any
    rule: Rule | None
    default_tenant: str
    queues: frozenset[str] | None
    background: frozenset[str]
    names: Names
    addr: str | None
    token: str | None = field(repr=False)
    ca_file: str | os.PathLike[str] | None
    reports: Reports | None = None
    """Set in the main process of a worker that runs this application."""

    @property
    def inactive(self) -> bool:
        """An application's own tests use the memory broker, and have no server."""
        return has_memory_broker(self.app)

    def is_fair(self, queue: str) -> bool:
        return self.queues is None or queue in self.queues

    def task(self, name: str) -> Any:
        """Return None for a task that this process only knows by name."""
        return self.app.tasks.get(name) if self.app.finalized or self.app.autofinalize else None

    # The roles only choose among the API keys of `fairlead dev`. Otherwise there is one key.

    @functools.cached_property
    def application(self) -> BlockingTransport:
        return self._connect("application")

    @functools.cached_property
    def operator(self) -> BlockingTransport:
        return self._connect("admin")

    def _connect(self, role: Literal["application", "admin"]) -> BlockingTransport:
        return BlockingTransport(resolve(role, self.addr, self.token, self.ca_file, None, None))


def has_memory_broker(app: Any) -> bool:
    return str(app.conf.broker_write_url or app.conf.broker_transport).startswith("memory")


def settings_of(app: Any) -> Settings:
    settings = getattr(app, ATTRIBUTE, None)
    if not isinstance(settings, Settings):
        raise ImproperlyConfigured("call fairlead.celery.install(app) first")
    return settings
