"""Describes webhooks, and verifies them for a receiver as Standard Webhooks specifies."""

from __future__ import annotations

import base64
import hmac
import json
import re
import time
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any, Union

from ._errors import bad_field
from ._wire import Message

# How many seconds a webhook's time may differ from the receiver's, which limits replays.
TOLERANCE = 300


@dataclass(frozen=True)
class Webhook:
    """A signed POST that reports the end of a job or a job batch."""

    url: str
    secret: str = field(repr=False)
    """16 to 256 bytes, or "whsec_" followed by as many in base64."""
    second_secret: str = field(default="", repr=False)
    """Signs the request once more, so that the receiver may know either secret."""
    authorization: str = field(default="", repr=False)
    """The value of the Authorization header, such as "Bearer abc"."""


Callback = Union[Webhook, tuple[str, str]]


class InvalidWebhook(Exception):
    """The request is not signed with any of the secrets, or its time is not recent."""


def encode_callback(callback: Callback) -> Message:
    if not isinstance(callback, Webhook):
        if len(callback) != 2:
            raise bad_field("callback", "is no pair: give a Webhook or (url, secret)")
        callback = Webhook(*callback)
    rest = {"secondSecret": callback.second_secret, "authorization": callback.authorization}
    return {"url": callback.url, "secret": callback.secret} | {k: v for k, v in rest.items() if v}


def verify_webhook(
    headers: Mapping[str, str], body: bytes, secrets: str | Iterable[str]
) -> dict[str, Any]:
    """Return a webhook's event, or raise InvalidWebhook.

    Args:
        headers: The request's headers, in any case.
        body: The request's body as it arrived.
        secrets: One secret, or several while you rotate them.
    """
    keys = [_key(secret) for secret in ([secrets] if isinstance(secrets, str) else secrets)]
    found = {name.lower(): value for name, value in headers.items()}
    at, given = found.get("webhook-timestamp", ""), found.get("webhook-signature", "")
    signed = f"{found.get('webhook-id', '')}.{at}.".encode("utf-8", "replace") + body
    wanted = [b"v1," + base64.b64encode(hmac.digest(key, signed, "sha256")) for key in keys]
    signatures = given.encode("utf-8", "replace").split()
    if not any(hmac.compare_digest(got, want) for got in signatures for want in wanted):
        raise InvalidWebhook("the webhook is not signed with this secret")
    if not re.fullmatch(r"[0-9]{1,18}", at) or abs(time.time() - int(at)) > TOLERANCE:
        raise InvalidWebhook("the webhook's timestamp is more than 5 minutes from the current time")
    return dict(json.loads(body))


def _key(secret: str) -> bytes:
    key = secret.encode()
    if secret.startswith("whsec_"):
        try:
            key = base64.b64decode(secret.removeprefix("whsec_"), validate=True)
        except ValueError:
            raise bad_field("secret", "begins with whsec_, and the rest is not base64") from None
    if not 16 <= len(key) <= 256:  # an unset variable must not verify anything
        raise bad_field("secret", f"has {len(key)} bytes: give 16 to 256")
    return key
