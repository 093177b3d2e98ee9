"""What reaches an attempt's log."""

from __future__ import annotations

import asyncio
import logging
import unittest
from concurrent.futures import ThreadPoolExecutor
from typing import NoReturn

from fairlead import Fatal, Operation, Task, Worker, testing

SAY = Operation[str, None]("say")
library = logging.getLogger("test_log.library")
library.addHandler(logging.NullHandler())
library.propagate = False


class Logs(unittest.IsolatedAsyncioTestCase):
    async def test_concurrent_handlers_keep_their_own_records(self) -> None:
        worker = Worker(capture_logging=True)

        @worker.on(SAY)
        async def say(task: Task[str]) -> None:
            for _ in range(3):
                library.warning("%s speaks", task.payload)
                await asyncio.to_thread(library.warning, "%s in a thread", task.payload)

        names = ["acme", "globex"]
        outcomes = await asyncio.gather(*[testing.run_async(worker, SAY(name)) for name in names])
        for name, outcome in zip(names, outcomes):
            self.assertEqual((outcome.log.count(name), outcome.log.count("\n")), (6, 6))

    def test_the_application_keeps_control_of_logging(self) -> None:
        def say(task: Task[str]) -> None:
            library.warning("private")
            library.info("below the level")
            with ThreadPoolExecutor(1) as thread:
                thread.submit(task.logger.debug, "public \ud83e")

        handlers = list(logging.getLogger().handlers)
        for capture in (True, False):
            worker = Worker(capture_logging=capture)
            worker.on(SAY)(say)
            log = testing.run(worker, SAY("")).log
            self.assertEqual(("private" in log, log.count("public ?")), (capture, 1))
            self.assertNotIn("below", log)
        self.assertEqual(logging.getLogger().handlers, handlers)

    async def test_a_shared_task_logs_into_no_job(self) -> None:
        worker, outgoing = Worker(), asyncio.Queue[str]()

        async def send() -> None:
            library.warning("sending to %s", await outgoing.get())

        @worker.on(SAY)
        async def say(task: Task[str]) -> None:
            if task.tenant == "acme":
                await asyncio.create_task(send())
            else:
                outgoing.put_nowait(task.payload)

        runs = [testing.run_async(worker, SAY("secret"), tenant=t) for t in ("acme", "globex")]
        self.assertEqual([outcome.log for outcome in await asyncio.gather(*runs)], ["", ""])

    def test_children_write_to_the_log_through_the_applications_filters(self) -> None:
        def redact(record: logging.LogRecord) -> bool:
            record.msg = record.msg.replace("secret", "***")
            return True

        logging.getLogger("fairlead.task").addFilter(redact)
        self.addCleanup(logging.getLogger("fairlead.task").removeFilter, redact)
        worker = Worker()
        worker.on(SAY)(lambda task: task.logger.getChild("db").debug(task.payload))
        self.assertIn("fairlead.task.db: a ***", testing.run(worker, SAY("a secret")).log)

    def test_a_log_filter_that_raises_changes_no_outcome(self) -> None:
        def broken(_: object) -> NoReturn:
            raise Fatal("out of paper")

        logging.getLogger("fairlead").addFilter(broken)
        self.addCleanup(logging.getLogger("fairlead").removeFilter, broken)
        worker = Worker()
        worker.on(SAY)(broken)
        worker.on_failure(lambda task, *_: broken(task))
        self.assertEqual(testing.run(worker, SAY("")).state, "failed")
