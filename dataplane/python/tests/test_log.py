"""What reaches an attempt's log."""

from __future__ import annotations

import asyncio
import logging
import unittest
from concurrent.futures import ThreadPoolExecutor

from fairlead import Operation, Task, Worker, testing

SAY = Operation[str, None]("say")
library = logging.getLogger("test_log.library")
library.addHandler(logging.NullHandler())
library.propagate = False


class Logs(unittest.IsolatedAsyncioTestCase):
    async def test_concurrent_handlers_keep_their_own_records(self) -> None:
        worker = Worker()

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
