"""Contexts, errors, timeouts, payloads and proxies."""

import asyncio
import base64
import json
import os
import shutil
import socket
import ssl
import sys
import threading
import unittest
from collections import Counter
from contextvars import ContextVar
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer
from typing import Any
from unittest import mock

from support import PATIENCE, WithPrograms, WithServer

from fairlead import (
    AsyncClient,
    BatchError,
    Client,
    FairleadError,
    Fatal,
    InvalidArgument,
    Operation,
    Task,
    Worker,
    testing,
)
from fairlead._http import Response
from fairlead._transport import interpret

idle = Operation[Any, Any]("idle")


class Handlers(WithServer):
    def test_every_job_starts_in_a_fresh_context(self) -> None:
        tenant, worker = ContextVar("tenant", default=""), Worker(slots=2, prefetch=20)

        def blocking(task: Task[None]) -> str:
            inherited = tenant.get()
            tenant.set(task.tenant)
            return inherited

        async def awaiting(task: Task[None]) -> str:
            return blocking(task)

        worker.on("blocking")(blocking)
        worker.on("awaiting")(awaiting)
        worker.on("wrapped")(lambda task: awaiting(task))
        names = sorted(["blocking", "awaiting", "wrapped"] * 10)
        jobs = self.client.submit_batch(Operation[None, str](name)(None) for name in names)
        with self.server.working(worker):
            self.assertEqual({job.result for job in self.client.wait_all(jobs, PATIENCE)}, {""})

    def test_wrapped_errors_keep_their_meaning_and_causes(self) -> None:
        worker = Worker()

        async def fatal() -> None:
            raise Fatal("no such invoice") from KeyError("row 7")

        @worker.on("wrapping")
        async def wrapping(task: Task[str]) -> None:
            if sys.version_info >= (3, 11) and task.payload == "group":
                async with asyncio.TaskGroup() as group:
                    group.create_task(fatal())
            try:
                await fatal()
            except Fatal as error:
                raise RuntimeError("export failed") from error

        wrap = Operation[str, None]("wrapping")
        specs = [wrap(how, attempts_max=2, backoff=(0.1, 0.1)) for how in ("group", "cause")]
        with self.assertLogs("fairlead", "ERROR"), self.server.working(worker):
            for job in self.client.wait_all(self.client.submit_batch(specs), PATIENCE):
                self.assertEqual((job.state, job.failed_attempts), ("failed", 1))
                self.assertRegex(job.error, "(?s)no such invoice.*KeyError: 'row 7'")

    def test_an_exit_in_a_handlers_asyncio_task_fails_only_its_job(self) -> None:
        worker = Worker()

        async def main(status: int) -> None:
            if status:
                sys.exit(status)

        @worker.on("exiting")
        async def exiting(task: Task[int]) -> None:
            await asyncio.gather(main(task.payload))

        leave = Operation[int, None]("exiting", attempts_max=1)
        with self.assertLogs("fairlead", "ERROR"), self.server.working(worker):
            self.assertIn("SystemExit: 4", self.client.submit(leave(4)).wait(PATIENCE).error)
            self.client.submit(leave(0)).result(PATIENCE)

    def test_an_exit_outside_a_task_still_ends_the_worker(self) -> None:
        source = """
            import asyncio, sys
            from fairlead import Worker

            worker = Worker()

            @worker.on("quit")
            async def handler(task):
                asyncio.get_running_loop().call_soon(sys.exit, 4)

            worker.run()
        """
        self.write("quit.py", source)
        self.client.submit(Operation[None, None]("quit")(None))
        program = self.start(sys.executable, "quit.py", env=self.worker_env)
        self.assertEqual(program.wait(PATIENCE), 4, program.output())


