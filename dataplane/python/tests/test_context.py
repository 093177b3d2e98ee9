"""Handlers see what the application and its test tools have set up."""

from __future__ import annotations

from contextvars import ContextVar

from support import PATIENCE, WithServer, python_with

from fairlead import Operation, Task, Worker

DJANGO = """
    import django
    from django.conf import settings

    database = {"ENGINE": "django.db.backends.sqlite3", "NAME": "test.db"}
    settings.configure(DATABASES={"default": database})
    django.setup()
"""


class Context(WithServer):
    def check(self, source: str, *modules: str) -> None:
        """Run a program that has `server`, `worker` and `job`, and makes its own assertions."""
        shared = f"""
            from fairlead import Operation, Worker, testing
            server = testing.Server({self.server.addr!r}, {self.server.keys!r})
            worker, job = Worker(slots=2), Operation({self._testMethodName!r}, attempts_max=1)
        """
        self.write("shared.py", shared)
        self.write("configured.py", DJANGO)
        self.write("check.py", source)
        self.finish(python_with(*modules), "check.py")

    def test_each_job_gets_a_copy_of_the_startup_context(self) -> None:
        region, worker = ContextVar("region", default=""), Worker(slots=1)

        def blocking(task: Task[None]) -> str:
            inherited = region.get()
            region.set(task.id)
            return inherited

        async def awaiting(task: Task[None]) -> str:
            return blocking(task)

        worker.on("blocking")(blocking)
        worker.on("awaiting")(awaiting)
        names = sorted(["blocking", "awaiting"] * 3)
        jobs = self.client.submit_batch(Operation[None, str](name)(None) for name in names)
        region.set("eu")
        with self.server.working(worker):
            self.assertEqual({job.result(PATIENCE) for job in jobs}, {"eu"})

    def test_sentry_tags_come_from_startup_and_not_other_jobs(self) -> None:
        source = """
            import sentry_sdk
            from shared import *

            sentry_sdk.set_tag("region", "eu")

            @worker.on(job)
            def tags(task):
                sentry_sdk.set_tag(task.payload, "yes")
                return sorted(sentry_sdk.Hub.current.scope._tags)

            for tenant in "acme", "globex":
                seen = testing.run(worker, job(tenant)).result
                assert seen == [tenant, "region"], seen
        """
        self.check(source, "sentry_sdk")

    def test_django_cache_backends_are_reused_but_not_shared(self) -> None:
        source = """
            import asyncio, configured
            from django.core.cache import caches
            from shared import *

            made, busy = set(), set()

            @worker.on(job)
            async def cached(task):
                backend = caches["default"]
                assert backend not in busy
                made.add(backend)
                busy.add(backend)
                await asyncio.sleep(0.01)
                busy.remove(backend)

            with server.working(worker):
                for submitted in server.client().submit_batch(map(job, range(30))):
                    submitted.result()
            assert len(made) <= 2, len(made)
        """
        self.check(source, "django")

    def test_handlers_see_the_rows_of_a_django_test(self) -> None:
        source = """
            import configured, unittest
            from asgiref.sync import sync_to_async
            from django.db import connection
            from django.test import TestCase
            from shared import *

            def count(task):
                return connection.cursor().execute("SELECT count(*) FROM orders").fetchone()[0]

            @worker.on("awaiting")
            async def awaiting(task):
                return await sync_to_async(count)(task) / task.payload

            worker.on("blocking")(count)
            worker.on("wrapped")(lambda task: awaiting(task))
            hooked = []
            worker.on_failure(lambda task, *_: hooked.append(count(task)))
            jobs = [Operation(name)(1) for name in ("awaiting", "blocking", "wrapped")]
            connection.cursor().execute("CREATE TABLE orders (id int)")

            class Rows(TestCase):
                def setUp(self):
                    connection.cursor().execute("INSERT INTO orders VALUES (1)")

                def test_run(self):
                    self.assertEqual([testing.run(worker, j).result for j in jobs], [1, 1, 1])
                    testing.run(worker, Operation("awaiting")(0))
                    self.assertEqual(hooked, [1])

                async def test_run_async(self):
                    for j in jobs:
                        self.assertEqual((await testing.run_async(worker, j)).result, 1)

            unittest.main()
        """
        self.check(source, "django")

    def test_a_frozen_clock_stops_no_timer(self) -> None:
        source = """
            import asyncio, datetime, freezegun
            {}

            with freezegun.freeze_time("2020-02-02"):
                from shared import *
                today = Operation("today", result=datetime.date)

                @worker.on(today)
                async def handler(task):
                    await asyncio.sleep(0.01)
                    return datetime.date.today()

                assert testing.run(worker, today(None)).result.year == 2020
                with server.working(worker):
                    assert server.client().submit(today(None)).result().year == 2020
        """
        for before_the_freeze in "import fairlead", "":
            self.check(source.format(before_the_freeze), "freezegun")
