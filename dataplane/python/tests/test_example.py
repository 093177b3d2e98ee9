"""The Django example and `fairlead.django`, with PostgreSQL and the built package."""

from __future__ import annotations

import glob
import itertools
import os
import shutil
import signal
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from support import PATIENCE, Program, WithPrograms, eventually, fetch, free_port, python_with

PACKAGE = Path(__file__).resolve().parent.parent
NOBODY = 65534  # PostgreSQL does not run as root
FAIRLEAD = shutil.which(os.getenv("FAIRLEAD_BINARY") or "fairlead") or "fairlead"

INTEGRATION = """
    import uuid
    from contextlib import suppress
    from shop.worker import worker
    from asgiref.sync import sync_to_async
    from django.db import connection, transaction
    from django.utils import translation
    from fairlead import Operation, outbox, testing
    from fairlead.django import client, enqueue, submit_on_commit

    def query(sql, *args):
        with connection.cursor() as cursor:
            cursor.execute(sql, args)
            return cursor.fetchone()[0]

    @worker.on("backend")
    def backend(task):
        language = translation.get_language()
        translation.activate("de")
        return [query("SELECT pg_backend_pid()"), language]

    @worker.on("async")
    async def on_loop(task):
        return await sync_to_async(query)("SELECT 7")

    # A connection that died between jobs costs no attempt, and the language does not leak.
    pid, _ = testing.run(worker, Operation("backend")(None)).result
    with connection.copy().cursor() as other:
        other.execute("SELECT pg_terminate_backend(%s, 60000)", [pid])
    assert testing.run(worker, Operation("backend")(None)).result[1] == "en-us"
    assert testing.run(worker, Operation("async")(None)).result == 7

    note, key = Operation("note", job_class="batch", attempts_max=3), str(uuid.uuid4())
    with suppress(KeyError), transaction.atomic():
        submit_on_commit(note("rolled back"), tenant="globex")
        enqueue(note("rolled back"), tenant="globex")
        raise KeyError
    with transaction.atomic():
        submit_on_commit(note("direct"), tenant="globex")
        assert not list(client("globex").jobs())
        for _ in range(2):
            job = note(b"\\xff", key=key, delay=0.5)
            outbox.insert(connection.connection, job, tenant="globex")
    while query("SELECT count(*) FROM fairlead_outbox WHERE state = 'pending'"):
        query("SELECT pg_sleep(0.05)")
    jobs = [client("globex").job(job.id).info() for job in client("globex").jobs()]
    assert sorted(repr(job.payload) for job in jobs) == ["'direct'", repr(b"\\xff")], jobs
"""

MODEL = """
    import shop.worker
    from fairlead import Operation
    from fairlead.django import enqueue
    from fairlead.django_models import OutboxRow

    for payload in {"invoice": 42}, [1], "7", 7:
        written = OutboxRow.objects.create(tenant="acme", operation="note", payload=payload)
        for key in written.pk, enqueue(Operation("note")(payload), tenant="acme"):
            got = OutboxRow.objects.get(pk=key).payload
            assert got == payload, (got, payload)
"""

CONNECTIONS = """
    import asyncio, threading
    from shop.worker import worker
    from asgiref.sync import sync_to_async
    from django.db import connection
    from fairlead import Operation, testing

    opened, hooked = {}, threading.Event()

    def connect(user):
        connection.ensure_connection()
        opened[user] = connection.connection

    @worker.on("awaiting")
    async def awaiting(task):
        await asyncio.to_thread(connect, "to_thread")
        raise OSError

    worker.on("blocking")(lambda task: connect("handler"))
    worker.on_failure(lambda *_: connect("hook"))
    worker.on_failure(lambda *_: sync_to_async(connect)("async hook"))
    worker.on_failure(lambda *_: hooked.set())

    with testing.server(binary=FAIRLEAD) as server:
        with server.working(worker):
            for name in "awaiting", "blocking":
                server.client().submit(Operation(name, attempts_max=1)(None)).wait()
            hooked.wait()
        left_open = [user for user, raw in opened.items() if not raw.closed]
    assert len(opened) == 4, opened
    assert not left_open, left_open
"""


