"""The errors that callers see, one class for each code of the API."""

from __future__ import annotations

import copy
import re
from typing import Any


class FairleadError(Exception):
    """A call was refused, or it got no answer."""

    code: str = "unknown"
    reason: str = ""
    """A stable word such as BACKLOG_JOBS_MAX. Empty when Fairlead itself did not answer."""
    field: str = ""
    """The field of the request that is at fault."""
    limit: str = ""
    """The limit that was met. `scope`, `value` and `bound` describe it."""
    scope: str = ""
    value: int = 0
    bound: int = 0
    retry_after: float = 0.0
    """Seconds until another try makes sense, or 0."""
    existing_job_id: str = ""
    """The job that already has the idempotency key."""
    outcome_unknown: bool = False
    """The call may have been applied. Submitting again with the same key is safe."""

    @property
    def transient(self) -> bool:
        """Whether the same call may succeed soon."""
        if self.code in ("resource_exhausted", "aborted"):
            return self.retry_after > 0 and self.reason != "QUOTA"
        return self.code in ("unavailable", "deadline_exceeded")


class InvalidArgument(FairleadError, ValueError):
    """A value is outside its bounds. `field` names it."""

    code = "invalid_argument"


class Unauthenticated(FairleadError):
    """There is no live key, or the server's certificate is not trusted."""

    code = "unauthenticated"


class PermissionDenied(FairleadError):
    """The key does not allow the call."""

    code = "permission_denied"


class NotFound(FairleadError):
    """There is no such job or tenant for this key."""

    code = "not_found"


class AlreadyExists(FairleadError):
    """The idempotency key belongs to a different job, which `existing_job_id` names."""

    code = "already_exists"


class ResourceExhausted(FairleadError):
    """The tenant has met one of its own limits."""

    code = "resource_exhausted"


class FailedPrecondition(FairleadError):
    """The state of the job or tenant does not allow the call."""

    code = "failed_precondition"


class Aborted(FairleadError):
    """A concurrent change came first."""

    code = "aborted"


class Unavailable(FairleadError):
    """The server is overloaded or out of reach, or something else answered in its place."""

    code = "unavailable"


_BY_CODE = {kind.code: kind for kind in FairleadError.__subclasses__()}


class DeadlineExceeded(FairleadError, TimeoutError):
    """The call's `timeout` passed. See `outcome_unknown`.

    For a submission, `reason`, `limit` and `retry_after` are those of the job's last rejection.
    """

    code = "deadline_exceeded"


class WorkerStuck(Exception):
    """Handlers outlasted their timeouts, and only a restart of the process frees their slots."""


class BatchError(Exception):
    """Some jobs of a batch were not accepted. The others were."""

    def __init__(self, results: list[Any]) -> None:
        super().__init__(results)
        self.results = results
        """For each job in order, its handle or its FairleadError."""
        self.errors = {i: r for i, r in enumerate(results) if isinstance(r, FairleadError)}
        """The errors, by the job's index."""

    def __str__(self) -> str:
        index, first = next(iter(self.errors.items()))
        return f"{len(self.errors)} of {len(self.results)} jobs not accepted; job {index}: {first}"


def from_rejection(rejection: dict[str, Any]) -> FairleadError:
    def text(name: str) -> str:
        # The caller never saw the request in which its job travelled, so an index would mislead.
        return re.sub(r"^jobs\[\d+\]", "job", rejection.get(name, ""))

    error = _BY_CODE.get(text("code"), FairleadError)(text("message"))
    error.code, error.reason, error.field = text("code"), text("reason"), text("field")
    error.limit, error.scope = text("limit"), text("scope")
    error.value, error.bound = int(rejection.get("value", 0)), int(rejection.get("bound", 0))
    error.retry_after = float(rejection.get("retryAfter", "0s")[:-1])
    error.existing_job_id = text("existingJobId")
    error.outcome_unknown = error.reason == "OUTCOME_UNKNOWN"
    return error


def bad_field(field: str, problem: str) -> InvalidArgument:
    error = InvalidArgument(f"{field} {problem}")
    error.reason, error.field = "BAD_FIELD", field
    return error


def checked_id(field: str, value: str) -> str:
    # An empty tenant would silently act for the default one, and an id that the server cannot
    # decode would spoil a request that other callers share.
    if not isinstance(value, str) or not re.fullmatch(r"[^\ud800-\udfff]{1,1024}", value):
        raise bad_field(field, f"is {value!r:.60}: give a string of 1 to 128 bytes")
    return value


def timed_out(last: FairleadError | None = None) -> FairleadError:
    why = f"; the last try failed: {last}" if last else ""
    error = DeadlineExceeded(f"the call timed out{why}")
    error.outcome_unknown = True
    if last:
        error.reason, error.retry_after = last.reason, last.retry_after
        error.limit, error.scope = last.limit, last.scope
        error.value, error.bound = last.value, last.bound
    return error


def check_range(field: str, value: float, low: float, high: float) -> None:
    if isinstance(value, str):  # as from os.environ
        raise bad_field(field, f"is the string {value!r}: give a number from {low} to {high}")
    if not low <= value <= high:
        raise bad_field(field, f"is {value}: give {low} to {high}")


def detached(error: FairleadError) -> FairleadError:
    """Drop the tracebacks of an error that is kept. They form cycles that hold the request."""
    link: BaseException | None = error
    while link:
        link.__traceback__ = None
        link = link.__context__
    return error


def with_outcome(error: FairleadError, *, unknown: bool) -> FairleadError:
    """Return a copy, since the callers who share a request each raise their own error."""
    error = copy.copy(error)
    error.outcome_unknown = unknown
    return error
