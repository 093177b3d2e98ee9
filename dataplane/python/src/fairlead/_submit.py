"""Shares requests among concurrent submissions: each tenant has one SubmitBatch in flight.

A submission with ordered jobs, such as those of a sequence, joins the queue only when the earlier
submissions with the same order keys have ended, after all their retries.
"""

from __future__ import annotations

import asyncio
import math
import secrets
from collections import deque
from collections.abc import Iterable, Iterator
from concurrent.futures import Future
from dataclasses import dataclass
from itertools import islice
from typing import Any, Optional, Union

from . import _tracing as tracing
from ._background import settle, spawn
from ._clock import monotonic
from ._errors import FairleadError, bad_field, detached, from_rejection, timed_out, with_outcome
from ._job import JobSpec, OrderKey, checked_job
from ._retry import Budget, backoff, proves_absence, resend_size, rest, worth_retrying
from ._transport import Transport, foreign
from ._wire import BATCH_BYTES_MAX, BATCH_ITEMS_MAX, Message

Result = Union[Message, FairleadError]
Outgoing = tuple[str, Optional[OrderKey], float]
"""A job's JSON text, its order key, and when the application asked to submit it."""

# No server takes a job whose encoding is larger. Sending it would hold up other tenants' calls.
JOB_BYTES_MAX = 4 << 20
EARLIER_JOB_REJECTED = "EARLIER_JOB_REJECTED"


def _after_rejection() -> FairleadError:
    message = "an earlier job of the same sequence or unique key was not accepted: submit it first"
    return from_rejection({"code": "aborted", "reason": EARLIER_JOB_REJECTED, "message": message})


@dataclass
class CallProgress:
    """Shared by the parts of one call, which compete for the same limits."""

    accepted_at: float = -math.inf


class Submission:
    """Jobs of one caller that fit into one request."""

    def __init__(
        self,
        specs: list[JobSpec[Any]],
        size: int,
        failed: set[OrderKey],
        progress: CallProgress | None = None,
    ) -> None:
        """`failed` has the order keys of the call's jobs that were not accepted."""
        prefix, parent = secrets.token_hex(16), tracing.traceparent()
        self.specs, self.size = specs, size
        self.pending = {i: spec._encode(f"{prefix}{i}", parent) for i, spec in enumerate(specs)}
        self.results: dict[int, Result] = {}
        self.done: Future[None] = Future()
        self.began = monotonic()
        self.until = 0.0
        self.failures = 0
        self.stops_at_limit = False  # a job that a limit rejects is not sent again
        self.gave_up: FairleadError | None = None  # why the caller sends no further parts
        self.outlasted: FairleadError | None = None  # an error that outlasted the time for retries
        self._last_errors: dict[int, FairleadError] = {}
        self._unknown: set[int] = set()  # jobs that an earlier try may have created
        # The deadlines of those that may still exist. Progress does not extend them, because the
        # server forgets a generated idempotency key.
        self._in_doubt: dict[int, float] = {}
        self._resend_size = len(specs)
        self.progress = progress or CallProgress()
        self.order = {i: spec._order for i, spec in enumerate(specs) if spec._order}
        self._failed = failed
        self.ended: asyncio.Event | None = None
        """Set when none of its ordered jobs will be sent again."""

    @property
    def next_size(self) -> int:
        """How many of the pending jobs the next request carries."""
        return len(self.pending) if self._in_doubt else min(len(self.pending), self._resend_size)

    def outgoing(self) -> list[Outgoing]:
        jobs = islice(self.pending.items(), self.next_size)
        return [(text, self.order.get(i), self.began) for i, text in jobs]

    def renew(self, retry_for: float) -> None:
        """Count the time for retries from the call's last accepted job."""
        self.until = max(self.until, self.progress.accepted_at + retry_for)

    def begin_turn(self) -> None:
        """Fail the jobs that would overtake one that failed in an earlier part of the call."""
        for i, key in self.order.items():
            if key in self._failed:
                del self.pending[i]
                self.results[i] = _after_rejection()
        if not self.pending:
            self.end()

    async def wait_for_end(self) -> None:
        if self.ended:
            await self.ended.wait()

    def end(self, error: BaseException | None = None) -> None:
        """Send nothing more. Jobs that are still pending were given up by the caller."""
        settle(self.done, error)
        if self.ended:
            self._failed.update(self.order[i] for i in self.pending if i in self.order)
            self.ended.set()

    def record(self, now: float, results: Iterator[Result]) -> float | None:
        """Take a result for each outgoing job. Return the wait asked for, if any is retried."""
        indexes, sent = list(self.pending), self.next_size
        accepted = 0
        retried: list[FairleadError] = []
        retried_keys: set[OrderKey] = set()
        for i, result in zip(indexes[:sent], results):
            if not isinstance(result, FairleadError):
                accepted += 1
                self._resolve(i, result)
            elif self._should_retry(now, i, result, retried_keys):
                retried.append(result)
            else:
                self._give_up(now, i, result)

        for i in indexes[sent:]:
            if now >= self.until:
                self._give_up(now, i, self._last_errors[i])
            elif self.order.get(i) in self._failed:
                self._give_up(now, i, self._behind_failure(i))

        if not self.pending:
            self.end()
            return None

        limit = next((error.limit for error in retried if error.limit), "")
        self._resend_size = resend_size(sent, accepted, limit)
        return max((error.retry_after for error in retried), default=None)

    def _should_retry(
        self, now: float, i: int, error: FairleadError, retried_keys: set[OrderKey]
    ) -> bool:
        self._last_errors[i] = error
        if error.outcome_unknown:
            self._unknown.add(i)
            self._in_doubt.setdefault(i, self.until)
        elif proves_absence(error):
            self._in_doubt.pop(i, None)

        if self.stops_at_limit and error.limit:
            self.gave_up = error
            return False

        until = min(self.until, self._in_doubt.get(i, math.inf))
        again = worth_retrying(error, until - now)
        if key := self.order.get(i):
            # It is sent again or given up together with the earlier job of its key.
            again = key not in self._failed and (again or key in retried_keys)
            if again:
                retried_keys.add(key)
        return again

    def _behind_failure(self, i: int) -> FairleadError:
        last = self._last_errors[i]
        return last if last.reason == EARLIER_JOB_REJECTED else _after_rejection()

    def _give_up(self, now: float, i: int, error: FairleadError) -> None:
        self._resolve(i, with_outcome(error, unknown=i in self._unknown))
        if key := self.order.get(i):
            self._failed.add(key)
        if error.transient and now >= self.until:
            self.gave_up = self.outlasted = error

    def _resolve(self, i: int, result: Result) -> None:
        self.results[i] = result
        del self.pending[i]
        self._in_doubt.pop(i, None)

    def record_all(self, now: float, error: FairleadError) -> None:
        self.record(now, iter([error] * len(self.pending)))

    def outcomes(self) -> list[Result]:
        """Called by the submitting thread, which may have stopped waiting before the end."""
        results = dict(self.results)
        if len(results) < len(self.specs):
            unanswered = (i for i in range(len(self.specs)) if i not in results)
            timeouts = {i: timed_out(self._last_errors.get(i)) for i in unanswered}
            self.gave_up = timeouts[min(timeouts)]
            results.update(timeouts)
        return [results[i] for i in range(len(results))]


