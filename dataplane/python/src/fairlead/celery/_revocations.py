"""Cancels the jobs of revoked tasks, because workers forget revocations when they restart.

A revocation names no tenant. Its sender cancels the delayed jobs that its API key can find, and
workers with the scope `operate` cancel the rest.
"""

from __future__ import annotations

import functools
from collections.abc import AsyncIterator, Callable
from contextlib import suppress
from typing import Any

from celery.worker.control import Panel
from kombu.utils.functional import maybe_list

from .._errors import FairleadError, NotFound, PermissionDenied, Unavailable
from .._transport import Transport
from .._wire import BATCH_ITEMS_MAX, Message, dumps
from ._log import log
from ._names import ID_LABEL, fits_label
from ._queues import DELAYED, READY, RETRY_FOR, SEARCH_TIMEOUT
from ._settings import Settings
from ._tenants import ambient_tenant

COMMANDS = ("revoke", "terminate")
# Each task takes a search. For more, the sender relies on the workers.
SEARCHES_MAX = 20
# Listing this many jobs costs about as much as one search.
LISTED_PER_SEARCH = 25
SEARCH, CANCEL = "CrossTenantService/SearchJobs", "JobService/CancelJobs"
COUNT = "CrossTenantService/CountMatches"


def _task_ids(given: object) -> set[str]:
    return set(filter(fits_label, map(str, maybe_list(given) or ())))


def _waiting(task_id: str, *states: str) -> Message:
    return {"states": states, "labels": {ID_LABEL: task_id}}


def cancel_delayed(settings: Settings, given: object) -> None:
    """It runs in the sender. Workers announce a ready task's revocation sooner than it could."""
    task_ids = _task_ids(given)
    if settings.inactive or len(task_ids) > SEARCHES_MAX:
        return

    try:
        for task_id in task_ids:
            with suppress(PermissionDenied):
                _cancel_anywhere(settings, _waiting(task_id, DELAYED))
    except FairleadError as error:
        log.warning("Only the running workers know that %s is revoked: %s", given, error)


def _cancel_anywhere(settings: Settings, selection: Message) -> None:
    with suppress(NotFound):  # the tenant has never sent a task
        if _cancel(settings, selection, ambient_tenant("revoke") or settings.default_tenant):
            return

    page = settings.operator.call(SEARCH, dumps({"filter": selection}), "", 0, RETRY_FOR)
    for found in page.get("jobs", ()):
        if settings.names.queue_label in found["job"]["labels"]:
            _cancel(settings, {**selection, "jobIds": [found["job"]["id"]]}, found["tenant"])


def _cancel(settings: Settings, selection: Message, tenant: str) -> int:
    cancelled = 0
    token: str | None = ""
    while token is not None:
        body = dumps({"filter": selection, "pageToken": token})
        page = settings.application.call(CANCEL, body, tenant, 0, RETRY_FOR)
        cancelled += int(page.get("cancelled", 0))
        token = page.get("nextPageToken")
    return cancelled


def listen(on_revoked: Callable[[set[str]], object]) -> Callable[[], None]:
    """Observe the worker's remote control, and return a function that stops doing so."""
    originals = {name: Panel.data[name] for name in COMMANDS}

    def handle(original: Any, state: Any, **arguments: Any) -> Any:
        on_revoked(_task_ids(arguments.get("task_id")))
        return original(state, **arguments)

    for name, original in originals.items():
        Panel.data[name] = functools.partial(handle, original)
    return functools.partial(Panel.data.update, originals)


async def cancel_waiting(
    settings: Settings, transport: Transport, task_ids: set[str]
) -> AsyncIterator[Message]:
    """It runs in a worker, and yields the search results of the jobs that it has cancelled."""
    for selection in await _selections(transport, task_ids):
        async for found in _search(transport, selection):
            labels = found["job"].get("labels", {})
            if settings.names.queue_label not in labels or labels.get(ID_LABEL) not in task_ids:
                continue

            # The states spare a job that has started since the search.
            waiting = _waiting(labels[ID_LABEL], READY, DELAYED)
            body = dumps({"filter": {**waiting, "jobIds": [found["job"]["id"]]}})
            if int((await transport.post(CANCEL, body, found["tenant"])).get("cancelled", 0)):
                found["job"]["state"] = "JOB_STATE_CANCELLED"
                yield found


async def _selections(transport: Transport, task_ids: set[str]) -> list[Message]:
    """Search for each task, unless the tasks are so much of the backlog that listing is cheaper."""
    if len(task_ids) > SEARCHES_MAX:
        waiting: Message = {"states": [READY, DELAYED]}
        backlog = await transport.post(COUNT, dumps({"filter": waiting}), "", SEARCH_TIMEOUT)
        if int(backlog.get("jobs", 0)) <= LISTED_PER_SEARCH * len(task_ids):
            return [waiting]
    return [_waiting(task_id, READY, DELAYED) for task_id in task_ids]


async def _search(transport: Transport, selection: Message) -> AsyncIterator[Message]:
    complete = True
    token: str | None = ""
    while token is not None:
        body = dumps({"filter": selection, "pageSize": BATCH_ITEMS_MAX, "pageToken": token})
        page = await transport.post(SEARCH, body, "", SEARCH_TIMEOUT)
        for found in page.get("jobs", ()):
            yield found
        token = page.get("nextPageToken")
        complete = complete and not page.get("gaps")

    if not complete:
        raise Unavailable("a cell did not answer the search")
