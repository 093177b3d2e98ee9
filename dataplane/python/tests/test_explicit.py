"""Values that must not be taken for others, and the parent of a handler's submissions."""

from __future__ import annotations

import asyncio
import json
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timedelta, timezone
from pathlib import Path
from typing import Any

from support import PATIENCE, WithServer

from fairlead import InvalidArgument, Operation, Schedule, Task, Worker
from fairlead._retry_after import header_delay

send = Operation[Any, Any]("send")


class Explicit(WithServer):
    def test_a_zero_is_not_the_default(self) -> None:
        zeros: dict[str, Any] = dict(attempts_max=0, timeout=0, retention=timedelta(0), cost=0)
        zeros.update(backoff=(0, 1), concurrency=0, delay_max=1e-9)
        for name, value in zeros.items():
            with self.subTest(name), self.assertRaisesRegex(InvalidArgument, name):
                send(1, **{name: value})

        job = self.client.job("job_00000000-0000-7000-8000-000000000001")
        for call in (
            lambda: Operation("send", attempts_max=0),
            lambda: self.client.submit(send(1, concurrency={"db": 0})),
            lambda: self.client.create_batch("b", retention=0),
            lambda: job.retry(attempt_timeout=0),
            lambda: Schedule("s", send(1), every=60, catch_up_window=0),
            lambda: Schedule("s", send(1), every_weeks=1, weekdays=[], local_time="09:00"),
            lambda: Worker(classes=[]),
        ):
            self.assertRaises(InvalidArgument, call)

    def test_an_empty_filter_does_not_list_everything(self) -> None:
        empty: dict[str, Any] = dict(operation="", states=iter([]), labels={})
        for name, value in empty.items():
            with self.assertRaisesRegex(InvalidArgument, name):
                list(self.client.jobs(**{name: value}))

    def test_retry_after_is_read_as_in_the_other_sdks(self) -> None:
        path = Path(__file__).parents[3] / "e2e/sdk/testdata/retry-after.json"
        now = datetime(2026, 1, 1, tzinfo=timezone.utc)
        for header, seconds in json.loads(path.read_text()).items():
            self.assertEqual(header_delay(header, now), max(1, seconds), header)

    def test_a_parent_reaches_other_threads(self) -> None:
        def parent(job: Any = None) -> object:
            return json.loads((job or send(1, key="k"))._encode("r", "")).get("parentJobId")

        def in_threads(task: Task[Any]) -> object:
            assert parent(send(1)) is None
            with ThreadPoolExecutor() as pool:
                made_here = pool.submit(parent, send(1, key="k"))
                child = pool.submit(lambda: parent(task.child(send(1, key="k"))))
            return [made_here.result(), child.result()]

        async def on_loop(task: Task[Any]) -> object:
            in_executor = asyncio.get_running_loop().run_in_executor(None, parent)
            return [await asyncio.to_thread(parent), await in_executor]

        worker = Worker()
        worker.on("threads")(in_threads)
        worker.on("loop")(on_loop)
        with self.server.working(worker):
            for name in "threads", "loop":
                job = self.client.submit(Operation[None, Any](name, attempts_max=1)(None))
                self.assertEqual(job.result(PATIENCE), [job.id] * 2)
        self.assertIsNone(parent())
