"""Submits for each tenant in every way: tenants.py python|django TENANT... See tenants_test.go."""

from __future__ import annotations

import asyncio
import json
import os
import sys
from collections.abc import Sequence
from types import SimpleNamespace
from typing import Any
from unittest import mock

from fairlead import AsyncClient, Client, JobSpec, Operation, Schedule, outbox


def job(way: str) -> JobSpec[Any]:
    return Operation[None, Any](way)(None)


def execute(_: str, row: Sequence[object]) -> None:
    print(json.dumps(row[1:3]))


def blocking(tenant: str) -> None:
    with Client() as shared:
        client = shared.for_tenant(tenant)
        client.submit(job("one"))
        client.submit_batch([job("many")])
        client.create_batch("import")
        client.close_batch("import", then=job("follow-up"))
        client.set_schedule(Schedule("yearly", job("schedule"), cron="@yearly"))

    with Client(tenant=tenant) as client:
        client.submit(job("option"))
    with mock.patch.dict(os.environ, FAIRLEAD_TENANT=tenant), Client() as client:
        client.submit(job("variable"))

    outbox.insert(SimpleNamespace(execute=execute), job("outbox"), tenant=tenant)


async def asynchronous(tenant: str) -> None:
    async with AsyncClient() as shared:
        await shared.for_tenant(tenant).submit(job("async-one"))
        await shared.for_tenant(tenant).submit_batch([job("async-many")])

    connection = SimpleNamespace(execute=mock.AsyncMock(side_effect=execute))
    await outbox.insert_async(connection, job("async-outbox"), tenant=tenant)


def in_django(tenants: list[str]) -> None:
    from django.conf import settings
    from django.db import connection

    from fairlead.django import enqueue, submit_on_commit

    database = {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}
    settings.configure(DATABASES={"default": database})
    for tenant in tenants:
        submit_on_commit(job("on-commit"), tenant=tenant, timeout=90)
        with connection.execute_wrapper(lambda _, sql, row, *rest: execute(sql, row)):
            enqueue(job("outbox"), tenant=tenant)


if sys.argv[1] == "django":
    in_django(sys.argv[2:])
else:
    for each in sys.argv[2:]:
        blocking(each)
        asyncio.run(asynchronous(each))
