"""Counts, lists and purges the tasks that wait in Fairlead, which the broker cannot see."""

from __future__ import annotations

import time
import uuid
from collections.abc import Iterator
from itertools import islice
from typing import Any

from celery.worker.request import Request
from kombu.serialization import prepare_accept_content

from .. import _wire as wire
from .._clock import monotonic
from .._errors import DeadlineExceeded, NotFound, PermissionDenied, Unavailable
from .._wire import Message
from . import _envelope as envelope
from ._names import RATE_LIMITED
from ._settings import Settings, settings_of

READY, DELAYED = "JOB_STATE_READY", "JOB_STATE_DELAYED"
COUNT_READY = "CrossTenantService/CountReadyJobs"
# The server gives a search 25 seconds by default.
SEARCH_TIMEOUT = 30.0
RETRY_FOR = 5.0
# How long a purge may go without cancelling a job.
PURGE_STALL_MAX = 60.0
PURGE_POLL = 0.1
SCHEDULED_MAX = 10_000
# The priority that Celery's timer gives to a task with an eta.
TIMER_PRIORITY = 6
# Stands for the worker of a scheduled task, since none holds it.
NODE = "fairlead"


def queue_length(
    app: Any, queue: str | None = None, *, tenant: object = None, rate_limited: bool = True
) -> int:
    """Count the tasks that wait for a slot or a rate limit, in Fairlead and on the broker.

    Args:
        queue: The default queue by default.
        tenant: Count only this tenant's tasks in Fairlead. The API key then needs the scope `read`
            instead of `operate`.
        rate_limited: Whether to include the tasks that their `rate_limit` has postponed. Without
            them, no jobs are scanned, and the API key needs the scope `read` instead of `operate`.
    """
    settings, queue = settings_of(app), queue or app.conf.task_default_queue
    in_fairlead = _count_ready(settings, queue, tenant)
    if rate_limited:
        labels = {**settings.names.of_queue(queue), **RATE_LIMITED}
        in_fairlead += _count_postponed(settings, labels, tenant)
    if tenant is not None:
        return in_fairlead

    with app.connection_for_read() as connection:
        try:
            on_broker = connection.default_channel.queue_declare(queue, passive=True).message_count
        except connection.channel_errors:  # an empty queue does not exist on Redis
            on_broker = 0
    return in_fairlead + int(on_broker)


def _count_ready(settings: Settings, queue: str, tenant: object) -> int:
    if tenant is None and not settings.inactive:
        request = {"operationPrefixes": [settings.names.prefix(queue)]}
        return int(_call(settings, COUNT_READY, request)["counts"][0].get("jobs", 0))

    return _count(settings, {"states": [READY], "labels": settings.names.of_queue(queue)}, tenant)


def _count_postponed(settings: Settings, labels: dict[str, str], tenant: object) -> int:
    try:
        return _count(settings, {"states": [DELAYED], "labels": labels}, tenant)
    except PermissionDenied as error:
        if tenant is None:
            error.args = (f"{error} (with rate_limited=False, the scope read is enough)",)
        raise


def _count(settings: Settings, selection: Message, tenant: object) -> int:
    if settings.inactive:
        return 0

    request = {"filter": selection}
    if tenant is None:
        return int(_call(settings, "CrossTenantService/CountMatches", request).get("jobs", 0))
    try:
        pages = _pages(settings, "JobService/CountJobs", request, str(tenant))
        return sum(int(page.get("jobs", 0)) for page in pages)
    except NotFound:  # its first task creates the tenant
        return 0


