"""Return values that cannot be stored."""

from __future__ import annotations

import asyncio
import io
import math
import os
from collections import deque
from dataclasses import make_dataclass
from itertools import starmap
from typing import Any

from support import PATIENCE, WithServer

from fairlead import Operation, Worker, testing

send = Operation[int, Any]("send")


def returning(values: list[Any], operation: Operation[int, Any] = send) -> Worker:
    worker = Worker()
    worker.on(operation)(lambda task: values[task.payload])
    return worker


class Results(WithServer):
    def test_finished_work_succeeds_without_its_result(self) -> None:
        circle: list[object] = []
        circle.append(circle)
        values = [circle, object(), io.BytesIO(), {"ids": {1}}, math.nan, {(1, 2): 3}]
        program = os.getenv("FAIRLEAD_BINARY", "fairlead")

        with self.assertLogs("fairlead"), self.server.working(returning(values)):
            for index in range(len(values)):
                job = self.client.submit(send(index))
                self.assertIsNone(job.result(PATIENCE))
                log = self.finish(program, "job", "logs", job.id, "--tenant=acme")
                self.assertRegex(log, "without a result.*no JSON form")

    def test_work_that_has_not_run_fails(self) -> None:
        unawaited = asyncio.sleep(0)
        self.addCleanup(unawaited.close)

        lazy = (n for n in [1]), map(print, [1]), filter(print, [1]), starmap(print, [[1]])
        hidden = {"response": object(), "sent": [unawaited]}, [math.nan, unawaited], {unawaited}
        held = {unawaited: 1}, {1: unawaited}.values(), deque([unawaited])
        receipt = make_dataclass("Receipt", ["sent"])(unawaited)
        for value in [unawaited], receipt, *lazy, *hidden, *held:
            with self.assertLogs("fairlead"):
                self.assertEqual(testing.run(returning([value]), send(0)).state, "failed")

    def test_a_declared_result_is_required(self) -> None:
        total = Operation("total", payload=int, result=float)
        for value in object(), math.nan:
            with self.assertLogs("fairlead"):
                self.assertEqual(testing.run(returning([value], total), total(0)).state, "failed")
