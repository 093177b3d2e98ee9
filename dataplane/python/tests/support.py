"""Shared by the tests that start servers and programs."""

from __future__ import annotations

import functools
import http.client
import os
import random
import socket
import subprocess
import sys
import tempfile
import textwrap
import time
import unittest
from collections.abc import Callable
from contextlib import ExitStack, closing, suppress
from pathlib import Path
from typing import Any, TypeVar

import fairlead
from fairlead import testing

T = TypeVar("T")

PATIENCE = 90
SOURCE = str(Path(fairlead.__file__).parent.parent)

_port_locks: list[socket.socket] = []


@functools.cache
def python_with(*modules: str) -> str:
    """Return an interpreter that has the modules. Debian installs them for its own."""
    script = f"import importlib.util as u; assert all(map(u.find_spec, {modules}))"
    for python in filter(os.path.exists, (sys.executable, "/usr/bin/python3")):
        if subprocess.run([python, "-c", script], capture_output=True).returncode == 0:
            return python
    raise unittest.SkipTest(f"{', '.join(modules)} is not installed")


def eventually(condition: Callable[[], T | None], patience: float = PATIENCE) -> T:
    until = time.monotonic() + patience
    while not (value := condition()):
        if time.monotonic() > until:
            raise AssertionError("the condition was never met")
        time.sleep(0.05)
    return value


def free_port() -> int:
    """Avoid the range of outgoing connections, one of which could take the port before its use."""
    while True:
        port = random.randrange(7800, 10000)
        with suppress(OSError), socket.create_server(("127.0.0.1", port)):
            # The UDP port stays bound, so that no test in this or another process gets it again.
            with ExitStack() as stack:
                lock = stack.enter_context(socket.socket(type=socket.SOCK_DGRAM))
                lock.bind(("127.0.0.1", port))
                stack.pop_all()
            _port_locks.append(lock)
            return port


def fetch(port: int, path: str, method: str = "GET") -> tuple[int, str]:
    """Return the status and body, or status 0 if nothing answers."""
    with closing(http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE)) as connection:
        try:
            connection.request(method, path)
            response = connection.getresponse()
            return response.status, response.read().decode()
        except (OSError, http.client.HTTPException) as error:
            return 0, str(error)


class Program(subprocess.Popen[bytes]):
    log: Path

    def output(self) -> str:
        return self.log.read_text()

    def stop(self) -> int:
        self.terminate()
        try:
            return self.wait(PATIENCE)
        finally:
            self.kill()


class WithPrograms(unittest.TestCase):
    """Each test has a directory in which it runs programs."""

    def setUp(self) -> None:
        self.stack = ExitStack()
        self.addCleanup(self.stack.close)
        self.directory = Path(self.stack.enter_context(tempfile.TemporaryDirectory()))
        self.env = {"PATH": os.environ["PATH"], "PYTHONPATH": SOURCE}

    def write(self, name: str, source: str) -> None:
        (self.directory / name).write_text(textwrap.dedent(source))

    def start(self, *command: str, **options: Any) -> Program:
        options = {"cwd": self.directory, "env": self.env, **options}
        with tempfile.NamedTemporaryFile(dir=self.directory, delete=False) as log:
            program = Program(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, **options)
        program.log = Path(log.name)
        # The runner has no hook for failures, so the output is shown on request.
        if os.getenv("VERBOSE"):
            self.stack.callback(lambda: print(command, program.output()))
        self.stack.callback(program.stop)
        return program

    def finish(self, *command: str, **options: Any) -> str:
        """Run a program that must succeed, and return its output."""
        program = self.start(*command, **options)
        self.assertEqual(program.wait(PATIENCE), 0, program.output())
        return program.output()


class WithServer(WithPrograms):
    """The tests of a class share a server.

    It holds no slots free. How many it would hold depends on the load that earlier tests made, so a
    job could wait forever beside the blocked handlers of a later one.
    """

    server: testing.Server

    @classmethod
    def setUpClass(cls) -> None:
        stack = ExitStack()
        cls.addClassCleanup(stack.close)
        policy = Path(stack.enter_context(tempfile.TemporaryDirectory()), "policy.yaml")
        policy.write_text("isolation: off\n")
        cls.server = stack.enter_context(testing.server("--policy", str(policy)))

    def setUp(self) -> None:
        super().setUp()
        self.client = self.server.client()
        self.env.update(self.server.env, FAIRLEAD_TENANT="acme")
        self.worker_env = {**self.env, "FAIRLEAD_TOKEN": self.server.keys["worker"]}
