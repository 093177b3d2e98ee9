"""Treats each job as Django treats a request. A worker uses it when Django is set up."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Iterator
from contextlib import asynccontextmanager, contextmanager, suppress

from asgiref.sync import ThreadSensitiveContext, sync_to_async
from django.core.cache import caches
from django.db import connections, reset_queries
from django.utils import timezone, translation


@contextmanager
def around_job(task: object) -> Iterator[None]:
    _refresh_connections(ping=True)
    try:
        yield
    finally:
        _refresh_connections(ping=False)
        reset_queries()
        # Older releases of Django keep these per thread and not per context.
        translation.deactivate()
        timezone.deactivate()


@asynccontextmanager
async def around_async_job(task: object) -> AsyncIterator[None]:
    """The job's queries get a thread of their own, and so connections of their own."""
    async with ThreadSensitiveContext():
        try:
            yield
        finally:
            await sync_to_async(connections.close_all)()


async def with_own_connections(work: Awaitable[object]) -> object:
    """Await an async hook, or the coroutine that a plain handler returned, like an async job."""
    async with around_async_job(None):
        return await work


def _refresh_connections(*, ping: bool) -> None:
    for connection in connections.all():
        # A transaction that spans the job belongs to a TestCase.
        if connection.connection is None or connection.in_atomic_block:
            continue
        # After a failover, a connection to the old primary fails writes but answers a ping.
        if connection.errors_occurred or ping and not connection.is_usable():
            connection.close()
        else:
            connection.close_if_unusable_or_obsolete()


class CachePool:
    """Lends each running job its own cache backends.

    Django would create them, with new connections, for every context. Some are not thread-safe, so
    jobs cannot share those of the startup context either.
    """

    def __init__(self) -> None:
        self._idle: list[dict[str, object]] = []

    @contextmanager
    def around_job(self, task: object) -> Iterator[None]:
        try:
            backends = self._idle.pop()
        except IndexError:
            backends = _create_backends()
        for alias, backend in backends.items():
            caches[alias] = backend
        try:
            yield
        finally:
            self._idle.append(backends)


def _create_backends() -> dict[str, object]:
    backends = {}
    for alias in getattr(caches, "settings", ()):  # since Django 3.2
        with suppress(Exception):  # Django raises it again for a job that uses this cache
            backends[alias] = caches.create_connection(alias)
    return backends