def split(specs: Iterable[JobSpec[Any]]) -> Iterator[Submission]:
    if hasattr(specs, "__aiter__") and not hasattr(specs, "__iter__"):
        raise TypeError("jobs are asynchronous: collect them first, [job async for job in jobs]")
    part: list[JobSpec[Any]] = []
    size = 0
    failed: set[OrderKey] = set()
    progress = CallProgress()
    for spec in specs:
        length = len(checked_job(spec)._fields)
        if len(part) == BATCH_ITEMS_MAX or part and size + length > BATCH_BYTES_MAX:
            yield Submission(part, size, failed, progress)
            part, size = [], 0
        part.append(spec)
        size += length
    if part:
        yield Submission(part, size, failed, progress)


class Submitter:
    """Runs on the network thread. A tenant has a queue only while it has jobs to send."""

    def __init__(self, transport: Transport, budget: Budget, retry_for: float) -> None:
        self._transport, self._budget, self._retry_for = transport, budget, retry_for
        self._queues: dict[str, deque[Submission]] = {}
        self._last: dict[tuple[str, OrderKey], Submission] = {}  # the end of each key's line

    def add(self, tenant: str, submission: Submission) -> None:
        submission.until = monotonic() + self._retry_for
        self._budget.earn()
        if not submission.order:
            return self._enqueue(tenant, submission)
        submission.ended = asyncio.Event()
        lines = {(tenant, key) for key in submission.order.values()}
        earlier = {self._last[line] for line in lines if line in self._last}
        self._last.update(dict.fromkeys(lines, submission))
        spawn(self._take_turn(tenant, submission, earlier))

    async def _take_turn(
        self, tenant: str, submission: Submission, earlier: set[Submission]
    ) -> None:
        gave_up = None
        while earlier:
            await (other := earlier.pop()).wait_for_end()
            gave_up = gave_up or other.outlasted
        if gave_up and (now := monotonic()) >= submission.until:
            # Otherwise each call in the line would wait for the server as long again.
            submission.record_all(now, with_outcome(gave_up, unknown=False))
        else:
            submission.until = monotonic() + self._retry_for
            submission.begin_turn()
            self._enqueue(tenant, submission)
        await submission.wait_for_end()
        for key in submission.order.values():
            if self._last.get((tenant, key)) is submission:
                del self._last[tenant, key]

    def _enqueue(self, tenant: str, submission: Submission) -> None:
        if tenant not in self._queues:
            self._queues[tenant] = deque()
            spawn(self._drain(tenant))
        self._queues[tenant].append(submission)

    async def _drain(self, tenant: str) -> None:
        queue, failures = self._queues[tenant], 0
        while batch := _take(queue):
            try:
                jobs = [job for submission in batch for job in submission.outgoing()]
                results = await self._send(tenant, jobs)
                self._distribute(tenant, batch, results)
                if any(submission.pending for submission in batch):
                    await asyncio.sleep(rest([r for r in results if isinstance(r, FairleadError)]))
                failures = 0
            except FairleadError as error:
                failures += 1
                await asyncio.sleep(self._requeue(queue, batch, failures, detached(error)))
            except Exception as error:  # whatever went wrong, no caller may wait for ever
                for submission in batch:
                    submission.end(error)
        del self._queues[tenant]

    async def _send(self, tenant: str, jobs: list[Outgoing]) -> list[Result]:
        if len(jobs) == 1 and len(jobs[0][0]) > JOB_BYTES_MAX:
            return [bad_field("job", "is above 1 MiB: pass a reference to the data")]
        body = f'{{"jobs":[{",".join([text for text, _, _ in jobs])}]}}'
        began = [at for _, _, at in jobs]
        try:
            answer = await self._transport.post("JobService/SubmitBatch", body, tenant, began=began)
        except FairleadError as error:
            if error.code != "invalid_argument" or error.field == "Fairlead-Tenant":
                raise
            return [detached(error)] if len(jobs) == 1 else await self._bisect(tenant, jobs)
        results = answer.get("results", [])
        if len(results) != len(jobs):
            raise foreign(f"{len(results)} results for {len(jobs)} jobs")
        return [from_rejection(r["rejection"]) if "rejection" in r else r for r in results]

    async def _bisect(self, tenant: str, jobs: list[Outgoing]) -> list[Result]:
        """A job that the server cannot decode spoils its whole request, until it is sent alone."""
        results: list[Result] = []
        middle = len(jobs) // 2
        for half in (jobs[:middle], jobs[middle:]):
            failed = {
                k for (_, k, _), r in zip(jobs, results) if k and isinstance(r, FairleadError)
            }
            sent = [job for job in half if job[1] not in failed]
            try:
                answers = iter(await self._send(tenant, sent) if sent else [])
            except FairleadError as error:
                answers = iter([detached(error)] * len(sent))
            results += [
                _after_rejection() if key in failed else next(answers) for _, key, _ in half
            ]
        return results

    def _distribute(self, tenant: str, batch: list[Submission], results: list[Result]) -> None:
        now, each = monotonic(), iter(results)
        for submission in batch:
            own = list(islice(each, submission.next_size))
            if not all(isinstance(result, FairleadError) for result in own):
                submission.progress.accepted_at = now
                submission.failures = 0
            submission.renew(self._retry_for)

            wait = submission.record(now, iter(own))
            if wait is not None:  # they wait outside the queue, so that other jobs pass
                submission.failures += 1
                delay = min(backoff(submission.failures, wait), submission.until - now)
                asyncio.get_running_loop().call_later(delay, self._enqueue, tenant, submission)
            elif submission.pending:
                self._enqueue(tenant, submission)

    def _requeue(
        self, queue: deque[Submission], batch: list[Submission], failures: int, error: FairleadError
    ) -> float:
        """Handle the failure of a whole request, and return how long to pause."""
        now = monotonic()
        for submission in (*batch, *queue):
            submission.renew(self._retry_for)

        delay = self._budget.delay(now, max(s.until for s in batch), failures, error)
        for submission in batch:
            if delay is None:
                submission.until = now
            submission.record_all(now, error)
        if error.transient:  # time has passed for those behind it, too
            for submission in queue:
                if submission.until <= now:
                    submission.record_all(now, with_outcome(error, unknown=False))
        queue.extendleft(reversed(batch))
        return delay or 0.0


def _take(queue: deque[Submission]) -> list[Submission]:
    batch: list[Submission] = []
    jobs = size = 0
    while queue:
        if queue[0].done.done():  # failed, or cancelled by its caller
            queue.popleft().end()
            continue
        jobs, size = jobs + queue[0].next_size, size + queue[0].size
        if batch and (jobs > BATCH_ITEMS_MAX or size > BATCH_BYTES_MAX):
            break
        batch.append(queue.popleft())
    return batch
