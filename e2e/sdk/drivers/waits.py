"""The driver's handlers that wait. gowaits_test.go is their model."""

from __future__ import annotations

import asyncio
import os
from collections.abc import AsyncIterator, Callable, Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

from fairlead import Fatal, JobInfo, JobSpec, Operation, Task, Waited, Worker

CRASH_CODE = 7
NOTHING = Waited(0, 0, 0, woken=False, timed_out=False)

Fields = dict[str, Any]


def double(task: Task[int]) -> int:
    if task.payload < 0:
        raise Fatal("out of paper")
    return 2 * task.payload


def create_once(path: str | None) -> bool:
    if not path or Path(path).exists():
        return False
    Path(path).touch()
    return True


def absent(path: str | None) -> bool:
    return bool(path) and not os.path.exists(str(path))


def report(waited: Waited, jobs: Iterable[JobInfo[Any]]) -> Fields:
    counts = {name: getattr(waited, name) for name in ("succeeded", "failed", "unfinished")}
    ends = {"woken": waited.woken, "timedOut": waited.timed_out}
    sums = {"payloads": 0, "results": 0}
    for job in jobs:
        sums["payloads"] += job.payload
        sums["results"] += job.result or 0
    return {**counts, **ends, **sums}


class Waiter:
    """One run of the operation waiter."""

    def __init__(self, task: Task[Fields], emit: Callable[..., None]) -> None:
        self.task, self.emit, self.plan = task, emit, task.payload
        self.reports: list[Fields] = []

    def run(self) -> list[Fields]:
        if self.plan.get("iterate"):
            self.task.iterate([], self.step)
        while len(self.reports) < len(self.plan["steps"]):
            self.step(self.reports)
        return self.finish()

    async def run_async(self) -> list[Fields]:
        if self.plan.get("iterate"):
            await self.task.iterate_async([], self.step_async)
        while len(self.reports) < len(self.plan["steps"]):
            await self.step_async(self.reports)
        return self.finish()

    def step(self, before: list[Fields]) -> list[Fields] | None:
        step, waited = self.begin(before), NOTHING
        while absent(step.get("hold")):
            self.task.sleep(0.02)

        with suppress(*[BaseException] if step.get("swallow") else []):
            if step["for"] == "children":
                name, timeout = step["name"], step.get("timeout")
                waited = self.task.wait_for(name, lambda: self.children(step), timeout=timeout)
            else:
                waited = self.wait(step)
        return self.advance(before, report(waited, waited.jobs()))

    async def step_async(self, before: list[Fields]) -> list[Fields] | None:
        step, waited = self.begin(before), NOTHING
        while absent(step.get("hold")):
            await asyncio.sleep(0.02)

        async def children() -> AsyncIterator[JobSpec[Any]]:
            for child in self.children(step):
                yield child

        with suppress(*[BaseException] if step.get("swallow") else []):
            if step["for"] == "children":
                name, timeout = step["name"], step.get("timeout")
                waited = await self.task.wait_for_async(name, children, timeout=timeout)
            else:
                waited = self.wait(step)
        return self.advance(before, report(waited, [job async for job in waited.jobs_async()]))

    def begin(self, before: list[Fields]) -> Fields:
        step: Fields = self.plan["steps"][len(before)]
        self.emit(id=self.task.id, state=f"at {step['name']}")
        self.task.progress(0.5, step["name"])
        return step

    def advance(self, before: list[Fields], latest: Fields) -> list[Fields] | None:
        self.reports = [*before, latest]
        return self.reports if len(self.reports) < len(self.plan["steps"]) else None

    def finish(self) -> list[Fields]:
        if absent(self.plan.get("failUntil")):
            raise Fatal("not yet")
        return self.reports

    def wait(self, step: Fields) -> Waited:
        options: Fields = {"timeout": step.get("timeout")}
        if step["for"] == "jobs":
            options.update(jobs=step["jobs"] or [], batches=step["batches"] or [])
        elif step["for"] == "itself":
            options.update(jobs=[self.task.id])
        if "until" not in step:
            return self.task.wait(step["name"], **options)

        waited = NOTHING
        while absent(step["until"]) and not waited.timed_out:
            waited = self.task.wait(step["name"], **options)
        return waited

    def children(self, step: Fields) -> Iterator[JobSpec[Any]]:
        self.emit(id=self.task.id, state=f"listing {step['name']}")
        operation = Operation[int, int](step.get("operation", "double"))
        options = {
            "labels": {"run": str(self.task.attempt)},
            "sequence": step.get("sequence"),
            "concurrency": {step["concurrency"]: 1} if "concurrency" in step else None,
        }

        payloads = (step["children"] or [])[:: 1 if self.task.attempt % 2 else -1]
        for count, payload in enumerate(payloads, 1):
            if count == len(payloads) and create_once(step.get("failOnce")):
                raise OSError("the list broke off")
            if count == len(payloads) and create_once(step.get("crashOnce")):
                os._exit(CRASH_CODE)
            yield operation(payload, **options)


def add_handlers(worker: Worker, asynchronous: bool, emit: Callable[..., None]) -> None:
    async def waiter_async(task: Task[Fields]) -> list[Fields]:
        return await Waiter(task, emit).run_async()

    worker.on("double")(double)
    worker.on("waiter")(waiter_async if asynchronous else lambda task: Waiter(task, emit).run())
