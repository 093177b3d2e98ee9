"""The worker as its user sees it: settings, handlers, start and stop."""

from __future__ import annotations

import asyncio
import inspect
import os
import re
import socket
import ssl
import sys
import traceback
from collections.abc import Awaitable, Callable, Iterable, Mapping
from contextlib import asynccontextmanager, contextmanager
from functools import cache
from typing import Any, NoReturn, Protocol, TypeVar, overload

from . import _background as background
from . import _executor
from . import _green as green
from . import _health as health
from . import _signals as signals
from . import _wire as wire
from ._channel import Channel
from ._client import RETRY_FOR_DEFAULT
from ._clock import monotonic, use_real_time
from ._endpoint import Endpoint, resolve
from ._errors import FairleadError, WorkerStuck, bad_field, check_range
from ._job import JobClass, Operation
from ._member import EXIT_FINAL, Member
from ._runner import FailureHook, Handler, Middleware, Registry, Route, Runner
from ._session import Session, Settings, log
from ._settings import duration, flag, number, setting, words
from ._task import Task, in_event_loop
from ._transport import Transport
from ._wire import Duration

P = TypeVar("P")
R = TypeVar("R")
H = TypeVar("H", bound=Handler)
M = TypeVar("M", bound=Middleware)
F = TypeVar("F", bound=FailureHook)

SLOTS_MAX = 1000
# With fewer, the cell has no slot to keep for short jobs while long ones run.
SLOTS_DEFAULT_MIN = 4
PREFETCH_DEFAULT = 2
PREFETCH_TIME_DEFAULT = 0.004
# How long a process of a pool has for its exit handlers before it is killed.
EXIT_GRACE = 10.0
NAME_BYTES_MAX = 128
OPERATIONS_LOGGED = 20


class _Decorator(Protocol[P, R]):
    @overload
    def __call__(  # type: ignore[misc]  # the overloads overlap only if R is awaitable
        self, handler: Callable[[Task[P]], Awaitable[R]]
    ) -> Callable[[Task[P]], Awaitable[R]]:
        ...

    @overload
    def __call__(self, handler: Callable[[Task[P]], R]) -> Callable[[Task[P]], R]:
        ...


