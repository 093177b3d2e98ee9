"""The waits that a test sees and supplies. `fairlead.testing` exports the classes."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Literal, Union

from . import _typed as typed
from . import _wire as wire
from ._errors import bad_field
from ._job import JobSpec, to_message
from ._waiting import Waits
from ._wire import Message


@dataclass(frozen=True)
class Wait:
    """What a handler waits for. Without jobs and batches, it waits for a wake-up."""

    name: str
    job_ids: Sequence[str]
    batch_ids: Sequence[str]
    timeout: float | None


@dataclass(frozen=True)
class Child:
    """A job that a handler waits for. It has succeeded, unless `error` or `unfinished` is set."""

    job: JobSpec[Any]
    result: Any = None
    error: str = ""
    unfinished: bool = False
    """The wait timed out before this job had finished."""

    @property
    def operation(self) -> str:
        return self.job._operation.name

    @property
    def payload(self) -> Any:
        """The payload as the child's handler would get it."""
        data = wire.decode_payload(to_message(self.job)["payload"])
        kind = self.job._operation._payload
        return data if kind is None else typed.load(kind, data, "payload")


EndedWaits = Mapping[str, Union[Literal["woken", "timed_out"], Iterable[Child]]]


def decode_wait(wait: Message) -> Wait:
    timeout = float(wait["timeout"][:-1]) if "timeout" in wait else None
    return Wait(wait["name"], wait["jobIds"], wait["batchIds"], timeout)


def supply(lease: Message, ended: EndedWaits) -> Waits:
    """Return the waits of a run without a server."""
    records: list[Message] = []
    supplied: dict[str, list[Message]] = {}
    for name, end in ended.items():
        if isinstance(end, str):
            if end not in ("woken", "timed_out"):
                raise bad_field("waits", f"has {end!r:.60}: give 'woken', 'timed_out' or children")
            supplied[name] = []
            records.append({"name": name, "result": "WAIT_RESULT_" + end.upper()})
        else:
            supplied[name] = [_encode(f"job_test_{name}_{i}", c) for i, c in enumerate(end)]
            records.append(_record(name, supplied[name]))

    waits = Waits({**lease, "waits": records}, None)
    waits.supplied = supplied
    return waits


def _record(name: str, jobs: list[Message]) -> Message:
    states = [job["state"] for job in jobs]
    unfinished = states.count("JOB_STATE_READY")
    return {
        "name": name,
        "result": "WAIT_RESULT_TIMED_OUT" if unfinished else "WAIT_RESULT_FINISHED",
        "succeeded": states.count("JOB_STATE_SUCCEEDED"),
        "failed": states.count("JOB_STATE_FAILED"),
        "unfinished": unfinished,
    }


def _encode(job_id: str, child: Child) -> Message:
    state = "READY" if child.unfinished else "FAILED" if child.error else "SUCCEEDED"
    job = {"class": "CLASS_INTERACTIVE", **to_message(child.job), "id": job_id}
    job.update(state=f"JOB_STATE_{state}", error=child.error)
    if child.result is not None:
        result = typed.dump(child.job._operation._result, child.result, "result")
        job["result"] = json.loads(wire.encode_payload("result", result))
    return job
