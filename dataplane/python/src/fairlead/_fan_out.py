"""Submits the children of a wait, once however often their parent runs."""

from __future__ import annotations

import asyncio
import hashlib
import inspect
import json
from collections.abc import AsyncIterable, AsyncIterator, Awaitable, Callable, Iterable
from typing import Any, NoReturn, Union

from . import _wire as wire
from ._client import AsyncClient, Client
from ._errors import BatchError, FairleadError, InvalidArgument, bad_field
from ._job import JobSpec, checked_job
from ._submit import EARLIER_JOB_REJECTED
from ._waited import Waited, explained
from ._waiting import CHILDREN, Waits, encode_wait
from ._wire import Duration

Children = Iterable[JobSpec[Any]]
AnyChildren = Union[Children, AsyncIterable[JobSpec[Any]]]
AsyncChildren = Union[AnyChildren, Awaitable[AnyChildren]]

# A fan-out holds at most this many unsent children, and about this many bytes of them.
HELD_MAX, HELD_BYTES = 2000, 4 << 20
# The shortest. The server keeps the batch while its parent may run.
BATCH_RETENTION = 60
# A parent snoozes if a limit rejects a child for at most this long.
CAPACITY_DELAY_MIN, CAPACITY_DELAY_MAX = 1.0, 60.0
# How many children an async handler makes before the event loop gets a turn.
CHILDREN_PER_TURN = 100

_decode_prefix = json.JSONDecoder().raw_decode


