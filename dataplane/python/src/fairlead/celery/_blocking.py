"""Calls the server from the caller's own thread.

A task is published with one small request. Passing it to the network thread would cost more than
the request, and would start a thread in every web process and every child of the pool.
"""

from __future__ import annotations

import io
import os
import socket
import ssl
import time
import weakref
from collections import deque
from collections.abc import Sequence

from .._clock import monotonic
from .._endpoint import Endpoint
from .._errors import FairleadError, Unavailable, with_outcome
from .._http import BODY_BYTES_MAX, Response
from .._retry import TRY_TIMEOUT, backoff, worth_retrying
from .._transport import (
    IDLE_CONNECTIONS_MAX,
    IDLE_SECONDS_MAX,
    Transport,
    _id_header,
    age_header,
    interpret,
)
from .._wire import Message

LINE_BYTES_MAX = 16 << 10
HEADERS_MAX = 100


class _Connection:
    def __init__(self, sock: socket.socket) -> None:
        self.pid, self.used_at = os.getpid(), monotonic()
        self._socket, self._reader = sock, sock.makefile("rb")
        self.close = weakref.finalize(self, _close, sock, self._reader)

    def is_open(self) -> bool:
        """A request to a server that has already hung up would have an unknown outcome."""
        try:
            self._socket.settimeout(0)
            self._socket.recv(1)
        except OSError as error:
            return isinstance(error, (BlockingIOError, ssl.SSLWantReadError))
        return False

    def exchange(self, request: bytes, timeout: float) -> Response:
        self._socket.settimeout(timeout)
        self._socket.sendall(request)
        try:
            return self._read_response()
        except (ValueError, IndexError):
            raise ConnectionError("the response is not HTTP/1.1") from None

    def _read_response(self) -> Response:
        version, status = self._line().split()[:2]
        headers = self._headers()
        reusable = version == "http/1.1" and "close" not in headers.get("connection", "")

        if "content-length" in headers:
            body = self._exactly(int(headers["content-length"]))
        elif "chunked" in headers.get("transfer-encoding", ""):
            body = self._chunks()
        else:
            body, reusable = self._reader.read(BODY_BYTES_MAX), False
        return Response(int(status), headers, body, reusable)

    def _headers(self) -> dict[str, str]:
        headers: dict[str, str] = {}
        for _ in range(HEADERS_MAX):
            if not (line := self._line()):
                return headers
            name, _, value = line.partition(":")
            headers[name] = value.strip()
        raise ConnectionError(f"the response has more than {HEADERS_MAX} headers")

    def _chunks(self) -> bytes:
        body = bytearray()
        while size := int(self._line().partition(";")[0], 16):
            body += self._exactly(size, BODY_BYTES_MAX - len(body))
            self._line()
        self._headers()  # trailers
        return bytes(body)

    def _line(self) -> str:
        line = self._reader.readline(LINE_BYTES_MAX)
        if not line.endswith(b"\n"):
            raise ConnectionError("the connection was closed")
        return line.decode("latin-1").rstrip().lower()

    def _exactly(self, size: int, size_max: int = BODY_BYTES_MAX) -> bytes:
        if not 0 <= size <= size_max:
            raise ConnectionError(f"the response has more than {BODY_BYTES_MAX} bytes")
        data = self._reader.read(size)
        if len(data) < size:
            raise ConnectionError("the connection was closed")
        return data


def _close(sock: socket.socket, reader: io.BufferedReader) -> None:
    reader.close()
    sock.close()


class BlockingTransport(Transport):
    """Threads, greenlets and forked children may share it. It has no lock for a fork to copy."""

    def __init__(self, endpoint: Endpoint) -> None:
        super().__init__(endpoint)
        self.endpoint = endpoint
        self._connections: deque[_Connection] = deque(maxlen=IDLE_CONNECTIONS_MAX)

    def call(
        self,
        method: str,
        body: str,
        tenant: str,
        retry_for: float,
        timeout: float = TRY_TIMEOUT,
        began: Sequence[float] = (),
    ) -> Message:
        """Return the answer to a request that is safe to repeat, or raise FairleadError.

        The error's outcome is unknown if that of any try was. `began` is as in `age_header`.
        """
        head = (
            f"POST {self._target}/fairlead.v1.{method} HTTP/1.1\r\n{self._headers}"
            f"{_id_header('Fairlead-Tenant', tenant)}Content-Length: {len(body)}\r\n"
        )

        until, failures, unknown = monotonic() + retry_for, 0, False
        while True:
            request = f"{head}{age_header(began)}\r\n{body}".encode()
            try:
                return interpret(self._exchange(request, timeout))
            except FairleadError as error:
                failures, left = failures + 1, until - monotonic()
                unknown = error.outcome_unknown = unknown or error.outcome_unknown
                if not worth_retrying(error, left):
                    raise
                time.sleep(min(left, backoff(failures, error.retry_after)))

    def _exchange(self, request: bytes, timeout: float) -> Response:
        connection, reusable = self._idle_connection(), False
        try:
            connection = connection or self._dial(timeout)
            response = connection.exchange(request, timeout)
            reusable = response.reusable
            return response
        except OSError as error:
            self._connections.clear()  # whatever broke this one has probably broken them all
            silence = Unavailable(f"no answer from {self.server}: {error}")
            raise with_outcome(silence, unknown=connection is not None) from None
        finally:
            # A soft time limit can interrupt the exchange, and leave its response unread.
            if connection and reusable:
                connection.used_at = monotonic()
                self._connections.append(connection)
            elif connection:
                connection.close()

    def _idle_connection(self) -> _Connection | None:
        while True:
            try:
                connection = self._connections.pop()
            except IndexError:
                return None
            inherited = connection.pid != os.getpid()
            fresh = monotonic() - connection.used_at < IDLE_SECONDS_MAX
            if not inherited and fresh and connection.is_open():
                return connection
            connection.close()

    def _dial(self, timeout: float) -> _Connection:
        host, port = self._url.hostname or "", self._url.port or (443 if self._tls else 80)
        address = (self._proxy.host, self._proxy.port) if self._proxy else (host, port)
        sock = socket.create_connection(address, timeout)
        try:
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if self._tls:
                if self._proxy:
                    self._proxy.tunnel(sock, host, port)
                sock = self._tls.wrap_socket(sock, server_hostname=host)
            return _Connection(sock)
        except BaseException:
            sock.close()
            raise