class Calls(unittest.TestCase):
    def test_keys_become_strings_with_one_warning(self) -> None:
        worker, count = Worker(), Operation[Any, Any]("count")
        worker.on(count)(lambda task: [task.payload, Counter([200, 200, 404])])
        with self.assertLogs("fairlead", "WARNING") as logged:
            idle({"1": '"2":', "true": None})
            for key, text in (1, "1"), (-1.5, "-1.5"), (True, "true"), (None, "null"):
                result = testing.run(worker, count([{key: "a"}])).result
                self.assertEqual(result, [[{text: "a"}], {"200": 2, "404": 1}])
        payload_warning, result_warning = logged.output
        self.assertRegex(payload_warning, "payload of count.*str")
        self.assertRegex(result_warning, "result of count.*200")

    def test_a_cursor_has_its_resumed_type_from_the_start(self) -> None:
        worker, seen = Worker(), []

        def step(cursor: Any) -> Any:
            seen.append(cursor)
            return None if cursor[0] else (1, "b")

        worker.on(idle)(lambda task: task.iterate((0, "a"), step))
        testing.run(worker, idle(None))
        self.assertEqual(seen, [[0, "a"], [1, "b"]])

    def test_a_circular_payload_is_rejected(self) -> None:
        circle: list[object] = []
        circle.append(circle)
        self.assertRaisesRegex(InvalidArgument, "no JSON form", idle, circle)

    def test_every_call_takes_a_timeout(self) -> None:
        with socket.create_server(("127.0.0.1", 0)) as silent:
            addr = f"127.0.0.1:{silent.getsockname()[1]}"
            client, job = Client(addr, "key"), Client(addr, "key").job("job_1")
            calls: list[Any] = [
                lambda timeout: client.submit(idle(1), timeout=timeout),
                lambda timeout: asyncio.run(
                    AsyncClient(addr, "k").submit(idle(1), timeout=timeout)
                ),
                lambda timeout: list(client.jobs(timeout=timeout)),
                *(job.info, job.cancel, job.retry, job.explain),
            ]
            for call in calls:
                with self.assertRaises(FairleadError) as raised:
                    call(timeout=0.01)
                self.assertIsInstance(raised.exception, TimeoutError)
                self.assertTrue(raised.exception.outcome_unknown)
            with self.assertRaises(BatchError) as batch:
                client.submit_batch(map(idle, range(2500)), timeout=0.01)
            unknown = [error.outcome_unknown for error in batch.exception.results]
            self.assertEqual(unknown, [True] * 1500 + [False] * 1000)

    def test_an_error_is_read_from_the_details_value(self) -> None:
        message = b"\x0a\x09not_found\x38" + b"\xff" * 9 + b"\x01\x4a\x02\x08\x03\x7d1234\x7a\x00"
        value = base64.b64encode(message).decode().rstrip("=")
        body = json.dumps({"details": [{"type": "fairlead.v1.Rejection", "value": value}]})
        with self.assertRaises(FairleadError) as raised:
            interpret(Response(404, {}, body.encode(), True))
        error = raised.exception
        self.assertEqual((error.code, error.value, error.retry_after), ("not_found", -1, 3))


class Proxies(WithPrograms):
    """The proxy also plays the server, whose name is never resolved."""

    def setUp(self) -> None:
        super().setUp()
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.seen: list[tuple[str, str]] = []
        test = self

        class Proxy(BaseHTTPRequestHandler):
            def do_CONNECT(self) -> None:
                test.seen.append((self.path, self.headers.get("Proxy-Authorization", "")))
                self.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n")
                with test.tls.wrap_socket(self.connection, server_side=True) as tunnel:
                    Proxy(tunnel, self.client_address, self.server)

            def do_POST(self) -> None:
                test.seen.append((self.path, self.headers.get("Proxy-Authorization", "")))
                self.rfile.read(int(self.headers["Content-Length"]))
                self.wfile.write(b'HTTP/1.0 200 OK\r\nContent-Length: 16\r\n\r\n{"message":"hi"}')

        proxy = self.stack.enter_context(ThreadingTCPServer(("127.0.0.1", 0), Proxy))
        threading.Thread(target=proxy.serve_forever, args=[0.01]).start()
        self.stack.callback(proxy.shutdown)
        self.url = f"http://me:p%40ss@127.0.0.1:{proxy.server_address[1]}"
        resolve = socket.getaddrinfo

        def only_the_proxy(host: str, port: int, *args: Any) -> Any:
            if (host, port) != proxy.server_address:
                raise OSError("direct connection")
            return resolve(host, port, *args)

        self.stack.enter_context(mock.patch("socket.getaddrinfo", only_the_proxy))

    def explain(self, addr: str, env: dict[str, str], **options: Any) -> str:
        with mock.patch.dict(os.environ, env, clear=True):
            with Client(addr, "key", retry_for=0, allow_plain=True, **options) as client:
                return client.job("job_1").explain()

    @unittest.skipUnless(shutil.which("openssl"), "openssl is not installed")
    def test_https_is_tunneled(self) -> None:
        self.finish(
            *"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes".split(),
            *"-keyout key -out crt -subj /CN=jobs -addext subjectAltName=DNS:jobs.test".split(),
        )
        self.tls.load_cert_chain(self.directory / "crt", self.directory / "key")
        env = {"HTTPS_PROXY": self.url, "NO_PROXY": "obs.test,jobs.test:80"}
        self.assertEqual(self.explain("jobs.test", env, ca_file=self.directory / "crt"), "hi")
        path = "/fairlead.v1.JobService/ExplainJob"
        self.assertEqual(self.seen, [("jobs.test:443", "Basic bWU6cEBzcw=="), (path, "")])

    def test_http_is_forwarded(self) -> None:
        self.assertEqual(self.explain("http://jobs.test", {"http_proxy": self.url}), "hi")
        url = "http://jobs.test/fairlead.v1.JobService/ExplainJob"
        self.assertEqual(self.seen, [(url, "Basic bWU6cEBzcw==")])

    def test_exceptions_connect_directly(self) -> None:
        for host, no_proxy in [
            ("jobs.test", "other, .test"),
            ("jobs.test:81", "JOBS.test:81"),
            ("jobs.test", "*"),
            ("192.0.2.7", "192.0.2.0/24"),
            ("localhost", ""),
        ]:
            with self.assertRaisesRegex(FairleadError, "direct connection"):
                self.explain(f"http://{host}", {"HTTP_PROXY": self.url, "no_proxy": no_proxy})
