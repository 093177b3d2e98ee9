"""Shares long polls among callers, so that thousands of waits need few connections."""

from __future__ import annotations

import asyncio
from concurrent.futures import Future

from ._background import settle, spawn
from ._clock import monotonic
from ._errors import FairleadError, from_rejection, with_outcome
from ._retry import TRY_TIMEOUT, PollLength, backoff, worth_retrying
from ._transport import Transport
from ._wire import Message, dumps

IDS_MAX = 1000
# A wait outlasts restarts and elections, and fails when the server stays away this long.
SILENCE_MAX = 300.0
# Polls count against the tenant's request rate.
POLL_PAUSE = 0.02
# New waits gather for this long per open poll, which keeps the number of polls small.
GATHER_PER_POLL = 0.002
# How often a poll checks that somebody still waits for it.
ABANDON_CHECK = 1.0

Wait = tuple[str, Future[Message]]


class Waiter:
    """Runs on the network thread."""

    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        self._length = PollLength()
        self._gathering: dict[str, list[Wait]] = {}
        self._polls: dict[str, int] = {}

    def add(self, tenant: str, waits: list[Wait]) -> None:
        if tenant not in self._gathering:
            delay = GATHER_PER_POLL * self._polls.get(tenant, 0)
            asyncio.get_running_loop().call_later(delay, self._start, tenant)
        self._gathering.setdefault(tenant, []).extend(waits)

    def _start(self, tenant: str) -> None:
        waits = self._gathering.pop(tenant)
        for i in range(0, len(waits), IDS_MAX):
            self._polls[tenant] = self._polls.get(tenant, 0) + 1
            spawn(self._serve(tenant, waits[i : i + IDS_MAX]))

    async def _serve(self, tenant: str, waits: list[Wait]) -> None:
        poll = spawn(self._poll(tenant, list({job_id for job_id, _ in waits})))
        try:
            while not poll.done():
                if all(future.done() for _, future in waits):
                    poll.cancel()
                    return
                await asyncio.wait([poll], timeout=ABANDON_CHECK)
            ended = poll.result()
        except Exception as error:
            ended = {job_id: error for job_id, _ in waits}
        finally:
            self._polls[tenant] -= 1
            if not self._polls[tenant]:
                del self._polls[tenant]
        for job_id, future in waits:
            if job_id in ended:
                settle(future, ended[job_id])
        if rest := [(job_id, future) for job_id, future in waits if not future.done()]:
            await asyncio.sleep(POLL_PAUSE)
            self.add(tenant, rest)

    async def _poll(self, tenant: str, ids: list[str]) -> dict[str, Message | Exception]:
        until, failures = monotonic() + SILENCE_MAX, 0
        while True:
            began = monotonic()
            try:
                ended = await self._ask(tenant, ids)
                self._length.answered(monotonic() - began)
                return ended
            except FairleadError as error:
                if not worth_retrying(error, until - monotonic()):
                    raise with_outcome(error, unknown=False) from None
                if not self._length.was_cut(monotonic() - began, error):
                    failures += 1
                    await asyncio.sleep(backoff(failures, error.retry_after))

    async def _ask(self, tenant: str, ids: list[str]) -> dict[str, Message | Exception]:
        async def post(method: str, request: Message) -> Message:
            wait = self._length.seconds
            body = dumps({**request, "timeout": f"{wait:.3f}s"})
            return await self._transport.post(method, body, tenant, wait + TRY_TIMEOUT)

        if len(ids) == 1:  # cheaper for the server
            answer = await post("JobService/WaitJob", {"jobId": ids[0]})
            return {ids[0]: {**answer["job"], "payload": None}} if answer.get("done") else {}
        answer = await post("JobService/WaitJobs", {"jobIds": ids})
        ended = {job["id"]: job for job in answer.get("jobs", [])}
        for job_id, rejection in answer.get("rejections", {}).items():
            if not (error := from_rejection(rejection)).transient:
                ended[job_id] = error
        return ended