def purge(app: Any, queue: str | None = None) -> int:
    """Cancel a queue's ready and delayed tasks in Fairlead, and return their number.

    The API key needs the scope `operate`. `app.control.purge()` and `celery purge` call it.
    """
    settings, queue = settings_of(app), queue or app.conf.task_default_queue
    if settings.inactive:
        return 0

    waiting = {"states": [READY, DELAYED], "labels": settings.names.of_queue(queue)}
    named: Message = {"id": f"celery-purge-{uuid.uuid4().hex}"}
    request = {**named, "spec": {"action": "BULK_ACTION_CANCEL", "filter": waiting}}
    bulk = _call(settings, "CrossTenantService/StartClusterBulk", request)["bulk"]["bulk"]

    until = monotonic() + PURGE_STALL_MAX
    while bulk["state"] not in ("BULK_STATE_DONE", "BULK_STATE_STOPPED"):
        if monotonic() > until:
            raise DeadlineExceeded("the purge is stalled: see `fairlead bulk list --all-tenants`")
        time.sleep(PURGE_POLL)
        earlier = bulk
        bulk = _call(settings, "CrossTenantService/GetClusterBulk", named)["bulk"]["bulk"]
        if bulk != earlier:
            until = monotonic() + PURGE_STALL_MAX
    return int(bulk.get("changed", 0))


def scheduled(app: Any) -> Iterator[dict[str, Any]]:
    """List the tasks that wait for their eta in Fairlead, in the form of `inspect scheduled`.

    The API key needs the scope `operate`.
    """
    settings = settings_of(app)
    if settings.inactive:
        return

    accept = prepare_accept_content(app.conf.accept_content)
    for tenant in _tenants_with_delayed_jobs(settings):
        request = {"states": [DELAYED], "whole": True, "pageSize": wire.BATCH_ITEMS_MAX}
        for page in _pages(settings, "JobService/ListJobs", request, tenant):
            for job in filter(lambda job: _has_eta(settings, job), page.get("jobs", ())):
                message = envelope.Message(wire.decode_payload(job.get("payload")), accept)
                if message.headers.get("eta"):  # it may only wait for its rate limit
                    yield _entry(Request(message, app=app, task=app.Task, hostname=NODE))


def first_scheduled(app: Any) -> list[dict[str, Any]]:
    entries = list(islice(scheduled(app), SCHEDULED_MAX + 1))
    if len(entries) > SCHEDULED_MAX:
        raise OverflowError(
            f"over {SCHEDULED_MAX} tasks are scheduled: iterate fairlead.celery.scheduled(app)"
        )
    return entries


def _entry(request: Any) -> dict[str, Any]:
    return {"eta": request.eta.isoformat(), "priority": TIMER_PRIORITY, "request": request.info()}


def _has_eta(settings: Settings, job: Message) -> bool:
    return "notBefore" in job and settings.names.queue_label in job.get("labels", ())


def _tenants_with_delayed_jobs(settings: Settings) -> Iterator[str]:
    seen = set()
    request = {"filter": {"states": [DELAYED]}, "pageSize": wire.BATCH_ITEMS_MAX}
    for page in _pages(settings, "CrossTenantService/SearchJobs", request):
        for found in page.get("jobs", ()):
            if found["tenant"] not in seen and _has_eta(settings, found["job"]):
                seen.add(found["tenant"])
                yield found["tenant"]


def _pages(
    settings: Settings, method: str, request: Message, tenant: str = ""
) -> Iterator[Message]:
    token: str | None = ""
    while token is not None:
        yield (page := _call(settings, method, {**request, "pageToken": token}, tenant))
        token = page.get("nextPageToken")


def _call(settings: Settings, method: str, request: Message, tenant: str = "") -> Message:
    try:
        body = wire.dumps(request)
        answer = settings.operator.call(method, body, tenant, RETRY_FOR, SEARCH_TIMEOUT)
    except PermissionDenied as error:
        scope = "read" if tenant or method == COUNT_READY else "operate"
        remedy = f"tasks wait in Fairlead, so this needs an API key with the scope {scope}"
        error.args = (f"{remedy}: {error}",)
        raise

    # A partial count would make an autoscaler remove workers.
    for gap in answer.get("gaps", ()):
        raise Unavailable(f"cell {gap.get('cell')} is left out, so try again: {gap.get('problem')}")
    return answer
