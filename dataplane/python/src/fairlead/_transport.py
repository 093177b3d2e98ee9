"""One try of one call, on the network thread."""

from __future__ import annotations

import asyncio
import json
import math
import ssl
from collections.abc import Sequence
from contextlib import suppress
from datetime import datetime, timezone
from urllib.parse import quote

from . import _rejection
from ._clock import monotonic
from ._endpoint import Endpoint
from ._errors import FairleadError, Unauthenticated, Unavailable, from_rejection, with_outcome
from ._http import Connection, Response, connect
from ._retry import DELAY_MAX, TRY_TIMEOUT
from ._retry_after import header_seconds
from ._wire import Message

FOREIGN = "not a Fairlead response"
IDLE_CONNECTIONS_MAX = 16
# Firewalls and load balancers drop idle connections without notice, few sooner than this.
IDLE_SECONDS_MAX = 30
# Younger jobs are sent without their ages, so that an ordinary first try has no such header.
AGE_MIN = 0.25


class Transport:
    def __init__(self, endpoint: Endpoint, cell: str | None = None) -> None:
        self._url, self._tls, self._proxy = endpoint.url, endpoint.tls, endpoint.proxy
        self._idle: list[tuple[Connection, float]] = []
        self._closed = False
        self.cell = cell
        self._headers = (
            f"Host: {endpoint.url.netloc}\r\n"
            f"Authorization: Bearer {endpoint.token}\r\n"
            "User-Agent: fairlead-python\r\n"
            "Content-Type: application/json\r\n"
            "Accept-Encoding: identity\r\n"
        ) + _id_header("Fairlead-Cell", cell)
        self._target = endpoint.url.path
        if self._proxy and not self._tls:  # the proxy forwards each request
            self._target = endpoint.url.geturl()
            self._headers += self._proxy.authorization

    @property
    def server(self) -> str:
        """The server's address, for logs."""
        return f"{self._url.scheme}://{self._url.netloc}"

    async def post(
        self,
        method: str,
        body: str,
        tenant: str = "",
        timeout: float = TRY_TIMEOUT,
        cell: str = "",
        began: Sequence[float] = (),
    ) -> Message:
        """Return the server's answer, or raise FairleadError. The body must be ASCII.

        `began` is as in `age_header`.
        """
        connection = await self._connection(min(timeout, TRY_TIMEOUT))
        request = (
            f"POST {self._target}/fairlead.v1.{method} HTTP/1.1\r\n{self._headers}"
            f"{_id_header('Fairlead-Cell', cell)}{age_header(began)}"
            f"{_id_header('Fairlead-Tenant', tenant)}Content-Length: {len(body)}\r\n\r\n{body}"
        )
        sent_at = monotonic()
        try:
            response = await connection.exchange(request.encode(), timeout)
        except asyncio.CancelledError:
            # The caller's timeout may be shorter than ours. Keep what has worked in the meantime.
            self._close_idle(unused_since=sent_at)
            raise
        except OSError as error:
            # A NAT or load balancer forgets all connections at once, and each would cost a timeout.
            self._close_idle()
            lost = Unavailable(f"no answer from {self._url.geturl()}: {error}")
            raise with_outcome(lost, unknown=True) from None
        if self._closed or len(self._idle) >= IDLE_CONNECTIONS_MAX:
            connection.close()
        else:
            self._idle.append((connection, monotonic()))
        return interpret(response)

    def close(self) -> None:
        """Close the idle connections now, and the others when their calls end."""
        self._closed = True
        self._close_idle()

    def _close_idle(self, unused_since: float = math.inf) -> None:
        while self._idle and self._idle[0][1] <= unused_since:
            self._idle.pop(0)[0].close()

    async def _connection(self, timeout: float) -> Connection:
        while self._idle:
            connection, since = self._idle.pop()
            if connection.open and monotonic() - since < IDLE_SECONDS_MAX:
                return connection
            connection.close()
        port = self._url.port or (443 if self._tls else 80)
        try:
            return await connect(self._url.hostname or "", port, self._tls, self._proxy, timeout)
        except ssl.SSLCertVerificationError as error:
            raise Unauthenticated(
                f"the certificate of {self._url.geturl()} is not trusted ({error.verify_message}): "
                "check the address, and give the cluster's ca.crt as ca_file or FAIRLEAD_CA_FILE"
            ) from None
        except OSError as error:
            via = f" through the proxy {self._proxy.host}:{self._proxy.port}" if self._proxy else ""
            raise Unavailable(f"cannot connect to {self._url.geturl()}{via}: {error}") from None


def _id_header(name: str, value: str | None) -> str:
    return f"{name}: {quote(value, safe='', errors='surrogatepass')}\r\n" if value else ""


def age_header(began: Sequence[float]) -> str:
    """`began` has the time at which the application asked to submit each job of a request.

    With their ages, the tenant's SLO report counts an outage that retries would hide.
    """
    if not began or (now := monotonic()) - min(began) < AGE_MIN:
        return ""
    ages = ",".join([str(max(0, int(1000 * (now - at)))) for at in began])
    return f"Fairlead-Age-Ms: {ages}\r\n"


def interpret(response: Response) -> Message:
    """Only a refusal with a Rejection is Fairlead's. Any other may be a proxy's, and is retried."""
    rejection = None
    with suppress(ValueError, LookupError, TypeError, AttributeError, RecursionError):
        answer = json.loads(response.body)
        if response.status == 200 and isinstance(answer, dict):
            return answer
        details = {detail["type"]: detail for detail in answer["details"]}
        rejection = from_rejection(_rejection.decode(details["fairlead.v1.Rejection"]["value"]))
    if rejection:
        raise rejection
    text = " ".join(response.body[:160].decode("utf-8", "replace").split())
    error = foreign(f"HTTP {response.status} {text!r}")
    error.outcome_unknown = not 300 <= response.status < 500
    if header := response.headers.get("retry-after"):
        asked = header_seconds(header, datetime.now(timezone.utc))
        error.retry_after = min(asked, DELAY_MAX)  # a proxy can only guess
    raise error


def foreign(what: str) -> FairleadError:
    error = Unavailable(f"{FOREIGN} ({what}): check the address and any proxy")
    return with_outcome(error, unknown=True)
