"""Calls that wait for a thread of the event loop's default executor."""

import asyncio
import threading
import unittest
from contextlib import suppress
from typing import Any
from unittest import mock

from support import PATIENCE, WithServer, eventually, fetch, free_port

from fairlead import Operation, Stopped, Task, Worker, _executor

THREADS, JOBS = 6, 48


@mock.patch.object(_executor, "CALLS_MAX", THREADS)
class Cancellation(unittest.TestCase):
    def test_calls_that_are_cancelled_together_do_not_begin(self) -> None:
        begun: list[int] = []
        gate = threading.Event()

        def call(number: int) -> None:
            begun.append(number)
            gate.wait(PATIENCE)

        async def nested(number: int) -> None:
            await asyncio.wait_for(asyncio.to_thread(call, number), PATIENCE)

        async def main() -> None:
            _executor.install(asyncio.get_running_loop())
            calls = asyncio.gather(*map(nested, range(JOBS)), return_exceptions=True)
            while len(begun) < THREADS:
                await asyncio.sleep(0.001)
            calls.cancel()
            with suppress(asyncio.CancelledError):
                await calls
            await asyncio.to_thread(gate.set)

        asyncio.run(main())
        self.assertEqual(len(begun), THREADS)


@mock.patch.object(_executor, "CALLS_MAX", THREADS)
class Workers(WithServer):
    def test_the_queued_calls_of_stopped_jobs_do_not_begin(self) -> None:
        for cooperative in False, True:
            with self.subTest(cooperative=cooperative):
                self.stop_jobs_with_queued_calls(cooperative)

    def stop_jobs_with_queued_calls(self, cooperative: bool) -> None:
        """A cooperative call frees its thread before the event loop has heard of the stop."""
        worker, gate = Worker(slots=2 * JOBS, timeout_grace=0), threading.Event()
        self.addCleanup(gate.set)
        queued: list[str] = []
        cleaned: list[str] = []
        late: list[str] = []

        def call(task: Task[Any]) -> None:
            if task.stopped:
                late.append(task.id)
            with suppress(Stopped):
                task.sleep(PATIENCE) if cooperative else gate.wait(PATIENCE)

        @worker.on("call")
        async def handler(task: Task[None]) -> None:
            queued.append(task.id)
            try:
                await asyncio.to_thread(call, task)
                await asyncio.sleep(PATIENCE)  # or a late cancellation would hit the cleanup
            finally:
                await asyncio.to_thread(cleaned.append, task.id)

        worker.on("next")(lambda _: None)
        with self.server.working(worker):
            batch = f"calls-{cooperative}"
            self.client.create_batch(batch)
            self.client.submit_batch([Operation[None, None]("call")(None, batch=batch)] * JOBS)
            eventually(lambda: len(queued) == JOBS)
            self.client.cancel_batch(batch)
            eventually(lambda: len(cleaned) == JOBS)
            self.assertEqual(late, [])

            following = self.client.submit(Operation[None, None]("next")(None))
            self.assertEqual(following.wait(PATIENCE).state, "succeeded")
            gate.set()

    @mock.patch.multiple(_executor, STUCK_CALLS_MAX=1, SPARE_THREADS=0)
    def test_the_calls_of_a_cancelled_job_fail_only_the_probe(self) -> None:
        port, gate = free_port(), threading.Event()
        worker = Worker(timeout_grace=0, health_listen=f"127.0.0.1:{port}")
        begun: list[str] = []
        self.addCleanup(gate.set)

        def call(task: Task[None]) -> None:
            begun.append(task.id)
            gate.wait(PATIENCE)

        @worker.on("export")
        async def handler(task: Task[None]) -> None:
            await asyncio.gather(*[asyncio.to_thread(call, task) for _ in range(THREADS)])

        export = Operation[None, None]("export")
        with self.assertLogs("fairlead", "ERROR"), self.server.working(worker):
            job = self.client.submit(export(None))
            eventually(lambda: len(begun) == THREADS)
            job.cancel()
            eventually(lambda: fetch(port, "/-/health")[0] != 200)

            gate.set()
            eventually(lambda: fetch(port, "/-/health")[0] == 200)
            self.assertEqual(self.client.submit(export(None)).wait(PATIENCE).state, "succeeded")

    @mock.patch.object(_executor, "SPARE_THREADS", 0)
    def test_a_worker_without_a_free_thread_leases_nothing(self) -> None:
        worker, gate = Worker(slots=1, timeout_grace=PATIENCE), threading.Event()
        self.addCleanup(gate.set)
        begun: list[str] = []

        def call(task: Task[None]) -> None:
            begun.append(task.id)
            gate.wait()

        @worker.on("hang")
        async def hang(task: Task[None]) -> None:
            await asyncio.gather(*[asyncio.to_thread(call, task) for _ in range(THREADS)])

        @worker.on("mail")
        async def mail(task: Task[None]) -> str:
            return await asyncio.to_thread(lambda: "exhausted")

        healthy = Worker()
        healthy.on("mail")(lambda _: "healthy")
        send = Operation[None, str]("mail")

        with self.server.working(worker):
            with self.assertLogs("fairlead", "WARNING") as logs:
                job = self.client.submit(Operation[None, None]("hang")(None))
                eventually(lambda: len(begun) == THREADS)
                jobs = self.server.client("globex").submit_batch([send(None)] * 4)
                job.cancel()
                eventually(lambda: any("hold all threads" in line for line in logs.output))

            with self.server.working(healthy):
                self.assertEqual({job.result(PATIENCE) for job in jobs}, {"healthy"})

            gate.set()
            self.assertEqual(self.client.submit(send(None)).result(PATIENCE), "exhausted")
