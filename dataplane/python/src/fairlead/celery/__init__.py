"""Schedule an existing Celery application's tasks fairly among its tenants.

    fairlead.celery.install(app, tenant=fairlead.celery.argument("tenant_id"))

Tasks are diverted to Fairlead when they are published. Inside the unchanged `celery worker`, the
adapter offers the pool's slots and holds each lease until its task ends. The broker keeps remote
control, events and the queues that have not moved, and the result backend stays.
"""

from ._arguments import argument
from ._install import install
from ._pipeline import pipeline
from ._queues import purge, queue_length, scheduled
from ._submit import Rejected
from ._tenants import current_tenant, tenant

__all__ = [
    "Rejected",
    "argument",
    "current_tenant",
    "install",
    "pipeline",
    "purge",
    "queue_length",
    "scheduled",
    "tenant",
]
