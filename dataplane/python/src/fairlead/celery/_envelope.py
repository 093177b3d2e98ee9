"""A task's message as a job's payload: a line of JSON and then the serialized body.

Waiting jobs outlive a deploy, so later versions must keep reading this format.
"""

from __future__ import annotations

import zlib
from collections.abc import Mapping
from typing import Any

import kombu
from kombu import compression, serialization
from kombu.entity import maybe_delivery_mode
from kombu.utils import json

CONTENT_TYPE = "application/vnd.fairlead.celery"
# Half of the server's default payload limit. Smaller messages are not worth the CPU time.
COMPRESS_ABOVE = 32 << 10
# Keeps a small payload from filling a worker's memory. Larger messages use the broker.
MESSAGE_BYTES_MAX = 32 << 20

# The arguments of kombu's `publish` that are not properties of the message.
_NOT_PROPERTIES = frozenset(
    "headers declare serializer compression retry retry_policy exchange routing_key mandatory "
    "immediate timeout confirm_timeout expiration".split()
)


def pack(body: object, options: Mapping[str, Any]) -> bytes:
    """Take the arguments of kombu's `publish`. Raise ValueError or TypeError if they do not fit."""
    headers = options["headers"]
    content_type, encoding, data = serialization.dumps(body, options["serializer"])
    if options.get("compression"):
        data, method = compression.compress(data, options["compression"])
        headers = {**headers, "compression": method}

    properties = {name: value for name, value in options.items() if name not in _NOT_PROPERTIES}
    properties.setdefault("priority", 0)
    properties["delivery_mode"] = maybe_delivery_mode(options.get("delivery_mode"))
    if options.get("expiration") is not None:
        properties["expiration"] = str(int(options["expiration"] * 1000))

    head = {
        "content_type": content_type,
        "content_encoding": encoding,
        "headers": headers,
        "properties": properties,
        "delivery_info": {
            "exchange": getattr(options["exchange"], "name", options["exchange"]),
            "routing_key": options["routing_key"],
        },
    }
    payload: bytes = b"%s\n%s" % (json.dumps(head).encode(), _bytes(data))
    if len(payload) > MESSAGE_BYTES_MAX:
        raise ValueError(f"it has over {MESSAGE_BYTES_MAX} bytes: pass a reference to the data")
    return zlib.compress(payload) if len(payload) > COMPRESS_ABOVE else payload


def _bytes(data: str | bytes) -> bytes:
    return data.encode() if isinstance(data, str) else data


class Message(kombu.Message):
    """Raises ValueError for a payload that `pack` did not make."""

    def __init__(self, payload: object, accept: object) -> None:
        try:
            head, body = _unpack(payload)
            super().__init__(body, accept=accept, **json.loads(head))
            self.task_name, self.task_id = str(self.headers["task"]), str(self.headers["id"])
        except (ValueError, TypeError, LookupError, AttributeError, zlib.error) as error:
            raise ValueError(f"the payload is not a Celery message: {error!r}") from None

    def send_to_broker(self, app: Any, queue: Any, route: tuple[str, str] | None = None) -> None:
        """`route` has an exchange and a routing key. By default, it leads straight to the queue."""
        exchange, routing_key = route or ("", queue.name)

        # The body is no longer compressed, and the header `expires` still applies.
        headers = {name: value for name, value in self.headers.items() if name != "compression"}
        properties = {name: v for name, v in self.properties.items() if name != "expiration"}
        with app.producer_or_acquire() as producer:
            producer.publish(
                self.body,
                exchange=exchange,
                routing_key=routing_key,
                declare=[queue],
                content_type=self.content_type,
                content_encoding=self.content_encoding,
                headers=headers,
                retry=True,
                retry_policy=app.conf.task_publish_retry_policy,
                **properties,
            )


def _unpack(payload: Any) -> tuple[bytes, bytes]:
    if not payload.startswith(b"{"):
        inflater = zlib.decompressobj()
        payload = inflater.decompress(payload, MESSAGE_BYTES_MAX)
        if not inflater.eof:
            raise ValueError(f"it is incomplete, or has over {MESSAGE_BYTES_MAX} bytes")
    head, _, body = payload.partition(b"\n")
    return head, body
