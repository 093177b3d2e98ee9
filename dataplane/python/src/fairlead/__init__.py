"""Submit and run background jobs on Fairlead.

An `Operation` names a kind of job and its types. A `Client` or `AsyncClient` submits jobs, and a
`Worker` runs them. `fairlead.testing` tests handlers, `fairlead.outbox` writes jobs in your
transactions, and `fairlead.django` and `fairlead.celery` integrate with Django and Celery.
"""

import importlib
from typing import TYPE_CHECKING

from ._batch import BatchInfo
from ._client import AsyncClient, AsyncJob, Client, Job
from ._errors import (
    Aborted,
    AlreadyExists,
    BatchError,
    DeadlineExceeded,
    FailedPrecondition,
    FairleadError,
    InvalidArgument,
    NotFound,
    PermissionDenied,
    ResourceExhausted,
    Unauthenticated,
    Unavailable,
    WorkerStuck,
)
from ._job import (
    AttemptInfo,
    JobClass,
    JobFailed,
    JobInfo,
    JobSpec,
    JobState,
    Operation,
    Progress,
    WaitInfo,
)
from ._schedule import Schedule, ScheduleInfo
from ._task import Fatal, RetryAfter, Snooze, Stopped, StopReason, Task, Yield
from ._waited import Waited
from ._waiting import Waiting
from ._webhook import InvalidWebhook, Webhook, verify_webhook
from ._worker import Worker

__version__ = "0.19.0"

__all__ = [
    "Aborted",
    "AlreadyExists",
    "AsyncClient",
    "AsyncJob",
    "AttemptInfo",
    "BatchError",
    "BatchInfo",
    "Client",
    "DeadlineExceeded",
    "FailedPrecondition",
    "FairleadError",
    "Fatal",
    "InvalidArgument",
    "InvalidWebhook",
    "Job",
    "JobClass",
    "JobFailed",
    "JobInfo",
    "JobSpec",
    "JobState",
    "NotFound",
    "Operation",
    "PermissionDenied",
    "Progress",
    "ResourceExhausted",
    "RetryAfter",
    "Schedule",
    "ScheduleInfo",
    "Snooze",
    "StopReason",
    "Stopped",
    "Task",
    "Unauthenticated",
    "Unavailable",
    "WaitInfo",
    "Waited",
    "Waiting",
    "Webhook",
    "Worker",
    "WorkerStuck",
    "Yield",
    "verify_webhook",
]

if TYPE_CHECKING:
    from . import celery as celery  # noqa: F401
else:

    def __getattr__(name: str) -> object:
        """Import the adapter on first use, because it needs Celery."""
        if name != "celery":
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        return importlib.import_module(f"{__name__}.celery")
