"""Runs one attempt: the payload's conversion, middleware, the handler and the failure hooks."""

from __future__ import annotations

import asyncio
import inspect
import sys
import threading
from collections.abc import Awaitable, Callable, Coroutine, Mapping
from concurrent.futures import Future
from contextlib import AsyncExitStack, ExitStack, nullcontext, suppress
from contextvars import Context, copy_context
from dataclasses import dataclass, field
from functools import lru_cache, partial
from typing import Any, NamedTuple, TypeVar

from . import _outcome as outcome
from . import _tracing as tracing
from . import _typed as typed
from . import _wire as wire
from ._background import settle
from ._channel import Channel
from ._clock import use_real_time
from ._executor import calling_job
from ._job import Operation
from ._log import capture_records, capturing
from ._observers import Observer, Observing, log_error, sentry_scope
from ._parent import running_job
from ._task import Failure, Fatal, Task

T = TypeVar("T")

# How many operations keep the result of the search for their prefix.
ENTRIES_CACHED = 4096

Handler = Callable[[Task[Any]], Any]
Middleware = Callable[[Task[Any]], Any]
FailureHook = Callable[[Task[Any], BaseException, bool], object]


class Route(NamedTuple):
    operation: Operation[Any, Any]
    handler: Handler


@dataclass
class Registry:
    """The application's code, as registered with a worker."""

    routes: dict[str, Route] = field(default_factory=dict)
    middleware: list[Middleware] = field(default_factory=list)
    hooks: list[FailureHook] = field(default_factory=list)
    capture_logging: bool = False


def find_entry(routes: Mapping[str, Route], operation: str) -> str:
    """Return the name of an operation's handler: its own, its longest prefix, or an empty one."""
    if operation in routes:
        return operation
    prefixes = (operation[:size] + "*" for size in range(len(operation), 0, -1))
    return next((prefix for prefix in prefixes if prefix in routes), "")