class Example(WithPrograms):
    def setUp(self) -> None:
        super().setUp()
        self.python = python_with("django", "psycopg2", "gunicorn", "pip")
        found = [*glob.glob("/usr/lib/postgresql/*/bin/initdb"), shutil.which("initdb")]
        if not found[0]:
            self.skipTest("PostgreSQL is not installed")
        self.env = {
            "PATH": f"{Path(found[0]).parent}:{os.environ['PATH']}",
            "PYTHONPATH": str(self.directory / "site"),
            "DJANGO_SETTINGS_MODULE": "shop.settings",
            **{"PGUSER": "app", "PGDATABASE": "postgres", "PGHOST": "127.0.0.1"},
        }
        shutil.copytree(PACKAGE / "examples/django/shop", self.directory / "shop")
        wheel = self.finish(self.python, str(PACKAGE / "backend.py"), "dist").split()[0]
        self.finish(self.python, *"-m pip install --no-index --target site".split(), wheel)

    def start_databases(self) -> Program:
        """Start a primary and a synchronous standby, and return the primary."""
        self.directory.chmod(0o777)
        self.owner = {"user": NOBODY, "group": NOBODY} if os.geteuid() == 0 else {}

        def start(name: str, *options: str) -> tuple[Program, str]:
            port = str(free_port())
            command = ["postgres", "-F", "-D", name, "-h", "127.0.0.1", "-p", port, "-k", ""]
            server = self.start(*command, *options, **self.owner)
            eventually(lambda: "ready to accept" in server.output())
            return server, port

        self.finish(*"initdb -N -U app -A trust -E UTF8 --locale=C primary".split(), **self.owner)
        primary, first = start("primary", "--synchronous_standby_names=*")
        self.finish(*"pg_basebackup -NR -c fast -D standby -p".split(), first, **self.owner)
        _, second = start("standby")
        self.env.update(PGHOST="127.0.0.1,127.0.0.1", PGPORT=f"{first},{second}")
        self.finish(self.python, *"-m django migrate --run-syncdb".split())
        self.finish("psql", "-c", self.finish(FAIRLEAD, "outbox", "schema"))
        return primary

    def start_workers(self) -> Program:
        port = free_port()
        options = ["shop.worker:worker", "--max-jobs=200", f"--health-listen=127.0.0.1:{port}"]
        pool = self.start(self.python, "-m", "fairlead", *options)
        eventually(lambda: fetch(port, "/-/ready")[0] == 200)
        return pool

    def test_it_survives_a_restart_a_failover_and_a_deploy(self) -> None:
        dev = [FAIRLEAD, "dev", f"--listen=127.0.0.1:{free_port()}"]
        server, primary = self.start(*dev), self.start_databases()
        eventually((self.directory / "fairlead-dev/credentials.json").exists)
        self.start(FAIRLEAD, "outbox", "--database=postgres://")
        port, workers = free_port(), self.start_workers()
        self.start(self.python, "-m", "gunicorn", f"--bind=127.0.0.1:{port}", "shop.wsgi")
        accepted, done = list[int](), threading.Event()

        def send_requests() -> None:
            for number in itertools.count():
                if fetch(port, f"/acme/invoices/{number}", "PUT")[0] == 202:
                    accepted.append(number)
                if done.wait(0.05):
                    return

        def await_exports(numbers: list[int]) -> None:
            for n in numbers:
                want = (200, f"invoice {n} of acme")
                eventually(lambda: fetch(port, f"/acme/invoices/{n}") == want)

        def await_new_exports() -> None:
            start = len(accepted) + 1
            await_exports(eventually(lambda: accepted[start:]))

        with ThreadPoolExecutor(1) as thread:
            sending = thread.submit(send_requests)
            try:
                await_new_exports()
                server.kill()
                server.wait(PATIENCE)
                self.start(*dev)
                await_new_exports()
                primary.send_signal(signal.SIGQUIT)
                primary.wait(PATIENCE)
                self.finish("pg_ctl", "promote", "-W", "-D", "standby", **self.owner)
                await_new_exports()
                successor = self.start_workers()
                self.assertEqual(workers.stop(), 0, workers.output())
                await_new_exports()
            finally:
                done.set()
            sending.result()
        await_exports(accepted)
        self.assertEqual(successor.stop(), 0)
        self.assertNotIn("permanently", workers.output() + successor.output())
        self.write("integration.py", INTEGRATION)
        self.finish(self.python, "integration.py")
        for name, source in ("model", MODEL), ("connections", CONNECTIONS):
            with self.subTest(name):
                self.write("check.py", source.replace("FAIRLEAD", repr(FAIRLEAD)))
                self.finish(self.python, "check.py")
