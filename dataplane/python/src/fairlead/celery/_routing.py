"""Works out what the broker would have done with a message: its queues, priority and time."""

from __future__ import annotations

import re
from collections.abc import Mapping
from datetime import datetime, timezone
from typing import Any

from celery.utils.time import maybe_iso8601, maybe_make_aware
from kombu.common import Broadcast

HEAD_START_MAX = 24 * 3600
# The highest priority on Redis, and on RabbitMQ if the queue names no other.
PRIORITY_MAX = 9
# With quorum queues, Celery 5.5 sends a delayed task to this exchange, and puts the 28 bits of the
# delay before its routing key. A retry may have several such prefixes.
DELAY_EXCHANGE = "celery_delayed_27"
DELAY_PREFIX = re.compile(r"^(([01]\.){28})+")


def destinations(app: Any, options: Mapping[str, Any]) -> list[Any]:
    """Return the application's queues that a message would reach."""
    exchange, key = _route(options)
    if exchange == DELAY_EXCHANGE:
        return _destinations_after_delay(app, DELAY_PREFIX.sub("", key))
    if not exchange and (declared := options.get("declare")) and declared[0].name == key:
        return [declared[0]]

    # `declare` has the default queue even if the routing key leads elsewhere.
    queues = {queue.name: queue for queue in options.get("declare") or ()}
    queues.update(app.amqp.queues)
    if not exchange:
        return [queues[key]] if key in queues else []
    return [queue for queue in queues.values() if _is_bound(queue, exchange, key or "")]


def delayed_route(options: Mapping[str, Any]) -> tuple[str, str] | None:
    """Return the exchange and the routing key of a message that RabbitMQ itself would delay."""
    route = _route(options)
    return route if route[0] == DELAY_EXCHANGE else None


def _route(options: Mapping[str, Any]) -> tuple[str, str]:
    return getattr(options["exchange"], "name", options["exchange"]), options["routing_key"]


def _destinations_after_delay(app: Any, key: str) -> list[Any]:
    """The message has lost its own exchange, so RabbitMQ offers it to all but the direct ones."""
    reached, kinds = {}, set()
    for queue in app.amqp.queues.values():
        for binding in (queue, *getattr(queue, "bindings", ())):
            kind = binding.exchange.type if binding.exchange is not None else "direct"
            if kind != "direct" and _topic_matches(binding.routing_key or "", key):
                reached[queue.name] = queue
                kinds.add(kind)

    # Only the broker can serve a fanout exchange.
    return list(reached.values()) if "topic" in kinds else []


def is_own_broker(app: Any, connection: Any) -> bool:
    """A caller can pass a connection to another broker, whose workers are not the application's."""
    own = app.pool.connection
    if own.alt:  # each connection fails over on its own
        return bool(connection.alt == own.alt)
    return _address(connection) == _address(own)


def _address(connection: Any) -> tuple[object, ...]:
    """The AMQP transport fills in defaults and resolves localhost when it connects."""
    host = connection.hostname or "localhost"
    return (
        "127.0.0.1" if host == "localhost" else host,
        connection.port or connection.transport.default_port,
        connection.virtual_host or "/",
    )


def _is_bound(queue: Any, exchange: str, key: str) -> bool:
    # Each worker has its own copy of a broadcast queue, which only the broker can fill.
    if isinstance(queue, Broadcast) or not hasattr(queue, "bindings"):
        return False

    for binding in (queue, *queue.bindings):
        if binding.exchange is None or binding.exchange.name != exchange:
            continue
        if binding.exchange.type == "direct" and binding.routing_key == key:
            return True
        if binding.exchange.type == "topic" and _topic_matches(binding.routing_key, key):
            return True
    return False


def _topic_matches(pattern: str, key: str) -> bool:
    wildcards = {"*": r"\.[^.]*", "#": r"(\.[^.]*)*"}
    words = [wildcards.get(word) or re.escape(f".{word}") for word in pattern.split(".")]
    return bool(re.fullmatch("".join(words), f".{key}"))


def head_start(priority: int, queue: Any, driver_type: str) -> int:
    """Spread the broker's priorities over Fairlead's range. On Redis, 0 is the highest."""
    if driver_type == "redis":
        return -HEAD_START_MAX * max(0, min(priority, PRIORITY_MAX)) // PRIORITY_MAX

    arguments = queue.queue_arguments or {}
    highest = int(queue.max_priority or arguments.get("x-max-priority") or PRIORITY_MAX)
    return HEAD_START_MAX * max(0, min(priority, highest)) // highest


def eta(app: Any, headers: Mapping[str, Any]) -> datetime | None:
    """Read a time without a zone as Celery's worker does."""
    if not headers.get("eta"):
        return None
    moment: datetime = maybe_make_aware(maybe_iso8601(headers["eta"]), app.timezone)
    return moment.astimezone(timezone.utc)
