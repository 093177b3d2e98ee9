"""The worker's probes: /-/health for liveness and /-/ready for readiness."""

from __future__ import annotations

import enum
import socket
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from socketserver import StreamRequestHandler, ThreadingTCPServer
from urllib.parse import urlsplit

from ._errors import bad_field

# Limits how long a silent client holds a thread.
REQUEST_TIMEOUT = 5


class Status(enum.IntEnum):
    STARTING = 0
    OK = enum.auto()
    DISCONNECTED = enum.auto()
    DRAINING = enum.auto()
    BLOCKED = enum.auto()
    STUCK = enum.auto()


def parse_address(listen: str) -> tuple[str, int] | None:
    if listen in ("", "off"):
        return None
    with suppress(ValueError):
        if (url := urlsplit(f"//{listen}")).port:
            return url.hostname or "", url.port or 0
    raise bad_field("health_listen", f"is {listen!r}: give an address such as :8081")


@contextmanager
def serving(address: tuple[str, int] | None, status: Callable[[], Status]) -> Iterator[None]:
    if not address:
        yield
        return

    class Probe(StreamRequestHandler):
        timeout = REQUEST_TIMEOUT

        def handle(self) -> None:
            with suppress(OSError):
                request = self.rfile.readline(4096).decode("latin-1")
                for _ in range(100):  # closing with unread headers would reset the connection
                    if not self.rfile.readline(4096).strip():
                        break
                self.wfile.write(_response(request, status()).encode())

    class Server(ThreadingTCPServer):
        # Only Windows has this constant. There, reuse would take a port that another worker has.
        allow_reuse_address = not hasattr(socket, "SO_EXCLUSIVEADDRUSE")
        daemon_threads = True
        address_family = socket.AF_INET6 if address and ":" in address[0] else socket.AF_INET

    try:
        server = Server(address, Probe)
    except OSError as error:
        raise bad_field("health_listen", f"cannot be used: {error}") from None
    with server:
        threading.Thread(target=server.serve_forever, args=[0.1], daemon=True).start()
        try:
            yield
        finally:
            server.shutdown()


def _response(request: str, status: Status) -> str:
    method, _, target = request.partition(" ")
    path = target.partition(" ")[0].partition("?")[0]
    # An unreachable server does not fail liveness: restarting the workers would not help.
    live = status not in (Status.BLOCKED, Status.STUCK)
    passes = {"/-/health": live, "/-/ready": status == Status.OK}
    if path not in passes:
        code, body = "404 Not Found", "use /-/health or /-/ready\n"
    else:
        code = "200 OK" if passes[path] else "503 Service Unavailable"
        body = status.name.lower() + "\n"
    head = f"HTTP/1.0 {code}\r\nContent-Type: text/plain\r\nContent-Length: {len(body)}\r\n\r\n"
    return head if method == "HEAD" else head + body
