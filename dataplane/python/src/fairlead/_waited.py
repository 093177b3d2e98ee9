"""The result of a wait, and the jobs that it was for."""

from __future__ import annotations

import copy
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from concurrent.futures import Future
from dataclasses import dataclass, field
from typing import Any, TypeVar, overload

from . import _wire as wire
from ._channel import Call, Channel
from ._client import _answer, _answer_async
from ._errors import FairleadError, NotFound, PermissionDenied
from ._job import JobInfo, Operation, WaitInfo, decode_job
from ._wire import Message

R = TypeVar("R")

_SCOPES = (
    "the worker's API key needs the scope submit to submit children, and read to read their results"
)


def explained(doing: str, error: FairleadError) -> FairleadError:
    """Return a copy with its context. A worker's API key often has only the scope work."""
    advice = f"; {_SCOPES}" if isinstance(error, PermissionDenied) else ""
    error, text = copy.copy(error), f"cannot {doing}: {error}{advice}"
    error.args = (text,)
    return error


@dataclass(frozen=True)
class Waited:
    """The result of a wait that has ended. It counts the jobs by their state at that time."""

    succeeded: int
    failed: int
    """Every final state but succeeded counts as failed."""
    unfinished: int
    """Only a timeout leaves jobs unfinished."""
    woken: bool
    """`Job.run_now` ended the wait."""
    timed_out: bool
    _read: Callable[[], _Reader] | None = field(default=None, repr=False, compare=False)

    @classmethod
    def _of(
        cls,
        record: WaitInfo,
        tenant: str,
        connect: Callable[[], Channel] | None,
        supplied: Sequence[Message],
    ) -> Waited:
        counts = record.succeeded, record.failed, record.unfinished
        ends = record.result == "woken", record.result == "timed_out"
        return cls(*counts, *ends, lambda: _Reader(record, tenant, connect, supplied))

    @overload
    def jobs(self, operation: Operation[Any, R]) -> Iterator[JobInfo[R]]:
        ...

    @overload
    def jobs(self) -> Iterator[JobInfo[Any]]:
        ...

    def jobs(self, operation: Operation[Any, Any] | None = None) -> Iterator[JobInfo[Any]]:
        """Yield the jobs that were waited for, as they are now, with their payloads and results.

        The order is not that of their submission. With an operation, its jobs' results have its
        type. The worker's API key needs the scope `read`. Raises NotFound if some of the jobs are
        no longer kept.
        """
        reader = self._read() if self._read else None
        while reader and not reader.done:
            yield from _decode(_answer(reader.next_page(), None), operation)

    async def jobs_async(
        self, operation: Operation[Any, Any] | None = None
    ) -> AsyncIterator[JobInfo[Any]]:
        """Like `jobs`, for an async handler."""
        reader = self._read() if self._read else None
        while reader and not reader.done:
            for job in _decode(await _answer_async(reader.next_page(), None), operation):
                yield job


def _decode(
    page: Sequence[Message], operation: Operation[Any, Any] | None
) -> Iterator[JobInfo[Any]]:
    name = operation.name if operation else None
    return (decode_job(job, operation if job.get("operation") == name else None) for job in page)


class _Reader:
    """Fetches the jobs of a wait page by page, on the network thread."""

    def __init__(
        self,
        record: WaitInfo,
        tenant: str,
        connect: Callable[[], Channel] | None,
        supplied: Sequence[Message],
    ) -> None:
        self.done = False
        self._record, self._tenant = record, tenant
        self._connect, self._supplied = connect, supplied
        self._jobs, self._batches = list(record.job_ids), list(record.batch_ids)
        self._found = 0
        self._listing: Message = {}  # the next request for the current batch
        self._left = 0  # of its jobs

    def next_page(self) -> Future[Sequence[Message]]:
        if self._connect:
            return self._connect().run(self._tenant, self._fetch)

        page: Future[Sequence[Message]] = Future()
        page.set_result(self._supplied)
        self.done = True
        return page

    async def _fetch(self, call: Call) -> Sequence[Message]:
        try:
            page = await self._advance(call)
        except FairleadError as error:
            raise explained(f"read the jobs of {self._record.name!r}", error) from None
        self._found += len(page)
        return page

    async def _advance(self, call: Call) -> Sequence[Message]:
        if self._jobs:
            return [(await call("JobService/GetJob", {"jobId": self._jobs.pop(0)}))["job"]]
        if self._left > 0:
            return await self._list(call)

        if self._batches:
            answer = await call("BatchService/GetBatch", {"batchId": self._batches.pop(0)})
            batch = answer["batch"]
            self._listing = {"labels": {"fairlead.batch": batch["id"]}, "class": batch["class"]}
            self._left = int(batch.get("counts", {}).get("total", 0))
            return []

        record, self.done = self._record, True
        if self._found < (total := record.succeeded + record.failed + record.unfinished):
            raise NotFound(f"only {self._found} of {total} are still kept")
        return []

    async def _list(self, call: Call) -> Sequence[Message]:
        """Stop at the batch's last job, or the server would search all the tenant's older jobs."""
        size = min(self._left, wire.BATCH_ITEMS_MAX)
        page = await call("JobService/ListJobs", {**self._listing, "whole": True, "pageSize": size})
        jobs: list[Message] = page.get("jobs", [])
        self._listing["pageToken"] = token = page.get("nextPageToken")
        self._left = self._left - len(jobs) if token else 0
        return jobs
