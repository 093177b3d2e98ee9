"""Handlers that call a provider: its limits, its cost, and calls that never return."""

from __future__ import annotations

import asyncio
import gc
import sys
import threading
import time
import tracemalloc
import unittest
from contextlib import suppress
from contextvars import ContextVar
from email.utils import formatdate
from typing import Any

from support import PATIENCE, WithServer, eventually, free_port

from fairlead import (
    Client,
    FairleadError,
    Fatal,
    InvalidArgument,
    Operation,
    RetryAfter,
    Task,
    Worker,
    testing,
)

ABANDONING = """
    import asyncio, sys, time
    from concurrent.futures import ThreadPoolExecutor
    from fairlead import Worker

    worker = Worker(timeout_grace=0)

    @worker.on(sys.argv[1])
    async def abandon(task):
        for _ in range(task.payload):
            started = []
            call = asyncio.create_task(asyncio.to_thread(lambda: started.append(1) or hang()))
            while not started:
                await asyncio.sleep(0.001)
            call.cancel()

    def hang():
        time.sleep(3600)

    async def serve():
        asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(2))
        await worker.serve()

    asyncio.run(serve()) if sys.argv[1] == "serve" else worker.run()
"""

LOCKING = """
    import ctypes
    from fairlead import Worker

    worker = Worker(lease_duration=5)
    worker.on("lock")(lambda task: ctypes.PyDLL(None).sleep(4))  # PyDLL keeps the lock
    worker.run()
"""


class Outcomes(unittest.TestCase):
    def test_retry_after_reads_a_header(self) -> None:
        past = "Sun Nov  6 08:49:37 1994"
        delays = {" 120 ": 120, "1.5": 1.5, "9" * 400: 86400, past: 1, "soon": 1, "-3": 1, None: 1}
        self.assertEqual({text: RetryAfter(text).delay for text in delays}, delays)

        date = formatdate(time.time() + 3600, usegmt=True)
        self.assertAlmostEqual(RetryAfter(date).delay, 3600, delta=PATIENCE)

    def test_an_oversized_checkpoint_fails_the_job(self) -> None:
        worker = Worker()
        worker.on("store")(lambda task: task.checkpoint("x" * 20_000))
        worker.on("iterate")(lambda task: task.iterate("", lambda _: "x" * 20_000))
        for name in "store", "iterate":
            with self.assertLogs("fairlead"):
                outcome = testing.run(worker, Operation[None, None](name)(None))
            self.assertEqual(outcome.state, "failed")
            self.assertIsInstance(outcome.error, InvalidArgument)


class Workers(WithServer):
    def test_failed_submissions_free_their_payloads_without_a_collection(self) -> None:
        unreachable = Client(f"127.0.0.1:{free_port()}", "key", retry_for=0)
        rejected, size = Client(self.server.addr, self.server.keys["worker"]), 100_000
        gc.disable()
        self.addCleanup(gc.enable)
        tracemalloc.start()
        self.addCleanup(tracemalloc.stop)

        for client in [unreachable, rejected, self.client] * 15:
            with suppress(FairleadError):
                client.submit(Operation[str, None]("big")("x" * size))
        self.assertLess(tracemalloc.get_traced_memory()[0], 14 * size)

    def test_a_final_hook_follows_the_servers_answer_in_the_jobs_context(self) -> None:
        worker, tenant, seen = Worker(slots=1), ContextVar[str]("tenant"), []

        @worker.on("fatal")
        def fatal(task: Task[None]) -> None:
            tenant.set(task.tenant)
            raise Fatal("no")

        @worker.on_failure
        def record(task: Task[Any], error: BaseException, final: bool) -> None:
            seen.append((final, tenant.get(), self.client.job(task.id).info().state))

        self.client.submit_batch([Operation[None, None]("fatal")(None)] * 5)
        with self.assertLogs("fairlead", "ERROR"), self.server.working(worker):
            eventually(lambda: len(seen) == 5)
        self.assertEqual(seen, [(True, "acme", "failed")] * 5)

    def test_timed_out_calls_leave_threads_for_other_tenants(self) -> None:
        worker, gate = Worker(timeout_grace=3600), threading.Event()
        self.addCleanup(gate.set)

        @worker.on("call")
        async def call(task: Task[bool]) -> None:
            work: Any = gate.wait if task.payload else int
            await asyncio.gather(*[asyncio.to_thread(work) for _ in range(40)])

        job = Operation[bool, None]("call", attempts_max=1)
        with self.assertLogs("fairlead"), self.server.working(worker):
            self.client.submit(job(True, timeout=1)).wait(PATIENCE)
            other = self.server.client("globex").submit(job(False))
            self.assertEqual(other.wait(PATIENCE).state, "succeeded")

    def test_a_worker_with_many_stuck_calls_exits(self) -> None:
        self.write("app.py", ABANDONING)
        programs = []
        for name, calls in ("run", 32), ("serve", 1):
            self.client.submit(Operation[int, None](name)(calls))
            programs.append(self.start(sys.executable, "app.py", name, env=self.worker_env))
            self.stack.callback(programs[-1].kill)
        for program in programs:
            self.assertEqual(program.wait(PATIENCE), 1, program.output())
            self.assertIn("calls are stuck", program.output())

    def test_a_job_that_holds_the_interpreter_lock_is_named(self) -> None:
        self.write("app.py", LOCKING)
        job = self.client.submit(Operation[None, None]("lock")(None))
        program = self.start(sys.executable, "app.py", env=self.worker_env)
        self.stack.callback(program.kill)
        eventually(lambda: "interpreter lock" in program.output())
        self.assertIn(job.id, program.output())