class FanOut:
    """One call of `wait_for`. `check` raises if the attempt must stop."""

    def __init__(
        self, waits: Waits, name: str, timeout: Duration | None, check: Callable[[], None]
    ) -> None:
        self._waits, self._name, self._timeout, self._check = waits, name, timeout, check
        self._batch = waits.batch_of(name)
        self._seen: dict[bytes, int] = {}  # how many equal children there were
        self._held: list[tuple[JobSpec[Any], bool]] = []  # with whether its key was derived
        self._held_bytes = 0

    def run(self, children: Callable[[], Children]) -> Waited:
        if waited := self._begin(children):
            return waited

        connect = self._waits.connect
        client = Client._for_children(connect(), self._waits.tenant) if connect else None
        try:
            if client:
                client.create_batch(self._batch, **self._batch_options())
        except FairleadError as error:
            self._reject(error)

        jobs = children()
        if inspect.iscoroutine(jobs):
            jobs.close()
        if not isinstance(jobs, Iterable):
            remedy = "return jobs, or use `await task.wait_for_async` for an async function"
            raise bad_field("children", f"returned a {type(jobs).__name__}: {remedy}")
        for job in jobs:
            if self._hold(job):
                self._flush(client)
        self._flush(client)
        self._wait()

    async def run_async(self, children: Callable[[], AsyncChildren]) -> Waited:
        if waited := self._begin(children):
            return waited

        connect = self._waits.connect
        client = AsyncClient._for_children(connect(), self._waits.tenant) if connect else None
        try:
            if client:
                await client.create_batch(self._batch, **self._batch_options())
        except FairleadError as error:
            self._reject(error)

        async for job in _each(children()):
            if self._hold(job):
                await self._flush_async(client)
            elif len(self._held) % CHILDREN_PER_TURN == 0:
                await asyncio.sleep(0)
        await self._flush_async(client)
        self._wait()

    def _begin(self, children: object) -> Waited | None:
        """Return the result if the wait has ended, or None if the children must be submitted."""
        if not callable(children):
            raise bad_field("children", "is not a function: give one, such as `lambda: jobs`")

        record = self._waits.find(self._name, CHILDREN)
        if record and record.result != "pending":
            return self._waits.result(record)

        self._outcome = encode_wait(self._name, (), [self._batch], self._timeout)
        if record:
            self._wait()
        return None

    def _wait(self) -> NoReturn:
        self._waits.end_run(self._name, self._outcome)

    def _batch_options(self) -> dict[str, Any]:
        job_class = wire.decode_enum("CLASS_", self._waits.job_class)
        return {"job_class": job_class, "retention": BATCH_RETENTION}

    def _hold(self, job: JobSpec[Any]) -> bool:
        """Add a child, and return whether the held ones are due to be sent."""
        self._check()

        # The text has the operation, the payload and the options, in this order.
        fields, operation = checked_job(job)._fields, job._operation
        payload, end = _decode_prefix(fields, len(operation._prefix))
        options = json.loads(f"{{{fields[end + 1:]}}}") if end < len(fields) else {}
        if "batchId" in options:
            remedy = "leave it out, because the children of a wait have their own batch"
            raise bad_field("job.batch", f"is {options['batchId']!r:.80}: {remedy}")

        fields += f',"batchId":"{self._batch}"'
        if "class" not in options:
            options["class"] = self._waits.job_class
            fields += f',"class":"{self._waits.job_class}"'
        if not (key := job.key):
            key = self._derive_key(operation.name, payload.get("json") or payload["data"])
            fields += f',"idempotencyKey":"{key}"'

        child = JobSpec(fields, key, operation, options)
        child._parent = self._waits.job_id
        self._held.append((child, not job.key))
        self._held_bytes += len(fields)
        return len(self._held) >= HELD_MAX or self._held_bytes >= HELD_BYTES

    def _derive_key(self, operation: str, payload: str) -> str:
        """Return an idempotency key that does not depend on the order of the children.

        A job's runs may span a deployment, so the derivation must not change.
        """
        digest = hashlib.sha256(f"{self._batch}\n{operation}\n{payload}".encode()).digest()[:16]
        self._seen[digest] = count = self._seen.get(digest, 0) + 1
        return f"wait:{digest.hex()}:{count}"

    def _flush(self, client: Client | None) -> None:
        while client and self._held:
            self._check()
            try:
                client.submit_batch([job for job, _ in self._held])
                break
            except BatchError as error:
                self._settle(error)
        self._forget(sent=client is not None)

    async def _flush_async(self, client: AsyncClient | None) -> None:
        while client and self._held:
            try:
                await client.submit_batch([job for job, _ in self._held])
                break
            except BatchError as error:
                self._settle(error)
        self._forget(sent=client is not None)

    def _forget(self, sent: bool) -> None:
        if not sent:
            self._waits.children += [job for job, _ in self._held]
        self._held, self._held_bytes = [], 0

    def _settle(self, rejections: BatchError) -> None:
        """End the run, or keep the children behind one of their sequence that already exists."""
        limited, again = None, []
        for i, error in rejections.errors.items():
            _, derived = self._held[i]
            if derived and error.reason == "KEY_TAKEN":
                continue  # an earlier run submitted it with other options, such as a label
            if _capacity_delay(error):
                limited = limited or error
            elif error.reason == EARLIER_JOB_REJECTED and i > 0:
                again.append(self._held[i])
            else:
                self._reject(error)

        if limited:
            self._reject(limited)
        self._held = again

    def _reject(self, error: FairleadError) -> NoReturn:
        if delay := _capacity_delay(error):
            # The parent's slot may be the only one in which the backlog can drain.
            self._waits.end_run(self._name, f'"release":{{"delay":"{delay:.3f}s"}}')

        error = explained(f"submit the children of {self._name!r}", error)
        raise InvalidArgument(str(error)) if error.reason == "BATCH_CLASS" else error from None


def _capacity_delay(error: FairleadError) -> float:
    """Return how long to snooze, or 0 if the error is no limit that passes soon."""
    passes = error.limit and 0 < error.retry_after <= CAPACITY_DELAY_MAX
    return max(error.retry_after, CAPACITY_DELAY_MIN) if passes else 0


async def _each(children: AsyncChildren) -> AsyncIterator[JobSpec[Any]]:
    jobs = await children if isinstance(children, Awaitable) else children
    if isinstance(jobs, AsyncIterable):
        async for job in jobs:
            yield job
    elif isinstance(jobs, Iterable):
        for job in jobs:
            yield job
    else:
        raise bad_field("children", f"returned a {type(jobs).__name__}: return jobs")
