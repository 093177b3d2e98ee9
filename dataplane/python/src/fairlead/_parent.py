"""Finds the job whose handler submits another.

The server keeps the submission's idempotency key for as long as that job can be retried.
"""

from __future__ import annotations

import os
import re
from collections.abc import Callable
from contextvars import ContextVar
from typing import TypeVar

T = TypeVar("T")

_JOB_ID = re.compile(r"job_[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")

running_job: ContextVar[str] = ContextVar("fairlead_running_job", default="")


def parent_id(known: str = "") -> str:
    """Return the id, or nothing if the server would reject it.

    A thread that a handler starts has no context, so `known` is the job that made the submission.
    `fairlead worker --exec` sets the variable.
    """
    found = running_job.get() or known or os.getenv("FAIRLEAD_JOB_ID", "")
    return found if found and _JOB_ID.fullmatch(found) else ""


def run_as(job_id: str, work: Callable[[], T]) -> T:
    token = running_job.set(job_id)
    try:
        return work()
    finally:
        running_job.reset(token)
