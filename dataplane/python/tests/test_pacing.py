"""Submissions under a limit, in simulated time, and connections that the network has forgotten."""

from __future__ import annotations

import asyncio
import json
import selectors
import unittest
from contextlib import suppress
from typing import Any
from unittest import mock
from urllib.parse import urlsplit

from support import PATIENCE

from fairlead import FairleadError, Operation, Unavailable, _submit
from fairlead._endpoint import Endpoint
from fairlead._retry import Budget
from fairlead._transport import Transport

ROW = Operation[int, None]("row")
RETRY_FOR = 30


class Clock(selectors.SelectSelector):
    """Lets an event loop skip its waits."""

    now = 0.0

    def select(self, timeout: float | None = None) -> list[Any]:
        assert timeout is not None, "the loop would wait forever"
        self.now += timeout
        return []


class LimitedServer:
    """Accepts 10 jobs a second after a burst of 20."""

    def __init__(self, limit: str = "submit_rate", capacity: int = 10_000) -> None:
        self.clock, self.limit, self.capacity = Clock(), limit, capacity
        self.accepted: list[int] = []
        self.received = 0
        self.last_seen: dict[int, float] = {}
        self.always_rejected: dict[int, dict[str, str]] = {}

    async def post(self, _method: str, body: str, _tenant: str, **_: Any) -> dict[str, Any]:
        await asyncio.sleep(0.005)
        jobs = json.loads(body)["jobs"]
        self.received += len(jobs)
        return {"results": [self.admit(int(job["payload"]["json"])) for job in jobs]}

    def admit(self, n: int) -> dict[str, Any]:
        self.last_seen[n] = self.clock.now
        full = len(self.accepted) >= min(self.capacity, 20 + 10 * self.clock.now)
        if full or n in self.always_rejected:
            limited = {"code": "resource_exhausted", "limit": self.limit, "retryAfter": "0.1s"}
            return {"rejection": self.always_rejected.get(n) or limited}
        self.accepted.append(n)
        return {"jobId": str(n)}


def submit(server: Any, count: int, **options: Any) -> list[FairleadError]:
    """Submit jobs in one call, and return its errors."""
    parts = list(_submit.split(ROW(n, **options) for n in range(count)))

    async def call() -> None:
        submitter = _submit.Submitter(server, Budget(0), RETRY_FOR)
        for part in parts:
            submitter.add("acme", part)
        await asyncio.gather(*[asyncio.wrap_future(part.done) for part in parts])
        await asyncio.sleep(1)

    loop = asyncio.SelectorEventLoop(server.clock)
    setattr(loop, "time", lambda: server.clock.now)
    with mock.patch.object(_submit, "monotonic", loop.time):
        loop.run_until_complete(call())
    loop.close()
    return [r for part in parts for r in part.outcomes() if isinstance(r, FairleadError)]


class Limits(unittest.TestCase):
    def test_a_call_continues_while_jobs_are_accepted(self) -> None:
        for limit, count in ("submit_rate", 1100), ("backlog_jobs_max", 500):
            with self.subTest(limit):
                server = LimitedServer(limit)
                self.assertEqual(len(submit(server, count)), 0)
                self.assertEqual(sorted(server.accepted), list(range(count)))
                self.assertLess(server.received, 6 * count)
                self.assertLess(server.clock.now, 1.1 * count / 10)

    def test_a_sequence_keeps_its_order(self) -> None:
        server = LimitedServer()
        submit(server, 600, sequence="import")
        self.assertEqual(server.accepted, list(range(600)))

    def test_a_call_without_progress_ends(self) -> None:
        server = LimitedServer(capacity=100)
        self.assertEqual([error.limit for error in submit(server, 500)], ["submit_rate"] * 400)
        self.assertLess(server.clock.now, 10 + RETRY_FOR)

    def test_jobs_of_a_full_class_do_not_hide_the_others(self) -> None:
        server = LimitedServer("backlog_jobs_max")
        server.always_rejected = {n: {} for n in range(50)}
        self.assertEqual(len(submit(server, 100)), 50)

    def test_progress_does_not_extend_the_retries_of_a_job_that_may_exist(self) -> None:
        server = LimitedServer()
        server.always_rejected[0] = {"code": "unavailable", "reason": "OUTCOME_UNKNOWN"}
        self.assertEqual([error.outcome_unknown for error in submit(server, 400)], [True])
        self.assertLess(server.last_seen[0], RETRY_FOR + 3)


class ForgottenConnections(unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self) -> None:
        async def answer_once(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            with suppress(OSError, asyncio.CancelledError):
                await reader.readuntil(b"{}")
                writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}")
                await reader.read()
            writer.close()

        server = await asyncio.start_server(answer_once, "127.0.0.1", 0)
        self.addCleanup(server.close)
        port = server.sockets[0].getsockname()[1]
        self.transport = Transport(Endpoint(urlsplit(f"http://127.0.0.1:{port}"), "key"))
        self.addCleanup(self.transport.close)
        await asyncio.gather(*[self.call(PATIENCE) for _ in range(4)])

    async def call(self, timeout: float = 10) -> object:
        return await self.transport.post("JobService/GetJob", "{}", timeout=timeout)

    async def test_they_cost_one_timeout(self) -> None:
        with self.assertRaises(Unavailable):
            await self.call(0.01)
        self.assertEqual(await self.call(), {})

    async def test_they_cost_one_timeout_of_the_caller(self) -> None:
        with self.assertRaises(asyncio.TimeoutError):
            await asyncio.wait_for(self.call(), 0.01)
        self.assertEqual(await self.call(), {})
