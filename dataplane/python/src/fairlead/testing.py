"""A real server for your tests.

    with testing.server() as server, server.working(worker):
        assert server.client().submit(double(21)).result(timeout=10) == 42
"""

from __future__ import annotations

import copy
import json
import os
import shutil
import subprocess
import tempfile
import threading
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field
from urllib.parse import urlsplit

from ._client import AsyncClient, Client
from ._endpoint import Endpoint
from ._transport import Transport
from ._worker import Worker

__all__ = ["Server", "server"]

_START_TIMEOUT = 60


@dataclass(frozen=True)
class Server:
    """A running `fairlead dev --ephemeral`."""

    addr: str
    keys: Mapping[str, str] = field(repr=False)
    """Secrets by name: application, worker, admin, and each sample tenant."""

    @property
    def env(self) -> dict[str, str]:
        """The variables with which your application's own `Client()` finds this server."""
        return {"FAIRLEAD_ADDR": self.addr, "FAIRLEAD_TOKEN": self.keys["application"]}

    def client(self, tenant: str = "acme") -> Client:
        """Return a client. A tenant is created by its first job."""
        return Client(self.addr, self.keys["application"], tenant=tenant)

    def async_client(self, tenant: str = "acme") -> AsyncClient:
        return AsyncClient(self.addr, self.keys["application"], tenant=tenant)

    @contextmanager
    def working(self, worker: Worker) -> Iterator[None]:
        """Run the worker's handlers against this server, whatever address the worker has."""
        local = copy.copy(worker)
        local._connect = lambda: Transport(Endpoint(urlsplit(self.addr), self.keys["worker"]))
        with ThreadPoolExecutor(1) as thread:
            running = thread.submit(local.run)
            try:
                yield
            finally:
                local.stop()
                local.stop()
                running.result()


@contextmanager
def server(*args: str, binary: str | None = None) -> Iterator[Server]:
    """Start a server on a free port, and remove it with its data afterwards.

    Args:
        args: More arguments for `fairlead dev`, such as "--policy", "policy.yaml".
        binary: The program. By default FAIRLEAD_BINARY, or `fairlead` in the PATH.
    """
    name = binary or os.getenv("FAIRLEAD_BINARY") or "fairlead"
    if not (program := shutil.which(name)):
        raise FileNotFoundError(f"{name} not found: put it in the PATH, or set FAIRLEAD_BINARY")
    command = [program, "dev", "--ephemeral", "-o", "json", *args]
    # The application's own settings are not meant for this server.
    env = {
        variable: value
        for variable, value in os.environ.items()
        if not variable.startswith("FAIRLEAD_") or variable.startswith("FAIRLEAD_DEV_LIMITS")
    }
    with tempfile.TemporaryFile() as log, subprocess.Popen(
        command, env=env, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=log
    ) as process:
        watchdog = threading.Timer(_START_TIMEOUT, process.kill)
        watchdog.start()
        try:
            assert process.stdout
            line = process.stdout.readline()
            watchdog.cancel()
            if not line:
                log.seek(0)
                raise RuntimeError(f"fairlead dev did not start:\n{log.read().decode()}")
            ready = json.loads(line)
            yield Server(ready["addr"], {key["name"]: key["secret"] for key in ready["keys"]})
        finally:
            watchdog.cancel()
            process.terminate()
