"""Bounds the calls that one tenant of a client has in flight.

Each call takes a connection. Thousands of one tenant would use up the process's files, the network
thread, and the requests that the shared key may have in flight.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from weakref import WeakValueDictionary

from ._clock import monotonic
from ._errors import FairleadError, with_outcome

# As many as the transport keeps connections.
CALLS_PER_TENANT_MAX = 16


class _Line(asyncio.Semaphore):
    gave_up: FairleadError | None = None
    """Why the latest call ran out of time."""


class Turns:
    """Runs on the network thread."""

    def __init__(self) -> None:
        self._lines: WeakValueDictionary[str, _Line] = WeakValueDictionary()

    @asynccontextmanager
    async def take(self, tenant: str, until: float) -> AsyncIterator[None]:
        """Wait until the tenant has room for a call whose time for retries ends at `until`."""
        line = self._lines.setdefault(tenant, _Line(CALLS_PER_TENANT_MAX))
        waited = line.locked()
        async with line:
            # Or each of those that waited would spend another try's time on a silent server.
            if waited and line.gave_up and monotonic() > until:
                raise with_outcome(line.gave_up, unknown=False)
            line.gave_up = None
            try:
                yield
            except FairleadError as error:
                line.gave_up = error if error.transient else None
                raise
