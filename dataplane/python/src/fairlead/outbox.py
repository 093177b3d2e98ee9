"""Write a job to the outbox table in your own PostgreSQL transaction.

`fairlead outbox schema` prints the table, and `fairlead outbox` submits its committed rows.
"""

from __future__ import annotations

import json
import re
import uuid
from typing import Any

from . import _tracing as tracing
from ._errors import bad_field, checked_id
from ._job import JobSpec, to_submission

__all__ = ["insert", "insert_async"]

TABLE = "fairlead_outbox"


def insert(connection: Any, job: JobSpec[Any], *, tenant: str, table: str = TABLE) -> str:
    """Insert the job's row and return its ID, which becomes the job's idempotency key.

    It takes a psycopg connection or cursor, or a SQLAlchemy connection, and never commits. If the
    job has a key, the key must be a UUID, and a second row with that key is ignored.
    """
    sql, row = _statement(job, tenant, table, ["%s"] * 5)
    if hasattr(connection, "exec_driver_sql"):
        started = connection.exec_driver_sql(sql, row)
    elif hasattr(connection, "execute"):
        started = connection.execute(sql, row)
    else:  # a psycopg2 connection
        with connection.cursor() as cursor:
            started = cursor.execute(sql, row)
    if hasattr(started, "__await__"):
        started.close()
        raise TypeError("the connection is asynchronous: use `await outbox.insert_async(...)`")
    return row[0]


async def insert_async(
    connection: Any, job: JobSpec[Any], *, tenant: str, table: str = TABLE
) -> str:
    """Like `insert`, for an asyncpg connection or an async psycopg connection or cursor."""
    if hasattr(connection, "fetchval"):  # asyncpg
        sql, row = _statement(job, tenant, table, ["$1", "$2", "$3", "$4", "$5"])
        await connection.execute(sql, *row)
    else:
        sql, row = _statement(job, tenant, table, ["%s"] * 5)
        await connection.execute(sql, row)
    return row[0]


def _parse_uuid(key: str) -> uuid.UUID:
    """UUID() ignores hyphens anywhere, so it would give the keys 1-23... and 12-3... one row."""
    parsed = uuid.UUID(key)
    if key.lower() not in (str(parsed), parsed.hex, parsed.urn, f"{{{parsed}}}"):
        raise ValueError(key)
    return parsed


def _statement(
    job: JobSpec[Any], tenant: str, table: str, marks: list[str]
) -> tuple[str, tuple[str, str, str, str | None, str]]:
    if not re.fullmatch(r"(\w+\.)?\w+", table):
        raise bad_field("table", f"is {table!r}: give a name or schema.name")
    options = to_submission(job)
    key = options.pop("idempotencyKey", None)
    try:
        row_id = str(_parse_uuid(key) if key else uuid.uuid4())
    except ValueError:
        remedy = "leave it out, or derive one with uuid.uuid5()"
        raise bad_field("key", f"is {key!r:.60}, but an outbox key is a UUID: {remedy}") from None
    operation = options.pop("operation")
    payload = options.pop("payload")["json"] if "json" in options["payload"] else None
    if traceparent := tracing.traceparent():
        options.setdefault("traceparent", traceparent)
    # Casting from text keeps drivers from encoding the JSON a second time.
    values = "{}::text::uuid, {}, {}, {}::text::json, {}::text::jsonb".format(*marks)
    name = ".".join(f'"{part}"' for part in table.split("."))
    sql = f"INSERT INTO {name} (id, tenant, operation, payload, options) VALUES ({values})"
    row = (row_id, checked_id("tenant", tenant), operation, payload, json.dumps(options))
    return f"{sql} ON CONFLICT DO NOTHING", row
