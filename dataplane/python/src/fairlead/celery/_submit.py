"""Submits a task's job, and decides where it goes if its tenant cannot take it."""

from __future__ import annotations

import secrets
from collections.abc import Sequence
from itertools import cycle
from typing import Any, NamedTuple

from kombu.exceptions import OperationalError

from .._clock import monotonic
from .._errors import FairleadError, from_rejection
from .._retry import worth_retrying
from ._log import warn
from ._settings import Settings
from ._tenants import OVERFLOW_TENANT
from ._unanswered import TO_BROKER, WAITS, park


# Outlasts a cell's failover, and is short enough for a web request.
RETRY_FOR = 5.0
# After the server did not answer, tasks go straight to the broker for this long.
OUTAGE_PAUSE = 5.0
# The timeouts of successive probes, as parts of RETRY_FOR. The last one lets a slow link recover.
PROBE_TIMEOUTS = (0.05, 0.05, 0.05, 0.05, 0.05, 0.4)
# No server accepts a larger job, and it may hang up on one without an answer.
JOB_BYTES_MAX = 3 << 19


class Rejected(OperationalError):
    """Fairlead did not accept a task. `__cause__` is the FairleadError, with its `reason`.

    It is the kind of error that Celery raises when the broker is unreachable.
    """

    task_ids: Sequence[str] = ()


class Tries:
    """What all tries to submit one message share."""

    def __init__(self) -> None:
        self.key = secrets.token_hex(16)
        self.began = monotonic()
        self.unanswered_as: str | None = None
        """The tenant that may have the job. No later rejection rules that out."""


class Outgoing(NamedTuple):
    job: str
    """A JobSpec as JSON. Its idempotency key makes it safe to repeat."""
    tenant: str
    name: str
    task_id: str
    continues: bool
    """A running task sends it, as a retry, a callback or a subtask."""
    retry: bool
    """Celery's option of that name: whether the sender waits for an outage to end."""
    queue: str
    tries: Tries
    producer: Any
    """The sender's, if it still has one. Senders that each waited for a second would deadlock."""

    def note(self, tenant: str, error: FairleadError) -> None:
        if error.outcome_unknown and len(self.job) <= JOB_BYTES_MAX:
            self.tries.unanswered_as = tenant


class Submitter:
    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._unreachable_at: float | None = None
        self._probe_timeouts = cycle(PROBE_TIMEOUTS)

    def submit_together(self, tasks: list[Outgoing], tenant: str) -> list[bool]:
        """Try once, and return which tasks were accepted. `submit` handles the others."""
        if not self._is_reachable(tasks[0]):
            return [False] * len(tasks)

        body = f'{{"jobs":[{",".join([task.job for task in tasks])}]}}'
        server, began = self._settings.application, [task.tries.began for task in tasks]
        try:
            answer = server.call("JobService/SubmitBatch", body, tenant, 0, began=began)
        except FairleadError as error:
            for task in tasks:
                task.note(tenant, error)
            return [False] * len(tasks)

        results = answer.get("results", ())
        if len(results) != len(tasks):
            results = [{"rejection": {"reason": "OUTCOME_UNKNOWN"}}] * len(tasks)
        for task, result in zip(tasks, results):
            if "rejection" in result:
                task.note(tenant, from_rejection(result["rejection"]))
        return ["jobId" in result for result in results]

    def submit(self, task: Outgoing) -> bool:
        """Return False if the broker must carry the task instead.

        A task that continues accepted work is not rejected at a limit, because that work could
        then never finish.
        """
        if not self._is_reachable(task):
            return self._park(task, "it does not answer")

        tenant, name, continues = task.tenant, task.name, task.continues
        error = self._call(task, task.tries.unanswered_as or tenant)
        overflows = error and (_lacks_tenant(error) or continues and _is_limit(error))
        if overflows and not task.tries.unanswered_as:
            if not self._call(task, OVERFLOW_TENANT):
                warn(name, f"runs as the tenant {OVERFLOW_TENANT}", f"{tenant!r}: {error}")
                return True
        if not error or self._park(task, error):
            return True

        # An operator who rejects a tenant's submissions means to stop its running work too.
        if _broker_may_carry(error) or continues and error.reason != "PAUSED":
            warn(name, TO_BROKER, error)
            return False

        rejected = Rejected(f"Fairlead rejected {name} of the tenant {tenant!r}: {error}")
        rejected.task_ids = [task.task_id]
        raise rejected from error

    def _park(self, task: Outgoing, cause: object) -> bool:
        """Leave a job that Fairlead may have to the workers. Return False for any other."""
        if tenant := task.tries.unanswered_as:
            warn(task.name, WAITS, cause)
            app, age = self._settings.app, monotonic() - task.tries.began
            park(app, task.producer, task.queue, tenant, task.job, task.continues, age)
        return bool(tenant)

    def _is_reachable(self, task: Outgoing) -> bool:
        """Probe with a read. A task that is sent to a hung server must wait for that server."""
        if not (since := self._unreachable_at):
            return True
        if monotonic() < since + OUTAGE_PAUSE:
            return False

        self._unreachable_at = monotonic()  # other threads do not probe in the meantime
        server, timeout = self._settings.application, RETRY_FOR * next(self._probe_timeouts)
        try:
            server.call("JobService/ListJobs", '{"pageSize":1}', task.tenant, 0, timeout)
        except FairleadError as error:
            if _is_outage(error):
                warn(task.name, TO_BROKER, error)
                return False

        self._unreachable_at = None
        return True

    def _call(self, task: Outgoing, tenant: str) -> FairleadError | None:
        until = monotonic() + RETRY_FOR
        error = self._try(task, tenant, 0)
        if error and worth_retrying(error, until - monotonic()):
            # A task that waited for its tenant's rate limit would hold a slot in the meantime.
            # Celery 5.7 turns retry off for callbacks, only to repeat them after a broker's error.
            waits = (task.retry or task.continues) if _is_outage(error) else not task.continues
            if waits:
                error = self._try(task, tenant, until - monotonic())

        self._unreachable_at = monotonic() if error and _is_outage(error) else None
        return error

    def _try(self, task: Outgoing, tenant: str, retry_for: float) -> FairleadError | None:
        body = f'{{"job":{task.job}}}'
        server, began = self._settings.application, [task.tries.began]
        try:
            server.call("JobService/Submit", body, tenant, retry_for, RETRY_FOR, began)
        except FairleadError as error:
            task.note(tenant, error)
            return error
        return None


def _is_limit(error: FairleadError) -> bool:
    shed = error.reason == "CELL_OVERLOADED" or error.reason.startswith("BACKLOG_")
    return shed or error.code == "resource_exhausted"


def _is_outage(error: FairleadError) -> bool:
    return error.code in ("unavailable", "deadline_exceeded") and not _is_limit(error)


def _lacks_tenant(error: FairleadError) -> bool:
    uncreated = error.code == "not_found" or error.reason.startswith("FIRST_USE_TENANTS")
    return uncreated or error.field == "Fairlead-Tenant"


def _broker_may_carry(error: FairleadError) -> bool:
    """The broker would have taken the task, and no limit of the tenant is at stake."""
    unfit = error.code == "invalid_argument" and error.field.startswith("job.")
    return unfit or _is_outage(error) or _lacks_tenant(error)
