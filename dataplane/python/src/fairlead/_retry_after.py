"""Reads the HTTP header Retry-After (RFC 9110, section 10.2.3)."""

from __future__ import annotations

import re
from contextlib import suppress
from datetime import datetime, timezone

# A provider's delay is kept within these seconds, as in `fairlead worker --http`.
DELAY_MIN, DELAY_MAX = 1.0, 24 * 3600.0


def header_delay(text: str, now: datetime) -> float:
    """Return seconds. An unreadable header gives the minimum: the provider still throttles."""
    return min(max(DELAY_MIN, header_seconds(text, now)), DELAY_MAX)


def header_seconds(text: str, now: datetime) -> float:
    """Return 0 for an unreadable header or a past date. All SDKs read the same forms."""
    return max(0.0, _seconds(text.strip(), now))


def _seconds(text: str, now: datetime) -> float:
    if re.fullmatch(r"[0-9]+(\.[0-9]+)?", text):
        return float(text)

    # Before Python 3.11, fromisoformat reads neither Z nor every fraction.
    if parts := re.fullmatch(r"([\d-]{10}T[\d:]{8})(\.\d+)?(Z|[+-]\d\d:\d\d)", text):
        with suppress(ValueError):
            date = datetime.fromisoformat(parts[1] + parts[3].replace("Z", "+00:00"))
            return (date - now).total_seconds() + float(parts[2] or 0)

    from email.utils import parsedate_to_datetime  # it is slow to import and rarely needed

    try:
        date = parsedate_to_datetime(text)
    except (TypeError, ValueError, LookupError, OverflowError):
        return 0
    return (date.replace(tzinfo=date.tzinfo or timezone.utc) - now).total_seconds()
