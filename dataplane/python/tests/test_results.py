"""Return values that cannot be stored."""

from __future__ import annotations

import asyncio
import io
import math
import os
import sqlite3
from collections import deque
from dataclasses import make_dataclass
from decimal import Decimal
from functools import partial
from itertools import starmap
from types import MappingProxyType, SimpleNamespace
from typing import Any
from unittest import mock

from support import PATIENCE, WithServer, python_with

from fairlead import AsyncClient, Fatal, NotFound, Operation, Snooze, Worker, testing

send = Operation[int, Any]("send")


def returning(values: list[Any], operation: Operation[int, Any] = send) -> Worker:
    worker = Worker()
    worker.on(operation)(lambda task: values[task.payload])
    return worker


class Holder:
    def __init__(self, **attributes: object) -> None:
        vars(self).update(attributes)


class Slotted:
    __slots__ = "error", "unset"

    def __init__(self, error: Exception) -> None:
        self.error = error


class Results(WithServer):
    def test_finished_work_succeeds_without_its_result(self) -> None:
        circle: list[object] = []
        circle.append(circle)
        values = [circle, object(), io.BytesIO(), {"ids": {1}}, math.nan, {(1, 2): 3}]
        values.append({"rows": 3, "total": Decimal("9.90")})
        program = os.getenv("FAIRLEAD_BINARY", "fairlead")

        with self.assertLogs("fairlead"), self.server.working(returning(values)):
            for index in range(len(values)):
                job = self.client.submit(send(index))
                self.assertRaises(NotFound, job.result, PATIENCE)
                with self.assertRaisesRegex(NotFound, "succeeded.*no JSON form") as raised:
                    self.client.job(job.id).result(PATIENCE)
                self.assertEqual(raised.exception.reason, "RESULT_NOT_STORED")

                info = job.info()
                self.assertEqual((info.state, info.result), ("succeeded", None))
                self.assertIn("no JSON form", info.result_error)
                log = self.finish(program, "job", "logs", job.id, "--tenant=acme")
                self.assertRegex(log, "without a result.*no JSON form")

    def test_every_operation_misses_its_result(self) -> None:
        with self.assertLogs("fairlead"), self.server.working(returning([object()])):
            job_id = self.client.submit(send(0)).wait(PATIENCE).id

        async def awaited(operation: Operation[Any, Any]) -> Any:
            async with AsyncClient(self.server.addr, self.server.keys["acme"]) as client:
                return await client.job(job_id, operation).result(PATIENCE)

        operations: list[Operation[Any, Any]] = [send, Operation[int, None]("send")]
        operations.append(Operation("send", payload=int, result=str))
        for operation in operations:
            self.assertRaises(NotFound, self.client.job(job_id, operation).result, PATIENCE)
            self.assertRaises(NotFound, asyncio.run, awaited(operation))

    def test_an_empty_result_is_no_error(self) -> None:
        values: list[Any] = [None, b"", "", {}]
        with self.server.working(returning(values)):
            for index, value in enumerate(values):
                self.assertEqual(self.client.submit(send(index)).result(PATIENCE), value)

    def test_a_library_object_does_not_fail_its_job(self) -> None:
        database = sqlite3.connect(":memory:")
        self.addCleanup(database.close)
        retried = Holder(raw=Holder(history=[OSError("the first try")]), _last=OSError())
        hooked = Holder(hooks=[print], chunks=(n for n in [1]))

        for value in retried, hooked, database.execute("select 1"), mock.MagicMock():
            with self.subTest(value), self.assertLogs("fairlead"):
                outcome = testing.run(returning([value]), send(0))
                self.assertEqual((outcome.state, outcome.result), ("succeeded", None))
                self.assertIn("no JSON form", outcome.result_error)

    def test_a_result_that_holds_an_error_fails(self) -> None:
        error = ValueError("not sent")
        itself = error, Fatal("not sent"), ValueError, Snooze(1), [asyncio.CancelledError()]
        collected = [None, error], {"total": Decimal(1), "mails": {"a": error}}, (object(), error)
        receipt = make_dataclass("Receipt", ["error"])
        records = [receipt(receipt(error))], SimpleNamespace(last=Holder(error=error))
        objects = Holder(errors=[error]), [Slotted(error)], MappingProxyType({"a": error})

        for value in *itself, *collected, *records, *objects:
            with self.subTest(value), self.assertLogs("fairlead"):
                self.assertEqual(testing.run(returning([value]), send(0)).state, "failed")

        with self.assertLogs("fairlead"):
            outcome = testing.run(returning([[object(), error]]), send(0))
        self.assertIn("ValueError: not sent", str(outcome.error))

    def test_a_function_that_was_not_called_fails(self) -> None:
        for value in returning, lambda: 1, print, self.id, partial(print, 1), [1, print]:
            with self.subTest(value), self.assertLogs("fairlead"):
                self.assertEqual(testing.run(returning([value]), send(0)).state, "failed")

    def test_a_report_may_name_a_function_or_a_class(self) -> None:
        receivers = [(returning, None)]  # as from the `send` of a Django signal
        for value in receivers, {"model": Holder, "rows": 3}, SimpleNamespace(close=print):
            with self.subTest(value), self.assertLogs("fairlead"):
                self.assertEqual(testing.run(returning([value]), send(0)).state, "succeeded")

    def test_a_query_fails_unless_it_has_run(self) -> None:
        source = """
            import django
            from django.conf import settings

            settings.configure(INSTALLED_APPS=["django.contrib.contenttypes"])
            django.setup()
            from django.contrib.contenttypes.models import ContentType
            from fairlead import Operation, Worker, testing

            rows = ContentType.objects
            evaluated = rows.all()
            evaluated._result_cache = []  # there is no database
            lazy = [rows.filter(id=1), {"ids": rows.values_list("id")}, rows.raw("select 1")]
            for value in *lazy, evaluated, ContentType(id=1):
                worker = Worker()
                worker.on("query")(lambda task: value)
                print("is", testing.run(worker, Operation("query")(None)).state)
        """
        self.write("queries.py", source)
        lines = self.finish(python_with("django"), "queries.py").splitlines()
        states = [line for line in lines if line.startswith("is ")]
        self.assertEqual(states, ["is failed"] * 3 + ["is succeeded"] * 2)

    def test_work_that_has_not_run_fails(self) -> None:
        unawaited = asyncio.sleep(0)
        self.addCleanup(unawaited.close)

        lazy = (n for n in [1]), map(print, [1]), filter(print, [1]), starmap(print, [[1]])
        hidden = {"response": object(), "sent": [unawaited]}, [math.nan, unawaited], {unawaited}
        held = {unawaited: 1}, {1: unawaited}.values(), deque([unawaited])
        receipt = make_dataclass("Receipt", ["sent"])(unawaited)
        for value in [unawaited], receipt, Holder(sent=unawaited), *lazy, *hidden, *held:
            with self.assertLogs("fairlead"):
                self.assertEqual(testing.run(returning([value]), send(0)).state, "failed")

    def test_a_declared_result_may_be_missing(self) -> None:
        total = Operation("total", payload=int, result=float)
        for value in object(), math.nan:
            with self.assertLogs("fairlead"):
                outcome = testing.run(returning([value], total), total(0))
            self.assertEqual((outcome.state, bool(outcome.result_error)), ("succeeded", True))

    def test_a_result_that_no_server_takes_is_left_out(self) -> None:
        for value in "é" * 600_000, bytes(2 << 20):
            with self.assertLogs("fairlead"):
                outcome = testing.run(returning([value]), send(0))
            self.assertEqual(outcome.state, "succeeded")
            self.assertIn("above 1 MiB", outcome.result_error)
        self.assertFalse(testing.run(returning(["é" * 500_000]), send(0)).result_error)
