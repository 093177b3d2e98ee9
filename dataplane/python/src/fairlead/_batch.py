"""Job batches. The coroutines run on the network thread, for both kinds of client."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Literal

from . import _wire as wire
from ._channel import Call
from ._job import JobClass, JobSpec, to_submission
from ._retry import TRY_TIMEOUT
from ._webhook import Callback, encode_callback
from ._wire import Duration, Message

_COUNTS = "total waiting running succeeded failed cancelled expired quarantined".split()


@dataclass(frozen=True)
class BatchInfo:
    """A job batch's state when the server answered."""

    id: str
    state: Literal["open", "closed", "succeeded", "failed", "cancelled"]
    counts: Mapping[str, int]
    """The total, and how many are waiting, running, succeeded, failed, cancelled and so on."""
    then_job_id: str
    on_success_job_id: str
    on_failure_job_id: str


async def create(
    call: Call,
    batch_id: str,
    job_class: JobClass,
    retention: Duration | None,
    callback: Callback | None,
) -> BatchInfo:
    request: Message = {"batchId": batch_id, "class": wire.encode_class("job_class", job_class)}
    if retention is not None:
        request["retention"] = wire.encode_positive("retention", retention)
    if callback:
        request["callback"] = encode_callback(callback)
    return _decode(await call("BatchService/CreateBatch", request))


async def close(call: Call, batch_id: str, *jobs: JobSpec[Any] | None) -> BatchInfo:
    names = ("then", "onSuccess", "onFailure")
    followers = {name: to_submission(job) for name, job in zip(names, jobs) if job is not None}
    return _decode(await call("BatchService/CloseBatch", {"batchId": batch_id, **followers}))


async def cancel(call: Call, batch_id: str) -> BatchInfo:
    return _decode(await call("BatchService/CancelBatch", {"batchId": batch_id}))


async def delete(call: Call, batch_id: str) -> None:
    await call("BatchService/DeleteBatch", {"batchId": batch_id})


async def get(call: Call, batch_id: str) -> BatchInfo:
    return _decode(await call("BatchService/GetBatch", {"batchId": batch_id}))


async def wait(call: Call, batch_id: str) -> BatchInfo:
    request = {"batchId": batch_id, "timeout": f"{TRY_TIMEOUT / 2:g}s"}
    while not (answer := await call("BatchService/WaitBatch", request)).get("done"):
        pass
    return _decode(answer)


def _decode(answer: Message) -> BatchInfo:
    batch = answer["batch"]
    return BatchInfo(
        id=batch["id"],
        state=wire.decode_enum("BATCH_STATE_", batch["state"]),
        counts={name: int(batch.get("counts", {}).get(name, 0)) for name in _COUNTS},
        then_job_id=batch.get("thenJobId", ""),
        on_success_job_id=batch.get("onSuccessJobId", ""),
        on_failure_job_id=batch.get("onFailureJobId", ""),
    )
