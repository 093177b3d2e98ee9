"""Submission order, against a server that fails in every way."""

from __future__ import annotations

import asyncio
import itertools
import json
import random
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from typing import Any
from unittest import mock

from fairlead import InvalidArgument, Operation, Unavailable, _channel, _submit
from fairlead._endpoint import resolve
from fairlead._retry import Budget

STEP = Operation[int, None]("step")


class Server:
    """Accepts jobs as a cell does. Their payloads count up in the order of the calls."""

    def __init__(self, rng: random.Random) -> None:
        self.rng, self.accepted = rng, dict[int, None]()
        self.invalid, self.undecodable = (set(rng.sample(range(200), 4)) for _ in range(2))

    async def post(self, _method: str, body: str, _tenant: str, **_: Any) -> dict[str, Any]:
        await asyncio.sleep(0)
        jobs = [(int(j["payload"]["json"]), j["sequence"]) for j in json.loads(body)["jobs"]]
        if self.rng.random() < 0.1:
            raise Unavailable("before")
        if any(n in self.undecodable for n, _ in jobs):
            raise InvalidArgument("cannot decode")
        broken: set[str] = set()
        results = [self.take(n, sequence, broken) for n, sequence in jobs]
        if self.rng.random() < 0.1:
            raise Unavailable("after")
        return {"results": results}

    def take(self, n: int, sequence: str, broken: set[str]) -> dict[str, Any]:
        if n in self.accepted:
            return {"jobId": str(n)}
        if sequence in broken:
            rejection = {"code": "aborted", "reason": "EARLIER_JOB_REJECTED"}
        elif n in self.invalid or self.rng.random() < 0.1:
            rejection = {"code": "invalid_argument" if n in self.invalid else "unavailable"}
        else:
            self.accepted[n] = None
            return {"jobId": str(n)}
        broken.add(sequence)
        return {"rejection": rejection}


@mock.patch.object(_submit, "BATCH_ITEMS_MAX", 4)
@mock.patch.object(_submit, "backoff", lambda *_: 0.0)
@mock.patch.object(Budget, "delay", lambda *args: 0.0 if args[-1].transient else None)
class Order(unittest.IsolatedAsyncioTestCase):
    async def test_no_job_overtakes_another(self) -> None:
        asyncio.get_running_loop().set_debug(False)
        for seed in range(40):
            with self.subTest(seed):
                await self.check(random.Random(seed))

    async def check(self, rng: random.Random) -> None:
        server: Any = Server(rng)
        submitter, numbers = _submit.Submitter(server, Budget(0), 150), itertools.count()
        sequence_of: dict[int, str] = {}
        calls = []
        for _ in range(30):
            own = {next(numbers): rng.choice("abc") for _ in range(rng.choice([1, 1, 3, 14]))}
            sequence_of.update(own)
            parts = list(_submit.split(STEP(n, sequence=name) for n, name in own.items()))
            for part in parts:
                submitter.add("acme", part)
            calls.append((own, parts))
            await asyncio.sleep(0)
            if rng.random() < 0.1:
                rng.choice(rng.choice(calls)[1]).done.cancel()
        for own, parts in calls:
            for part in parts:
                await asyncio.wait_for(part.wait_for_end(), 90)
            patient = not any(part.done.cancelled() for part in parts)
            stopped: set[str] = set()
            for n, name in own.items():
                if n in server.accepted:
                    self.assertNotIn(name, stopped, f"{n} follows a job that was not accepted")
                elif patient and name not in stopped:
                    self.assertIn(n, server.invalid | server.undecodable)
                if n not in server.accepted:
                    stopped.add(name)
        for name in "abc":
            order = [n for n in server.accepted if sequence_of[n] == name]
            self.assertEqual(order, sorted(order))
        await asyncio.sleep(0)
        self.assertFalse(submitter._last)


class Threads(unittest.TestCase):
    def test_first_calls_that_race_share_one_submitter(self) -> None:
        both_creating, create = threading.Barrier(2), _channel._Link

        def create_together(*args: Any) -> Any:
            both_creating.wait(90)
            return create(*args)

        endpoint = resolve("application", "http://127.0.0.1:1", "secret", None, None, None)
        channel = _channel.Channel(endpoint, 1)
        self.addCleanup(channel.close)
        with mock.patch.object(_channel, "_Link", create_together), ThreadPoolExecutor(2) as pool:
            first, second = pool.map(lambda _: channel._linked().submitter, range(2))
        self.assertIs(first, second)