class Worker:
    """Leases jobs and runs their handlers."""

    def __init__(
        self,
        addr: str | None = None,
        token: str | None = None,
        *,
        slots: int | None = None,
        prefetch: int | None = None,
        prefetch_time: Duration | None = None,
        name: str | None = None,
        cell: str | None = None,
        labels: Mapping[str, str] | None = None,
        group: int | None = None,
        classes: Iterable[JobClass] | None = None,
        lease_duration: Duration | None = None,
        drain_timeout: Duration | None = None,
        stop_grace: Duration = 10,
        timeout_grace: Duration = 10,
        stop_at_lease_end: bool | None = None,
        health_listen: str | None = None,
        capture_logging: bool = False,
        ca_file: str | os.PathLike[str] | None = None,
        ssl_context: ssl.SSLContext | None = None,
        allow_plain: bool | None = None,
    ) -> None:
        """Make a worker. It looks for its server when it starts, in the same way as a `Client`.

        Settings that are left out come from the same FAIRLEAD_WORKER_* variables as those of
        `fairlead worker`, such as FAIRLEAD_WORKER_DRAIN_TIMEOUT=2m.

        Args:
            slots: How many jobs run at once. By default FAIRLEAD_WORKER_SLOTS, or one for each
                processor and at least 4.
            prefetch: How many more it holds, so that a free slot does not wait for the network. By
                default 2, and more of very short jobs. A number without `prefetch_time` is fixed.
            prefetch_time: Hold as many as it starts in this time, from `prefetch` up to 256. Give
                0.001 to 1, or 0 for a fixed prefetch; 0.004 by default.
            name: For people; the host's name by default.
            cell: Pins the worker to one cell; FAIRLEAD_WORKER_CELL by default. Without `cell` and
                `group`, it normally serves all cells.
            labels: Lets it serve cells that have these labels, such as {"residency": "eu"}. By
                default FAIRLEAD_WORKER_LABEL, a comma-separated list of key=value.
            group: Its worker group, in a cell that deals groups to tenants.
            classes: The classes it serves; both by default.
            lease_duration: How long after its last sign of life its jobs go to other workers; 30
                seconds by default.
            drain_timeout: How long running jobs may go on after a request to stop; 30 seconds by
                default.
            stop_grace: How long handlers then have to return.
            timeout_grace: How long a handler has to return after its timeout. Its attempt then
                fails, and its slot is out of service until it returns. A handler that ignores its
                cancellation for this long is logged as stuck, but does not end the worker.
            stop_at_lease_end: Stop handlers whose leases could not be extended, for work that must
                not overlap. By default they go on while the server is out of reach.
            health_listen: An address such as ":8081" for the probes /-/health and /-/ready;
                FAIRLEAD_WORKER_HEALTH_LISTEN by default.
            capture_logging: Also copy the records of all other loggers to the attempt's log, which
                the job's tenant can read. Warning: this can show one tenant's data to another. A
                shared background task or a finalizer logs into the job in whose context it runs,
                and the redaction of your log handlers and formatters is skipped.
        """
        if slots is None:
            slots = setting(None, "WORKER_SLOTS", number, 0) or max(
                SLOTS_DEFAULT_MIN, os.cpu_count() or 1
            )
        prefetch = setting(prefetch, "WORKER_PREFETCH", number, None)
        growth = PREFETCH_TIME_DEFAULT if prefetch is None else 0
        ahead = duration(prefetch_time, "WORKER_PREFETCH_TIME", growth)
        if prefetch is None:
            prefetch = PREFETCH_DEFAULT
        lease = wire.seconds("lease_duration", duration(lease_duration, "WORKER_LEASE", 30))
        drain = wire.seconds("drain_timeout", duration(drain_timeout, "WORKER_DRAIN_TIMEOUT", 30))
        grace = wire.seconds("stop_grace", stop_grace)
        overtime = wire.seconds("timeout_grace", timeout_grace)
        if horizon := wire.seconds("prefetch_time", ahead):
            check_range("prefetch_time", horizon, 0.001, 1)
        check_range("slots", slots, 1, SLOTS_MAX)
        check_range("prefetch", prefetch, 0, SLOTS_MAX)
        check_range("lease_duration", lease, 5, 3600)
        check_range("drain_timeout", drain, 0, 24 * 3600)
        check_range("stop_grace", grace, 0, 3600)
        check_range("timeout_grace", overtime, 0, 3600)
        served: list[str] = words(os.getenv("FAIRLEAD_WORKER_CLASS", ""))
        if classes is not None and not (served := [*classes]):
            raise bad_field("classes", "is empty: give at least one, or None for both")
        offer = {
            "worker": name or os.getenv("FAIRLEAD_WORKER_NAME") or _default_name(),
            "slots": slots,
            "prefetch": prefetch,
            "group": setting(group, "WORKER_GROUP", number, 0),
            "classes": [wire.encode_class("classes", c) for c in served],
            "leaseDuration": f"{lease:.3f}s",
        }
        strict = setting(stop_at_lease_end, "WORKER_STOP_AT_LEASE_END", flag, False)
        address = health.parse_address(setting(health_listen, "WORKER_HEALTH_LISTEN", str, ""))
        self._settings = Settings(
            offer, horizon, lease, drain, grace, overtime, strict, _labels(labels), address
        )
        self._connect: Callable[[], Transport] = lambda: Transport(
            resolve("worker", addr, token, ca_file, ssl_context, allow_plain),
            cell or os.getenv("FAIRLEAD_WORKER_CELL"),
        )
        # The key is the worker's own, except under `fairlead dev`, whose worker key cannot submit.
        self._children_endpoint: Callable[[], Endpoint] = lambda: resolve(
            "application", addr, token, ca_file, ssl_context, allow_plain
        )
        self._registry = Registry(capture_logging=capture_logging)
        self._member: Member | None = None
        self._session: Session | None = None
        self._own_loop: asyncio.AbstractEventLoop | None = None
        self._stops = 0

    @overload
    def on(self, operation: Operation[P, R]) -> _Decorator[P, R]:
        ...

    @overload
    def on(self, operation: str) -> Callable[[H], H]:
        ...

    def on(self, operation: Operation[Any, Any] | str) -> Any:
        """Decorate the handler of an operation: a `def` or `async def` that takes a Task.

        A name that ends in *, such as "mail.*", stands for all operations with that prefix. A job
        goes to the handler of its own operation, or else to that of the longest prefix.
        """
        if not isinstance(operation, (Operation, str)):
            raise TypeError('name the operation: @worker.on("invoice.export")')
        defined = Operation[Any, Any](operation) if isinstance(operation, str) else operation

        def register(handler: H) -> H:
            if defined.name in self._idle_registry().routes:
                raise bad_field("operation", f"{defined.name!r} already has a handler")
            self._registry.routes[defined.name] = Route(defined, handler)
            return handler

        return register

    def use(self, middleware: M) -> M:
        """Wrap every handler in middleware. The first that is added is the outermost.

        Middleware takes the Task and returns a context manager, or is a generator that yields once.
        It may catch or replace the handler's exception. Async middleware needs async handlers.
        """
        manager: Any = middleware
        if inspect.isgeneratorfunction(middleware):
            manager = contextmanager(manager)
        elif inspect.isasyncgenfunction(middleware):
            manager = asynccontextmanager(manager)
        elif inspect.iscoroutinefunction(middleware):
            raise TypeError("middleware must `yield` once, where the handler is to run")
        self._idle_registry().middleware.append(manager)
        return middleware

    def on_failure(self, hook: F) -> F:
        """Call `hook(task, error, final)` after each failed attempt, including timeouts.

        `final` means that the server has failed the job. So after a fatal error or the last
        attempt, the hook runs once the server has answered, and otherwise before the failure is
        reported. After a RetryAfter, it runs a second time with `final` if the job has failed.

        The hook may be a `def` or an `async def`, and its own exceptions are logged. The worker
        waits for it for 5 seconds. It cannot run for an attempt whose process died.
        """
        self._idle_registry().hooks.append(hook)
        return hook

    def _idle_registry(self) -> Registry:
        if self._session:
            raise RuntimeError("the worker is running: add handlers before it starts")
        return self._registry

    def run(self) -> None:
        """Work until `stop` is called. In the main thread, Ctrl-C and SIGTERM call it.

        Raises FairleadError if the server refuses this worker for good, and WorkerStuck if half of
        the slots are stuck past their timeouts.

        If a handler blocks the event loop so that this method cannot return, or leaves work running
        that holds up Python's exit, the process ends with status 1.
        """
        if in_event_loop():
            raise RuntimeError("an event loop is running: use `await worker.serve()`")
        if member := Member.attach():
            self._run_in_pool(member)
        self._run()

    def _run(self) -> None:
        # asyncio.run would wait for ever for a handler that ignores its cancellation.
        loop = self._own_loop = asyncio.new_event_loop()
        use_real_time(loop)
        try:
            with signals.calling(self.stop), green.private_loop():
                _run_to_completion(loop.create_task(self.serve()))
        finally:
            loop.close()

    def _run_in_pool(self, member: Member) -> NoReturn:
        self._member, member.status = member, health.Status.DISCONNECTED
        if self._settings.health and not os.getenv("FAIRLEAD_WORKER_HEALTH_LISTEN"):
            log.warning("health_listen has no effect in a pool: use --health-listen")
        try:
            self._run()
        except (FairleadError, WorkerStuck) as error:
            log.error("the worker has stopped: %s", error)
            sys.exit(1 if isinstance(error, WorkerStuck) else EXIT_FINAL)
        finally:
            member.deadline = monotonic() + EXIT_GRACE
        sys.exit(0)

    async def serve(self) -> None:
        """Like `run`, on your event loop and without signal handlers. Cancelling calls `stop`."""
        if self._session:
            raise RuntimeError("the worker is already running")
        if not self._registry.routes:
            raise RuntimeError("the worker has no handler: add one with @worker.on(operation)")
        transport, member = self._connect(), self._member
        connect = cache(lambda: Channel(self._children_endpoint(), RETRY_FOR_DEFAULT))
        loop = asyncio.get_running_loop()
        runner = Runner(self._registry, loop, has_server=True, connect=connect)

        def stops() -> int:
            # A service manager may signal the supervisor and its processes at the same time.
            return max(min(self._stops, 1), member.requested_stops()) if member else self._stops

        session = Session(
            transport, self._settings, runner, stops, member, self._watch_executor(runner)
        )
        address = None if member else self._settings.health
        with health.serving(address, session.status), background.waiting():
            _log_start(list(runner.routes), self._settings.offer["slots"], transport.server)
            await self._await_session(session)

    def _watch_executor(self, runner: Runner) -> _executor.Executor | None:
        loop = asyncio.get_running_loop()
        if loop is not self._own_loop:
            return _executor.adopt(loop) if runner.asynchronous else None

        executor = _executor.install(loop)
        executor.after_call = runner.close_connections
        return executor

    async def _await_session(self, session: Session) -> None:
        self._session = session
        ended = asyncio.wrap_future(asyncio.run_coroutine_threadsafe(session.run(), session.loop))
        cancelled = None
        while not ended.done():
            try:
                await asyncio.wait([ended])
            except asyncio.CancelledError as error:
                cancelled = error
                self.stop()
        self._session, self._stops = None, 0
        ended.result()
        if cancelled:
            raise cancelled

    def stop(self) -> None:
        """Take no new job and let running ones end. A second call stops those too.

        It returns at once, and any thread may call it.
        """
        self._stops += 1
        if session := self._session:
            session.wake()


