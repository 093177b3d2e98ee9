"""The operations and labels of tasks' jobs."""

from __future__ import annotations

import functools
import hashlib
import re

from .._errors import bad_field

NAME_BYTES_MAX = 128
QUEUE_BYTES_MAX = 48
LABEL_BYTES_MAX = 256
DIGEST_BYTES = 12
ID_LABEL = "celery.id"
# Marks a task that has a rate limit and no eta. It is part of the backlog even while it is delayed.
RATE_LIMITED = {"celery.rate_limited": "true"}


class Names:
    """An operation is `namespace:queue:task`, because Fairlead learns each task's run time."""

    def __init__(self, namespace: str) -> None:
        if not re.fullmatch(r"[A-Za-z0-9][\w-]{0,31}", namespace, re.ASCII):
            raise bad_field("namespace", f"is {namespace!r}: give 1 to 32 letters, digits, _ or -")
        self._namespace = namespace
        self.queue_label = f"{namespace}.queue"

    def prefix(self, queue: str) -> str:
        return f"{self._namespace}:{_part(queue, QUEUE_BYTES_MAX)}:"

    def operation(self, queue: str, task: str) -> str:
        prefix = self.prefix(queue)
        return prefix + _part(task, NAME_BYTES_MAX - len(prefix))

    def of_queue(self, queue: str) -> dict[str, str]:
        """Return the label that selects a queue's jobs."""
        return {self.queue_label: _part(queue, QUEUE_BYTES_MAX)}

    def labels(self, queue: str, task_id: str) -> dict[str, str]:
        labels = self.of_queue(queue)
        if fits_label(task_id):
            labels[ID_LABEL] = task_id
        return labels


def fits_label(value: str) -> bool:
    return value.isprintable() and len(value.encode()) <= LABEL_BYTES_MAX


def worker_name(node: str) -> str:
    name = re.sub(r"[^\w.:@-]", "-", node, flags=re.ASCII).lstrip("_.:@-")
    return name[:NAME_BYTES_MAX] or "celery"


@functools.lru_cache(maxsize=4096)
def _part(name: str, bytes_max: int) -> str:
    """Celery allows any name. One that does not fit gets a digest, so that it stays distinct."""
    readable = re.sub(r"[^\w.-]", "-", name, flags=re.ASCII)
    if readable == name and len(name) <= bytes_max:
        return name

    digest = hashlib.sha256(name.encode(errors="replace")).hexdigest()[:DIGEST_BYTES]
    return f"{readable[: bytes_max - DIGEST_BYTES - 1]}-{digest}"
