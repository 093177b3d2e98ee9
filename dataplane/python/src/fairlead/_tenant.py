"""Tenants and plans. The coroutines run on the network thread, for both kinds of client."""

from __future__ import annotations

from ._channel import Call
from ._errors import checked_id


async def create(call: Call, tenant: str, plan: str, display_name: str) -> None:
    request = {"id": checked_id("tenant", tenant), "plan": plan, "displayName": display_name}
    await call("TenantService/CreateTenant", request)


async def set_plan(call: Call, tenant: str, plan: str) -> None:
    # An empty plan would remove the tenant's plan, and so its limits.
    request = {"id": checked_id("tenant", tenant), "plan": checked_id("plan", plan)}
    await call("TenantService/UpdateTenant", request)
