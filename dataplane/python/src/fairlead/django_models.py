"""A Django model of the outbox table. Import it after `django.setup()`, like any model.

It needs no entry in INSTALLED_APPS and no migration: `fairlead outbox schema` defines the table.
"""

from __future__ import annotations

import uuid
from typing import Any

from django.db import models
from django.db.models.functions import Now

from .outbox import TABLE

__all__ = ["OutboxRow", "PayloadField"]


class PayloadField(models.JSONField):  # type: ignore[misc]  # Django has no type stubs
    """A JSONField for the column `payload`, whose type is json so that it keeps the exact text.

    Django's own field supports only jsonb. It fails on json, which the driver has already decoded.
    """

    def db_type(self, connection: Any) -> str:
        return "json"

    def select_format(self, compiler: Any, sql: str, params: Any) -> tuple[str, Any]:
        return f"({sql})::text", params


class OutboxRow(models.Model):  # type: ignore[misc]
    """A row of the outbox. `fairlead.django.enqueue` writes one and returns its primary key."""

    id = models.UUIDField(primary_key=True, default=uuid.uuid4)
    tenant = models.TextField()
    operation = models.TextField()
    payload = PayloadField(null=True, blank=True)
    options = models.JSONField(null=True, blank=True)
    created_at = models.DateTimeField(default=Now)

    state = models.TextField(default="pending")
    job_id = models.TextField(null=True, blank=True)
    error = models.TextField(null=True, blank=True)
    tries = models.IntegerField(default=0)
    next_try_at = models.DateTimeField(default=Now)
    sent_at = models.DateTimeField(null=True, blank=True)
    marked_at = models.DateTimeField(null=True, blank=True)

    class Meta:
        app_label = "fairlead"
        db_table = TABLE
        managed = False
