"""A worker that names no cell. It serves all cells, or else the one that it is assigned."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from contextlib import suppress

from ._errors import FairleadError
from ._ledger import Ledger
from ._retry import TRY_TIMEOUT
from ._transport import FOREIGN, Transport
from ._visit import Visit
from ._wire import Message, dumps

log = logging.getLogger("fairlead")

# Applies until the server names an interval.
INTERVAL_DEFAULT = 10.0
INTERVAL_MIN = 0.1
# Limits a call that only says goodbye. The cell may have been left because it is down.
FAREWELL_TIMEOUT = 1.0


class Floating:
    """Follows the server's assignments, and addresses each Lease to the current one."""

    def __init__(
        self,
        transport: Transport,
        offer: Message,
        labels: list[str],
        ledger: Ledger,
        announce: Callable[[], None],
    ) -> None:
        """`announce` replaces the open Lease, after the assignment has changed."""
        self._transport, self._ledger, self._announce = transport, ledger, announce
        fields = ("session", "worker", "operations", "classes", "slots")
        self._request: Message = {**{name: offer[name] for name in fields}, "labels": labels}
        self._visits, self._interval = 0, INTERVAL_DEFAULT
        self._last_lease: Message | None = None
        self._leaving = False

    async def lease(self, request: Message, timeout: float) -> Message:
        if not self._visits:
            await self._start(timeout)

        visit = self._ledger.visit
        if visit.unassigned or request["slots"] < 1:
            await asyncio.sleep(float(request["wait"][:-1]))
            return {}

        request = {**request, "session": visit.session, "group": visit.group}
        if visit.cell:
            request["floating"] = True
        elif visit.shared:
            leaving = not self._ledger.accepting
            request.update(shared=True, labels=self._request["labels"], leaving=leaving)
            if leaving and not self._ledger.shutting_down:
                request["busy"] = True
        self._last_lease = request
        return await self._send(visit, request, timeout)

    async def follow_assignments(self) -> None:
        while not self._visits:
            await asyncio.sleep(INTERVAL_MIN)
        while True:
            await asyncio.sleep(self._interval)
            with suppress(FairleadError):  # the worker stays where it is
                if not self._leaving:
                    await self._assign(TRY_TIMEOUT)

    async def leave(self, drain: Awaitable[None]) -> None:
        """Drain, and tell the control plane meanwhile. Otherwise the worker counts as lost."""
        self._leaving = True
        await asyncio.gather(drain, self._deregister())

    async def _deregister(self) -> None:
        visit = self._ledger.visit
        if visit.cell or visit.unassigned or visit.shared:
            with suppress(FairleadError):
                body = dumps({**self._request, "leaving": True})
                await self._transport.post("FleetService/Assign", body, timeout=FAREWELL_TIMEOUT)

    async def _start(self, timeout: float) -> None:
        try:
            await self._assign(min(timeout, TRY_TIMEOUT))
        except FairleadError as error:
            blocked = FOREIGN in str(error) and not error.outcome_unknown
            if not blocked and error.code not in ("permission_denied", "unimplemented"):
                raise
            await self._move({})  # a proxy blocks the call

    async def _assign(self, timeout: float) -> None:
        visit = self._ledger.visit
        request: Message = {**self._request, "cell": visit.cell, "group": visit.group}
        request["slotsBusy"] = min(request["slots"], self._ledger.occupied())
        if visit.shared:
            request["shared"] = True

        answer = await self._transport.post("FleetService/Assign", dumps(request), timeout=timeout)
        interval = float(answer.get("interval", "0s")[:-1]) or INTERVAL_DEFAULT
        if answer.get("mayShare") or answer.get("sharedGroup"):
            answer = {"mayShare": True, "group": answer.get("sharedGroup", 0)}
        if answer.get("mayShare") and not visit.shared:
            interval = 0  # the control plane still counts the worker in one cell
        self._interval = max(INTERVAL_MIN, interval)
        await self._move(answer)

    async def _move(self, answer: Message) -> None:
        old, first = self._ledger.visit, not self._visits
        cell, group = answer.get("cell", ""), answer.get("group", 0)
        to = (cell, group, answer.get("unassigned", False), answer.get("mayShare", False))
        unchanged = to == (old.cell, old.group, old.unassigned, old.shared)
        if not first and (unchanged or self._ledger.draining):
            return

        self._visits += 1
        visit = Visit(self._request["session"] + ("" if first else f"-{self._visits}"), *to)
        if visit.unassigned:
            log.warning("no cell is assigned to this worker; waiting: %s", answer.get("reason"))
        elif visit.cell:
            log.info("assigned to cell %s: %s", visit.cell, answer.get("reason"))

        self._ledger.visit = visit
        if not first:
            self._announce()
            await self._farewell(old)

    async def _farewell(self, visit: Visit) -> None:
        """The cell stops counting the free slots, and releases grants that never arrived."""
        last, self._last_lease = self._last_lease, None
        if not last:
            return

        request = {**last, **self._ledger.describe(visit), "sequence": last["sequence"] + 1}
        with suppress(FairleadError):  # it then does so when the session and the leases expire
            await self._send(visit, {**request, "wait": "0s", "leaving": True}, FAREWELL_TIMEOUT)

    async def _send(self, visit: Visit, lease: Message, timeout: float) -> Message:
        return await self._transport.post(
            "WorkerService/Lease", dumps(lease), timeout=timeout, cell=visit.cell
        )
