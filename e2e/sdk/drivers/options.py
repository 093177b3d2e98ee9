"""Sends every option that the Python SDK declares: options.py ADDR TOKEN JOB WEBHOOK LANGUAGE."""

from __future__ import annotations

import asyncio
import inspect
import sys
from collections.abc import Callable
from datetime import datetime, timedelta, timezone
from typing import Any

import fairlead

Samples = list[dict[str, Any]]

ADDR, TOKEN, JOB_ID, URL, LANGUAGE = sys.argv[1:]
HOUR = timedelta(hours=1)
LATER = datetime.now(timezone.utc) + HOUR
SECRET = "a-raw-secret-0123456789"
WEBHOOK = fairlead.Webhook(URL, SECRET, SECRET + "0", "Bearer abc")

BATCHES: Samples = [dict(callback=WEBHOOK), dict(job_class="batch", retention=HOUR, timeout=HOUR)]
JOBS: Samples = [
    dict(key="k", job_class="batch", rank="test", priority=1, preemptible=True),
    dict(not_before=LATER, deadline=2 * HOUR, timeout=HOUR, retention=HOUR),
    dict(attempts_max=3, backoff=(1, 2), deadline=LATER),
    dict(at_most_once=True, labels={"a": "b"}, concurrency={"db": 1}, keep_log=True),
    dict(cost=5, resources={"tokens": 8}, budgets={"crm": 1}, content_type="image/png"),
    dict(batch="batch-0", callback=WEBHOOK),
    dict(after=[JOB_ID], after_batches=["closed"], run_on_failure=True, job_class="batch"),
    dict(sequence="s", traceparent=f"00-{'1' * 32}-{'1' * 16}-01"),
    dict(unique_key="u", unique_policy="replace", delay=HOUR, delay_max=2 * HOUR),
]
SCHEDULES: Samples = [
    dict(cron="@daily", time_zone="Europe/Berlin", start=LATER, end=LATER + 48 * HOUR),
    dict(every=HOUR, overlap="queue", catch_up="all", catch_up_window=HOUR, spread=1),
    dict(every_days=2, local_time="09:00"),
    dict(every_weeks=2, weekdays=["mon"], local_time="09:00"),
    dict(at=LATER),
]


def covering(function: Callable[..., object], samples: Samples) -> Samples:
    """Return the samples, which together must use every keyword of the function."""
    parameters = inspect.signature(function).parameters.values()
    declared = {p.name for p in parameters if p.kind is p.KEYWORD_ONLY}
    used = {name for sample in samples for name in sample}
    assert declared == used, declared ^ used
    return samples


async def call(method: Callable[..., Any], *args: object, **options: object) -> None:
    if LANGUAGE == "asyncio":
        await method(*args, **options)
    else:
        await asyncio.to_thread(method, *args, **options)


async def main() -> None:
    kind: Any = fairlead.AsyncClient if LANGUAGE == "asyncio" else fairlead.Client
    client = kind(addr=ADDR, token=TOKEN)
    unserved = fairlead.Operation[Any, Any]("unserved")

    for i, options in enumerate(covering(client.create_batch, BATCHES)):
        await call(client.create_batch, f"batch-{i}", **options)
    for options in covering(unserved, JOBS):
        await call(client.submit, unserved(b"1", **options))
    for i, options in enumerate(covering(fairlead.Schedule, SCHEDULES)):
        await call(client.set_schedule, fairlead.Schedule(f"schedule-{i}", unserved(1), **options))


asyncio.run(main())
