"""Decides whether a handler's wait is over or ends its run.

The server stores a record of each wait and sends the records with every lease, so nothing is
replayed: the handler runs again from the top, and a call whose wait has ended returns its record.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, NoReturn

from . import _wire as wire
from ._channel import Channel
from ._client import _BaseJob
from ._errors import bad_field, checked_id
from ._job import JobSpec, WaitInfo, decode_wait
from ._waited import Waited
from ._wire import Duration, Message

TARGETS_MAX = 1000
TIMEOUT_MAX = 365 * 24 * 3600

# What a wait is for, as an error message names it.
WAKE_UP, JOBS, CHILDREN = "a wake-up", "given jobs", "children"

_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._:-]{0,63}")


class Waiting(BaseException):
    """Ends the run of a handler that waits. Like Yield, it passes through `except Exception`."""

    def __init__(self, name: str, fields: str) -> None:
        super().__init__(name, fields)
        self.name, self._fields = name, fields

    def __str__(self) -> str:
        return f"the job waits for {self.name!r}"


class Waits:
    """What one run of a handler knows about its waits."""

    def __init__(self, lease: Message, connect: Callable[[], Channel] | None) -> None:
        """Without `connect`, the run is a test's and has no server."""
        self.job_id: str = lease["jobId"]
        self.tenant: str = lease["tenant"]
        self.job_class: str = lease.get("class", "CLASS_INTERACTIVE")
        self.connect = connect
        self.supplied: Mapping[str, Sequence[Message]] = {}
        """The jobs of the waits that a test has finished."""
        self.children: list[JobSpec[Any]] = []
        """The children that a test's handler would have submitted."""
        self.ending: Waiting | None = None
        """The first that was raised. It stands even if the handler catches it and returns."""
        self.unawaited: list[str] = []
        """The calls of `wait_for_async` that have not ended."""
        self._records = {record["name"]: record for record in lease.get("waits", ())}
        self._kinds: dict[str, str] = {}

    def batch_of(self, name: str) -> str:
        """Return the id of the batch that the server keeps for the children of a wait."""
        return f"wait:{self.job_id}:{name}"

    def wait(
        self,
        name: str,
        jobs: Iterable[str | _BaseJob] | None,
        batches: Iterable[str] | None,
        timeout: Duration | None,
    ) -> Waited:
        job_ids, batch_ids = _ids("jobs", jobs), _ids("batches", batches)
        if_empty = WAKE_UP if jobs is None and batches is None else JOBS
        record = self.find(name, self._kind_of(name, job_ids, batch_ids, if_empty))
        if record and record.result != "pending":
            return self.result(record)

        if record:
            job_ids, batch_ids = record.job_ids, record.batch_ids
        elif if_empty == JOBS and not job_ids and not batch_ids:
            return Waited(0, 0, 0, woken=False, timed_out=False)
        self.end_run(name, encode_wait(name, job_ids, batch_ids, timeout))

    def find(self, name: str, kind: str) -> WaitInfo | None:
        """Return the record that answers a call, or None if the call begins a new wait."""
        if not isinstance(name, str) or not _NAME.fullmatch(name):
            remedy = "use 1 to 64 letters, digits and . _ : -, starting with a letter or digit"
            raise bad_field("wait.name", f"is {name!r:.80}: {remedy}")

        record = decode_wait(self._records[name]) if name in self._records else None
        repeated, earlier = name in self._kinds, self._kinds.setdefault(name, kind)
        if record and name not in self.supplied:
            earlier = self._kind_of(name, record.job_ids, record.batch_ids, WAKE_UP)
        if earlier != kind:
            problem = f"{name!r} is used to wait both for {earlier} and for {kind}"
            raise bad_field("wait.name", f"{problem}: give each wait its own name")

        # A repeated call means that the wake-up was not the one that the handler needs.
        return None if repeated and kind == WAKE_UP else record

    def _kind_of(
        self, name: str, jobs: Sequence[str], batches: Sequence[str], if_empty: str
    ) -> str:
        if self.batch_of(name) in batches:
            return CHILDREN
        return JOBS if jobs or batches else if_empty

    def result(self, record: WaitInfo) -> Waited:
        return Waited._of(record, self.tenant, self.connect, self.supplied.get(record.name, ()))

    def end_run(self, name: str, fields: str) -> NoReturn:
        """Raise Waiting. `fields` are those of the attempt's outcome."""
        self.ending = self.ending or Waiting(name, fields)
        raise Waiting(name, fields) from None


def _ids(field: str, given: Iterable[str | _BaseJob] | None) -> Sequence[str]:
    if isinstance(given, (str, _BaseJob)):
        raise bad_field(field, "is a single value: give a list")
    items = () if given is None else given
    return [checked_id(field, item.id if isinstance(item, _BaseJob) else item) for item in items]


def encode_wait(
    name: str, jobs: Sequence[str], batches: Sequence[str], timeout: Duration | None
) -> str:
    """Return the fields of the outcome.

    Only a wait that will be sent is checked: a timeout that was computed from a fixed time is
    negative in the run after it has passed.
    """
    if (count := len(jobs) + len(batches)) > TARGETS_MAX:
        raise bad_field("wait", f"names {count} jobs and batches: put the jobs into a batch")

    wait: Message = {"name": name, "jobIds": jobs, "batchIds": batches}
    if timeout is not None:
        seconds = wire.seconds("wait.timeout", timeout)
        if not 0 < seconds <= TIMEOUT_MAX:
            remedy = "give a positive duration of at most 365 days, or None for no limit"
            raise bad_field("wait.timeout", f"is {timeout}: {remedy}")
        wait["timeout"] = wire.encode_duration("wait.timeout", max(seconds, 1e-6))
    return f'"wait":{wire.dumps(wait)}'
