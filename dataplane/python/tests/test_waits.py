"""Waits in Python. e2e/sdk has the cases that all SDKs share."""

from __future__ import annotations

import asyncio
import unittest
import warnings
from dataclasses import dataclass, replace
from typing import Any

from support import PATIENCE, WithServer, eventually

from fairlead import Fatal, Operation, Task, Worker, testing


@dataclass
class Rows:
    count: int


sync = Operation[None, Any]("sync")
page = Operation("page", payload=int, result=Rows)


def worker_of(handler: Any) -> Worker:
    worker = Worker()
    worker.on(sync)(handler)
    worker.on(page)(lambda task: Rows(10 * task.payload))
    return worker


def run(handler: Any, **options: Any) -> testing.Outcome[Any]:
    return testing.run(worker_of(handler), sync(None), **options)


def sum_pages(task: Task[None]) -> int:
    try:
        pages = task.wait_for("pages", lambda: map(page, [1, 2]), timeout=3600)
    except Exception:
        raise Fatal("a wait is no error")
    if task.wait("approval").timed_out or pages.timed_out:
        raise Fatal("too late")
    return sum(job.result.count for job in pages.jobs(page) if job.result) - pages.failed


class WithoutServer(unittest.TestCase):
    def test_step_by_step(self) -> None:
        first = run(sum_pages)
        self.assertEqual(first.state, "waiting")
        self.assertEqual(first.wait, testing.Wait("pages", [], ["wait:job_test:pages"], 3600))
        self.assertEqual([child.payload for child in first.children], [1, 2])

        one, two = first.children
        waits: Any = {"pages": [replace(one, result=Rows(40)), replace(two, error="no paper")]}
        second = run(sum_pages, waits=waits)
        self.assertEqual((second.wait.name, second.children), ("approval", []))
        self.assertEqual(run(sum_pages, waits={**waits, "approval": "woken"}).result, 39)
        self.assertEqual(run(sum_pages, waits={**waits, "approval": "timed_out"}).state, "failed")

        late: Any = {"pages": [replace(one, unfinished=True)], "approval": "woken"}
        self.assertEqual(str(run(sum_pages, waits=late).error), "too late")

    def test_keys_outlast_a_deployment(self) -> None:
        jobs = [page(1), page(1, key="mine"), page(1, labels={"batchId": "x"})]
        children = run(lambda task: task.wait_for("pages", lambda: jobs)).children
        derived = "wait:61a97968328c5674c3c7a08647c00eb3:"
        self.assertEqual([c.job.key for c in children], [derived + "1", "mine", derived + "2"])

    def test_empty_bytes_are_a_payload(self) -> None:
        outcome = run(lambda task: task.wait_for("a", lambda: [Operation("raw")(b"")]))
        self.assertEqual(outcome.children[0].payload, b"")

    def test_async_children(self) -> None:
        async def listed() -> Any:
            return [page(1)]

        async def generated() -> Any:
            yield page(1)

        for children in listed, generated, lambda: [page(1)]:

            async def handler(task: Task[None]) -> None:
                await asyncio.gather(task.wait_for_async("a", children), asyncio.sleep(0))

            outcome = run(handler)
            self.assertEqual((outcome.state, len(outcome.children)), ("waiting", 1))

    def test_mistakes_are_fatal(self) -> None:
        async def blocking(task: Task[None]) -> None:
            task.wait_for("a", list)

        async def unawaited(task: Task[None]) -> None:
            task.wait_for_async("a", list)

        for handler, cause in [
            (blocking, "wait_for_async"),
            (unawaited, "await it"),
            (lambda task: task.wait_for("a", [page(1)]), "is not a function"),
            (lambda task: task.wait_for("a", lambda: asyncio.sleep(0)), "returned a coroutine"),
            (lambda task: task.wait_for("a", lambda: [page(1, batch="b")]), "job.batch"),
            (lambda task: task.wait_for("a", lambda: [page("one")]), "job.payload"),
            (lambda task: task.wait("a", jobs="job_1"), "give a list"),
            (lambda task: task.wait("a", timeout=-1), "wait.timeout"),
            (lambda task: task.wait("a\n"), "wait.name"),
        ]:
            with self.subTest(cause), warnings.catch_warnings(), self.assertLogs("fairlead"):
                warnings.simplefilter("ignore", RuntimeWarning)
                outcome = run(handler)
                self.assertEqual(outcome.state, "failed")
                self.assertIn(cause, str(outcome.error))

    def test_timeout_may_pass_during_its_wait(self) -> None:
        outcome = run(lambda task: task.wait("a", timeout=-1).timed_out, waits={"a": "timed_out"})
        self.assertIs(outcome.result, True)


class OnServer(WithServer):
    def test_job_shows_its_waits(self) -> None:
        with self.server.working(worker_of(sum_pages)):
            job = self.client.submit(sync(None))
            eventually(lambda: len(job.info().waits) == 2)
            waits = [(wait.name, wait.result, wait.succeeded) for wait in job.info().waits]
            self.assertEqual(waits, [("pages", "finished", 2), ("approval", "pending", 0)])

            self.assertTrue(job.run_now())
            self.assertEqual(job.result(PATIENCE), 30)
            self.assertFalse(job.info().wake_up_pending)
