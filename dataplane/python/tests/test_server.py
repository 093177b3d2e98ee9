"""What is particular to Python, against a real server. e2e/sdk has what all SDKs share."""

import asyncio
import math
import multiprocessing
import os
import pickle
import subprocess
import sys
import threading
import unittest
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from datetime import datetime, timedelta, timezone
from typing import Any
from unittest import mock

from fairlead import (
    BatchError,
    Client,
    InvalidArgument,
    JobFailed,
    Operation,
    Task,
    Worker,
    testing,
)

PATIENCE = 90
idle = Operation[Any, Any]("idle")


class AgainstAServer(unittest.TestCase):
    server: testing.Server

    @classmethod
    def setUpClass(cls) -> None:
        stack = ExitStack()
        cls.addClassCleanup(stack.close)
        cls.server = stack.enter_context(testing.server())

    def setUp(self) -> None:
        self.client = self.server.client()

    def test_an_applications_own_client_hears_of_its_quota(self) -> None:
        program = os.getenv("FAIRLEAD_BINARY") or "fairlead"
        create = "tenant create metered --quota jobs=1,per=month --token".split()
        with mock.patch.dict(os.environ, self.server.env):
            subprocess.check_output([program, *create, self.server.keys["admin"]])
            job = Client(tenant="metered").submit(idle(1))
        self.assertIn("jobs=1", job.quota_warning)

    def test_mistakes_name_their_remedy(self) -> None:
        now = datetime.now()
        self.assertRaisesRegex(InvalidArgument, "isoformat", idle, {"at": now})
        self.assertRaisesRegex(InvalidArgument, "timestamp", idle, 1, deadline=now.timestamp())
        self.assertRaisesRegex(InvalidArgument, "string", idle, 1, key=0)
        self.assertRaisesRegex(InvalidArgument, "slots is the string", Worker, slots="4")

    def test_mistakes_with_asyncio_name_their_remedy(self) -> None:
        async def rows() -> Any:
            yield idle(1)

        async def main() -> None:
            self.assertRaisesRegex(RuntimeError, "serve", Worker().run)
            with self.assertRaisesRegex(TypeError, "collect them"):
                await self.server.async_client().submit_batch(rows())

        asyncio.run(main())

    def test_every_option_reaches_the_server(self) -> None:
        later = datetime.now(timezone(timedelta(hours=-7))) + timedelta(hours=1)
        spec = idle(
            b"a,b",
            content_type="text/csv",
            key="all",
            job_class="batch",
            rank="test",
            priority=-2,
            not_before=later,
            deadline=later + timedelta(hours=1),
            timeout=timedelta(minutes=1),
            attempts_max=3,
            backoff=(1.5, 60),
            labels={"a": "b"},
            concurrency={"k": 2},
            retention=120,
            cost=5,
            resources={"calls": 1},
            preemptible=True,
        )
        want = {
            "payload": {"data": "YSxi", "contentType": "text/csv"},
            "class": "CLASS_BATCH",
            "priority": -2,
            "executionTimeout": "60s",
            "retry": {"attemptsMax": 3, "delayMin": "1.500s", "delayMax": "60s"},
            "concurrencyKeys": [{"key": "k", "max": "2"}],
            "retention": "120s",
            "cost": "5",
            "resources": {"calls": 1},
            "preemptible": True,
        }
        stored = self.client.submit(spec)._call("GetJob").result()["job"]
        self.assertEqual({name: stored.get(name) for name in want}, want)
        listed = self.client.jobs(operation=idle, states=["delayed"], labels={"a": "b"})
        self.assertEqual([job.key for job in listed], ["all"])

    def test_a_job_names_others_and_a_callback(self) -> None:
        first, url = self.client.submit(idle(None)), "http://127.0.0.1/never"
        spec = idle(None, after=[first.id], run_on_failure=True, callback=(url, "s" * 16))
        stored = self.client.submit(spec)._call("GetJob").result()["job"]
        self.assertEqual(stored["after"], {"jobIds": [first.id], "runOnFailure": True})
        self.assertEqual(stored["callbackUrl"], url)
        for unknown in idle(None, batch="nowhere"), idle(None, budgets={"nowhere": 1}):
            self.assertRaisesRegex(Exception, "nowhere", self.client.submit, unknown)
        self.assertRaisesRegex(InvalidArgument, "list of ids", idle, None, after=first.id)

    def test_values_without_a_wire_form_are_named(self) -> None:
        self.assertRaisesRegex(InvalidArgument, "payload", idle, math.nan)
        self.assertRaisesRegex(InvalidArgument, "time zone", idle, 1, deadline=datetime.now())
        with self.assertRaises(BatchError) as raised:
            self.client.submit_batch([idle("\ud83e"), idle(1, labels={"a": "\ud83e"})])
        good, bad = raised.exception.results
        self.assertEqual(good.info().payload, "\ud83e")
        self.assertIn("surrogate", str(bad))
        self.assertEqual(vars(pickle.loads(pickle.dumps(bad))), vars(bad))

    def test_giving_up_a_wait_leaves_the_job_alone(self) -> None:
        job = self.client.submit(idle(None))
        twin = self.server.async_client().job(job.id)  # each call has another event loop
        self.assertRaises(TimeoutError, job.result, 0.01)
        self.assertRaises(TimeoutError, asyncio.run, twin.result(0.01))
        self.assertIn("worker", asyncio.run(twin.explain()))
        self.assertTrue(job.cancel())
        self.assertRaisesRegex(JobFailed, "cancelled", job.result)
        asyncio.run(twin.retry())
        self.assertEqual(job.info().state, "ready")

    def test_retry_keeps_the_delay_unless_overridden(self) -> None:
        job = self.client.submit(idle(None, delay=3600))
        for now, state in (False, "delayed"), (True, "ready"):
            self.assertTrue(job.cancel())
            job.retry(now=now, drop_deadline=now)
            self.assertEqual(job.info().state, state)

    def test_retry_replaces_the_timeout(self) -> None:
        job = self.client.submit(idle(None, timeout=60))
        self.assertTrue(job.cancel())
        with self.assertRaisesRegex(InvalidArgument, "execution_timeout is 48h"):
            job.retry(attempt_timeout=48 * 3600)
        asyncio.run(self.server.async_client().job(job.id).retry(attempt_timeout=600))
        self.assertEqual(job.info().state, "ready")

    @unittest.skipUnless(hasattr(os, "fork"), "there is no fork")
    def test_a_client_works_on_both_sides_of_a_fork(self) -> None:
        self.client.submit(idle(None))
        spec = idle(None, key="fork")
        fork = multiprocessing.get_context("fork")
        child = fork.Process(target=self.client.submit, args=[spec], daemon=True)
        child.start()
        child.join(PATIENCE)
        self.assertEqual(child.exitcode, 0)
        self.assertTrue(self.client.submit(spec).duplicate)

    def test_thousands_of_callers_share_a_loop_with_a_worker(self) -> None:
        client, double = self.server.async_client(), Operation[int, int]("double")
        worker = Worker(self.server.addr, self.server.keys["worker"], slots=100)
        loops = set()

        @worker.on(double)
        async def handler(task: Task[int]) -> int:
            loops.add(asyncio.get_running_loop())
            return 2 * task.payload

        async def call(n: int) -> None:
            self.assertEqual(await (await client.submit(double(n))).result(PATIENCE), 2 * n)

        async def main() -> None:
            serving = asyncio.create_task(worker.serve())
            await asyncio.gather(*map(call, range(2000)))
            self.assertEqual(loops, {asyncio.get_running_loop()})
            serving.cancel()
            with self.assertRaises(asyncio.CancelledError):
                await serving

        asyncio.run(main())

    def test_threads_and_coroutines_share_the_slots(self) -> None:
        worker, slots = Worker(slots=3, prefetch=20), threading.Semaphore(3)

        def blocking(task: Task[None]) -> None:
            assert slots.acquire(blocking=False)
            task.sleep(0.005)
            slots.release()

        async def awaiting(task: Task[None]) -> None:
            await asyncio.to_thread(blocking, task)

        worker.on("blocking")(blocking)
        worker.on("awaiting")(awaiting)
        worker.on("wrapped")(lambda task: awaiting(task))
        names = ["blocking", "awaiting", "wrapped"] * 20
        jobs = self.client.submit_batch(Operation[None, None](name)(None) for name in names)
        with self.server.working(worker):
            ended = self.client.wait_all(jobs, PATIENCE)
        self.assertEqual({(job.state, job.failed_attempts) for job in ended}, {("succeeded", 0)})

    def test_whatever_a_handler_does_only_its_own_job_fails(self) -> None:
        handlers: list[Callable[[Task[int]], object]] = [
            lambda task: sys.exit("\ud83e" * 100_000),
            lambda task: task.use(tokens=math.nan),
        ]
        worker, odd = Worker(), Operation[int, object]("odd")
        worker.on("odd")(lambda task: handlers[task.payload](task))
        jobs = self.client.submit_batch(odd(i, attempts_max=1) for i in range(len(handlers)))
        with self.assertLogs("fairlead"), self.server.working(worker):
            ended = self.client.wait_all(jobs, PATIENCE)
        self.assertEqual({(job.state, job.attempt) for job in ended}, {("failed", 1)})

    def test_an_unknown_resource_does_not_fail_the_job(self) -> None:
        worker = Worker()
        worker.on("misspelled")(lambda task: task.use(tokns=1, tokens=2))
        job = self.client.submit(Operation[None, None]("misspelled")(None))
        with self.assertLogs("fairlead", "WARNING") as logs, self.server.working(worker):
            job.result(timeout=PATIENCE)
        self.assertIn("'tokns', which is not a resource", "".join(logs.output))

    def test_a_worker_logs_its_start(self) -> None:
        worker = Worker(slots=3)
        worker.on("started")(lambda task: None)
        job = self.client.submit(Operation[int, None]("started")(1))
        with self.assertLogs("fairlead", "INFO") as logs, self.server.working(worker):
            self.client.wait_all([job], PATIENCE)
        line = f"worker started: operations started, 3 slots, server {self.server.addr}"
        self.assertEqual(logs.records[0].getMessage(), line)

    def test_a_handler_that_ignores_the_stop_is_abandoned(self) -> None:
        worker = Worker(self.server.addr, self.server.keys["worker"], drain_timeout=0, stop_grace=0)
        started = threading.Semaphore(0)

        @worker.on("deaf")
        def deaf(task: Task[None]) -> None:
            started.release()
            threading.Event().wait()

        job = self.client.submit(Operation[None, None]("deaf")(None))
        with self.assertLogs("fairlead"), ThreadPoolExecutor(1) as thread:
            running = thread.submit(worker.run)
            began = started.acquire(timeout=PATIENCE)
            worker.stop()  # only once: after a second stop it has just a second to report
            running.result()
        self.assertTrue(began)
        info = job.info()
        self.assertEqual((info.state, info.failed_attempts, info.lost_attempts), ("ready", 0, 0))
        with self.assertLogs("fairlead"), self.server.working(worker):  # it must end as well
            self.assertTrue(started.acquire(timeout=PATIENCE))

    def test_a_server_that_does_not_start_says_why(self) -> None:
        with self.assertRaisesRegex(RuntimeError, "nonsense"), testing.server("--nonsense"):
            pass
