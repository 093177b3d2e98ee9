"""Passes an attempt's checkpoints to the network thread, and requests to yield the other way."""

from __future__ import annotations

import asyncio
import concurrent.futures
import json
import logging
import threading
from collections.abc import Generator, Mapping
from typing import Any

from . import _wire as wire
from ._clock import monotonic
from ._errors import bad_field
from ._wire import Message

log = logging.getLogger("fairlead")

BYTES_MAX = 16 << 10
# How long `checkpoint` waits for the server, so that an outage slows a job but does not stop it.
WAIT_MAX = 10.0
# A job that makes progress yields when this share of its timeout is left, or time for fewer than
# this many of its longest steps.
MARGIN_SHARE, MARGIN_STEPS = 0.2, 2


class Checkpoints:
    """Any thread may use it."""

    def __init__(self, lease: Message) -> None:
        self._job_id = lease["jobId"]
        self._polled_at = self._step_max = 0.0
        self._report_every: Mapping[str, float] = lease.get("reportUsageEvery", {})
        self._reported: Mapping[str, float] = {}
        self.asked = False
        """The server has asked the job to yield."""
        self.stepped = False
        """A step of the iteration helper has completed in this attempt."""

        self._lock = threading.Lock()
        self.rejected = self.advanced = False
        self._latest: Message | None = lease.get("checkpoint")
        self._stored = self._latest
        self._answered: concurrent.futures.Future[None] | None = None

    def record(self, state: object) -> Message:
        """Make state the checkpoint to send next, and return its stored form."""
        payload: Message = json.loads(wire.encode_payload("checkpoint", state))
        size = len(payload["json"].encode() if "json" in payload else wire.decode_payload(payload))
        if size > BYTES_MAX:
            remedy = "store the data elsewhere and checkpoint a reference"
            raise bad_field(
                "checkpoint", f"has {size} bytes, but the limit is {BYTES_MAX}: {remedy}"
            )

        with self._lock:
            if payload != self._latest:
                self._latest, self.advanced = payload, True
        return payload

    def poll(self) -> None:
        """Note that the handler could yield here. The time between two calls is one step."""
        now = monotonic()
        self._step_max = max(self._step_max, now - (self._polled_at or now))
        self._polled_at = now

    def take_usage_due(self, used: Mapping[str, float]) -> bool:
        """Whether the usage has grown enough, since this was last true, to have spent a budget.

        It is false while checkpoints are not stored, because the job could not yield.
        """
        due = not self.rejected and any(
            used.get(resource, 0) - self._reported.get(resource, 0) >= amount
            for resource, amount in self._report_every.items()
        )
        if due:
            self._reported = used
        return due

    def near_timeout(self, started: float, timeout: float) -> bool:
        """Without progress this is false, so that the timeout still ends the job."""
        left = started + timeout - self._polled_at
        margin = max(MARGIN_SHARE * timeout, MARGIN_STEPS * self._step_max)
        return self.advanced and 0 < left < margin

    @property
    def unsent(self) -> Message | None:
        with self._lock:
            return None if self._latest is self._stored else self._latest

    @property
    def can_yield(self) -> bool:
        return self._polled_at > 0 and not self.rejected and self._latest is not None

    @property
    def awaited(self) -> bool:
        return self._answered is not None

    def storing(self) -> Storing:
        with self._lock:
            if self._latest is not self._stored and not self._answered:
                self._answered = concurrent.futures.Future()
            return Storing(self, self._answered)

    def extended(self, sent: Message | None, result: Message | None, asked: bool) -> None:
        """Take the response to an extension. It has no result if the lease is no longer valid."""
        rejection = (result or {}).get("rejection", {})
        if rejection:
            self.reject(rejection.get("message", ""))
        with self._lock:
            self.asked = asked
            if sent and result and not rejection:
                self._stored, self.rejected = sent, False
            if self._answered and sent is self._latest and "retryAfter" not in rejection:
                self._answered.set_result(None)
                self._answered = None

    def reject(self, why: str) -> None:
        """Log the first of a series of checkpoints that were not stored."""
        if not self.rejected:
            log.warning(
                "a checkpoint of %s was not stored; the job continues: %s", self._job_id, why
            )
        self.rejected = True


class Storing:
    """A checkpoint on its way to the server. An async handler awaits it."""

    def __init__(self, of: Checkpoints, answered: concurrent.futures.Future[None] | None) -> None:
        self._of, self._answered = of, answered

    def wait(self) -> None:
        if self._answered:
            concurrent.futures.wait([self._answered], WAIT_MAX)
            self._check(self._answered)

    def __await__(self) -> Generator[Any, None, None]:
        if self._answered:
            waiting = asyncio.wait([asyncio.wrap_future(self._answered)], timeout=WAIT_MAX)
            yield from waiting.__await__()
            self._check(self._answered)

    def _check(self, answered: concurrent.futures.Future[None]) -> None:
        if not answered.done():
            self._of.reject(f"no response in {WAIT_MAX:g}s")
