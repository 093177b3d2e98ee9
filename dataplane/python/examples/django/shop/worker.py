import os

import django

from fairlead import Fatal, Task, Worker

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "shop.settings")
django.setup()

from .models import Invoice  # noqa: E402  # models need django.setup()
from .operations import Export, export_invoice  # noqa: E402

worker = Worker()


@worker.on(export_invoice)
def export(task: Task[Export]) -> str:
    """A job may run twice, and this one then writes the same value again."""
    number = task.payload.number
    text = f"invoice {number} of {task.tenant}"
    if not Invoice.objects.filter(tenant=task.tenant, number=number).update(export=text):
        raise Fatal(f"there is no {text}")
    return text
