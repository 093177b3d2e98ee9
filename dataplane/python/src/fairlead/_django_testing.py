"""Runs handlers inside a Django TestCase."""

from __future__ import annotations

from collections.abc import Coroutine
from typing import Any

from asgiref.sync import async_to_sync, sync_to_async

from ._django import around_job
from ._runner import Runner, in_real_time
from ._task import Task


class TestCaseRunner(Runner):
    """Runs all blocking code in the test's thread, whose connection has the test's transaction."""

    def _add_django_middleware(self) -> None:
        self._around.insert(0, around_job)

    def wait_for(self, work: Coroutine[Any, Any, Any]) -> Any:
        return async_to_sync(in_real_time)(work)

    async def run_in_thread(self, task: Task[Any]) -> Any:
        return await sync_to_async(self.run)(task)

    async def _notify_async(self, task: Task[Any]) -> None:
        await sync_to_async(self._notify)(task)