class Runner:
    """Its `run` methods return the fields of an Outcome."""

    def __init__(
        self,
        registry: Registry,
        loop: asyncio.AbstractEventLoop | None,
        has_server: bool = False,
        connect: Callable[[], Channel] | None = None,
    ) -> None:
        """Without a loop, each coroutine that a thread awaits gets a loop of its own."""
        self.routes, self._hooks, self._loop = registry.routes, registry.hooks, loop
        self._has_server, self._connect = has_server, connect
        self._django: Any = None
        self.asynchronous = {
            name
            for name, route in self.routes.items()
            if inspect.iscoroutinefunction(route.handler)
        }
        self.entry_of = lru_cache(ENTRIES_CACHED)(partial(find_entry, self.routes))
        self.notifying: set[object] = set()
        """Has an entry for each call of the failure hooks that is under way."""
        self.context = copy_context()
        """The context at startup. Each job runs in a copy."""
        self._observers: list[Observer] = [sentry_scope] if "sentry_sdk" in sys.modules else []
        if tracer := tracing.installed():
            self._observers.append(tracer.processing)
        self._captures = registry.capture_logging
        if self._captures:
            capture_records()
        self._around, self._around_async = list(registry.middleware), list(registry.middleware)
        if blocking := self.routes.keys() - self.asynchronous:
            if any(inspect.isasyncgenfunction(inspect.unwrap(m)) for m in self._around):
                remedy = "make the handler async, or the middleware a plain `def`"
                raise TypeError(f"async middleware cannot wrap {min(blocking)!r}: {remedy}")
        if uses_django():
            self._add_django_middleware()

    def _add_django_middleware(self) -> None:
        from . import _django

        self._django = _django
        caches: list[Middleware] = [_django.CachePool().around_job]
        self._around[:0] = [_django.around_job, *caches]
        self._around_async[:0] = [_django.around_async_job, *caches]

    def is_async(self, task: Task[Any]) -> bool:
        return self.entry_of(task.operation) in self.asynchronous

    def close_connections(self) -> None:
        """Close this thread's database connections. Django leaves them open when a thread ends."""
        if self._django:
            with suppress(Exception):  # a broken connection is as good as closed
                self._django.connections.close_all()

    def run(self, task: Task[Any]) -> str:
        """Run a `def` handler in this thread, in a context that has no other job's variables."""
        return self.context.copy().run(self._run_observed if self._observers else self._run, task)

    async def run_in_thread(self, task: Task[Any]) -> str:
        return await asyncio.to_thread(lambda: self.run(task))

    def _run_observed(self, task: Task[Any]) -> str:
        with Observing(self._observers, task):
            return self._run(task)

    def _run(self, task: Task[Any]) -> str:
        operation, handler = self.routes[self.entry_of(task.operation)]
        task._connect = self._connect
        running_job.set(task.id)
        if self._captures:
            capturing.set(task._add_record)
        try:
            _read_payload(task, operation)
            if self._around:
                value = None
                with ExitStack() as stack:
                    for middleware in self._around:
                        stack.enter_context(middleware(task))
                    value = self._resolve(handler(task), task)
            elif (value := handler(task)) is not None:
                value = self._resolve(value, task)
        except BaseException as error:
            fields = outcome.raised(task, error)
        else:
            fields = outcome.returned(task, value, operation._result)
        if task._failure or self._observers:
            task._outcome = fields
            self._notify(task)
        return fields

    async def run_async(self, task: Task[Any]) -> str:
        """Run an `async def` handler. The caller provides an asyncio task that copies `context`."""
        with Observing(self._observers, task) if self._observers else _UNOBSERVED:
            operation, handler = self.routes[self.entry_of(task.operation)]
            task._coroutine, loop = asyncio.current_task(), asyncio.get_running_loop()
            task._connect = self._connect
            calling_job.set(task)
            running_job.set(task.id)
            if self._captures:
                capturing.set(task._add_record)
            try:
                task.check()
                _read_payload(task, operation)
                value = await (
                    self._wrapped(handler, task) if self._around_async else handler(task)
                )
            except BaseException as error:
                # Python closes an abandoned handler while it exits. That is no outcome, and a
                # failure hook's thread could not start any more, which would hang the process.
                if loop.is_closed():
                    raise
                fields = outcome.raised(task, error)
            else:
                fields = outcome.returned(task, value, operation._result)
            task._coroutine, task._outcome = None, fields
            if self._hooks and self._due_failure(task):
                with suppress(asyncio.CancelledError):  # a stop that was meant for the handler
                    await self._notify_async(task)
            return fields

    async def _notify_async(self, task: Task[Any]) -> None:
        await asyncio.wait([asyncio.wrap_future(self.notify_in_thread(task))])

    async def _wrapped(self, handler: Handler, task: Task[Any]) -> object:
        async with AsyncExitStack() as stack:
            for middleware in self._around_async:
                if hasattr(manager := middleware(task), "__aenter__"):
                    await stack.enter_async_context(manager)
                else:
                    stack.enter_context(manager)
            return await handler(task)
        return None  # middleware suppressed the exception

    def notify_in_thread(self, task: Task[Any]) -> Future[None]:
        """Call the failure hooks from an event loop, which they must not block."""
        return self._in_thread(copy_context(), lambda: self._notify(task))

    def conclude(self, task: Task[Any], failure: Failure, final: bool) -> Future[None]:
        """Log a failure and call its hooks, now that the server has said whether it is final."""

        def announce() -> None:
            outcome.log_failure(task, failure.text, final, failure.error)
            self._call_hooks(task, failure.error, final)

        return self._in_thread(failure.context, announce)

    def _in_thread(self, context: Context, work: Callable[[], None]) -> Future[None]:
        done: Future[None] = Future()

        def run() -> None:
            try:
                work()
            finally:
                self.close_connections()
                self.notifying.discard(done)
                settle(done, None)

        self.notifying.add(done)
        threading.Thread(target=context.run, args=[run], daemon=True).start()
        return done

    def _due_failure(self, task: Task[Any]) -> Failure | None:
        """Return the attempt's failure if its hooks run before it is reported."""
        failure = task._failure
        # A stuck handler's attempt has been reported by the time that the handler fails.
        if not failure or task._notified or task._concluded:
            return None
        return None if failure.likely_final and self._has_server else failure

    def _notify(self, task: Task[Any]) -> None:
        if failure := self._due_failure(task):
            task._notified = True
            self.notifying.add(task)
            self._call_hooks(task, failure.error, failure.likely_final)
            self.notifying.discard(task)

    def _call_hooks(self, task: Task[Any], error: BaseException, final: bool) -> None:
        for hook in self._hooks:
            try:
                self._resolve(hook(task, error, final), None)
            except BaseException:
                log_error("a failure hook of %s (%s) failed", task.id, task.operation)

    def _resolve(self, value: Any, stoppable: Task[Any] | None) -> Any:
        """If a plain function returned a coroutine, wait until the event loop has run it."""
        if not hasattr(type(value), "__await__"):
            return value
        if self._django:
            value = self._django.with_own_connections(value)
        value, error = self.wait_for(_captured(value, stoppable))
        if error:
            raise error
        return value

    def wait_for(self, work: Coroutine[Any, Any, T]) -> T:
        """Run a coroutine for a thread that has no event loop."""
        if self._loop:
            return asyncio.run_coroutine_threadsafe(work, self._loop).result()
        return asyncio.run(in_real_time(work))


_UNOBSERVED = nullcontext()


def uses_django() -> bool:
    return "django.db" in sys.modules and sys.modules["django.conf"].settings.configured


async def in_real_time(work: Awaitable[T]) -> T:
    use_real_time(asyncio.get_running_loop())
    return await work


async def _captured(work: Awaitable[Any], task: Task[Any] | None) -> tuple[Any, Any]:
    """Return the result and the exception, because a SystemExit would stop the event loop."""
    try:
        if task:
            task._coroutine = asyncio.current_task()
            calling_job.set(task)
            task.check()
        return await work, None
    except BaseException as error:
        return None, error
    finally:
        if task:
            task._coroutine = None


def _read_payload(task: Task[Any], operation: Operation[Any, Any]) -> None:
    try:
        task.payload = wire.decode_payload(task._lease.get("payload"))
        if operation._payload is not None:
            task.payload = typed.load(operation._payload, task.payload, "payload")
    except (ValueError, RecursionError) as error:
        raise Fatal(f"Python cannot read the payload: {error}") from None