def _run_to_completion(serving: asyncio.Task[None]) -> None:
    """Run the task's event loop, and resume it when another task calls sys.exit.

    asyncio stops the loop in that case, which would abandon every tenant's running jobs. The task
    also keeps the exception, so the handler that awaits it fails as usual.
    """
    while True:
        try:
            return serving.get_loop().run_until_complete(serving)
        except SystemExit as error:
            frames = traceback.walk_tb(error.__traceback__)
            in_task = any(frame.f_code.co_flags & inspect.CO_COROUTINE for frame, _ in frames)
            if serving.done() or not in_task:  # for example, the application's signal handler
                raise
            log.warning("an asyncio task called sys.exit; the worker continues until worker.stop()")


def _log_start(operations: list[str], slots: int, server: str) -> None:
    names = ",".join(operations[:OPERATIONS_LOGGED])
    if len(operations) > OPERATIONS_LOGGED:
        names += f" and {len(operations) - OPERATIONS_LOGGED} more"
    line = f"worker started: operations {names}, {slots} slots, server {server}"
    if log.hasHandlers():
        log.info("%s", line)
    else:  # Python drops INFO records until the application configures logging.
        print(f"fairlead: {line}", file=sys.stderr, flush=True)


def _default_name() -> str:
    """Windows and macOS allow host names that the server would reject."""
    name = re.sub(r"[^\w.:@-]", "-", socket.gethostname(), flags=re.ASCII).lstrip("_.:@-")
    return name[:NAME_BYTES_MAX] or "worker"


def _labels(labels: Mapping[str, str] | None) -> list[str]:
    if labels is not None:
        return [f"{key}={value}" for key, value in labels.items()]
    return words(os.getenv("FAIRLEAD_WORKER_LABEL", ""))
