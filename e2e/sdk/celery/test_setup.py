"""Setups that could go wrong silently, and decisions that need no server."""

import asyncio
import functools
import heapq
import importlib.util
import inspect
import sys
import tempfile
import types
import unittest
from pathlib import Path
from unittest import mock

from celery import VERSION, Celery, Task
from celery.contrib.testing.worker import start_worker
from celery.worker.autoscale import Autoscaler
from support import PATIENCE

import fairlead.celery as adapter
from fairlead.celery import _capacity, _checks, _log, _rate_limits, _revocations


def with_session(function):
    @functools.wraps(function)
    def wrapper(self, *args, **kwargs):
        return function(self, "session", *args, **kwargs)

    return wrapper


def transparent(function):
    @functools.wraps(function)
    def wrapper(*args, **kwargs):
        return function(*args, **kwargs)

    return wrapper


def opaque(function):
    @functools.wraps(function)
    def wrapper(self, *args, **kwargs):
        args = ("session", *args)
        return function(self, *args, **kwargs)

    return wrapper


def call(function, *args, **kwargs):
    return function(*args, **kwargs)


def call_packed(function, args, kwargs):
    return call(function, *args, **kwargs)


def call_with_session(function, task, *args):
    return function(task, "session", *args)


def call_forever(function, *args):
    return call_forever(function, *args)


def through(helper, function):
    @functools.wraps(function)
    def wrapper(*args, **kwargs):
        return helper(function, *args, **kwargs)

    return wrapper


def packing(function):
    @functools.wraps(function)
    def wrapper(*args, **kwargs):
        return call_packed(function, args, kwargs)

    return wrapper


def to_sync(function):
    """Like asgiref's `async_to_sync`, it returns an object that has no source to follow."""
    return mock.Mock(side_effect=function)


def synchronous(function):
    @functools.wraps(function)
    def wrapper(*args, **kwargs):
        return to_sync(function)(*args, **kwargs)

    return wrapper


def inserting_indirectly(function):
    """Return wrappers that insert a session in ways that the rule cannot follow."""

    def converted(self, *args):
        return to_sync(function)(self, "session", *args)

    def partial(self, *args):
        return functools.partial(function, self, "session", *args)()

    def listed(self, *args):
        extended = [self, "session", *args]
        return function(*extended)

    def sliced(*args):
        return function(args[0], "session", *args[1:])

    def added(self, *args):
        return function(*((self, "session") + args))

    def bound(self, *args):
        return functools.partial(function, self, "session")(*args)

    def inserted(*args):
        values = list(args)
        values.insert(1, "session")
        return function(*values)

    def sometimes(self, *args, **kwargs):
        if "session" in kwargs:
            return function(self, *args, **kwargs)
        return functools.partial(function, self, "session")(*args)

    class Decorator:
        def __call__(self, task, *args):
            return function(task, "session", *args)

    wraps = functools.wraps(function)
    wrappers = map(wraps, (converted, partial, listed, sliced, added, bound, inserted, sometimes))
    return [*wrappers, transparent(wraps(Decorator())), through(call_with_session, function)]


def removing(function):
    """Return wrappers that keep the caller's first argument to themselves."""

    def named(self, actor, *args):
        return to_sync(function)(self, *args)

    def fixed(self, actor, session, name, namespace):
        return function(self, session, name, namespace)

    def sliced(self, *args):
        return function(self, *args[1:])

    def unpacked(self, *args):
        _, *rest = args
        return function(self, *rest)

    def popped(self, *args):
        values = list(args)
        values.pop(0)
        return function(self, *values)

    def call_without_actor(function, task, actor, *args):
        return function(task, *args)

    class Decorator:
        def __call__(self, *args):
            return function(args[0], *args[2:])

    wraps = functools.wraps(function)
    wrappers = [wraps(each) for each in (named, fixed, sliced, unpacked, popped)]
    return [*wrappers, transparent(wraps(Decorator())), through(call_without_actor, function)]


def rearranging(function):
    """Return wrappers that keep the number of arguments, but not their meaning."""

    def swapped(self, *args):
        return function(self, args[0], args[2], args[1], args[3])

    def backwards(self, *args):
        return function(self, *reversed(args))

    def replaced(self, *args):
        args = reversed(args)
        return function(self, *args)

    def looked_up(self, session, name, key, *args):
        key = {"repo": "acme"}[key]
        return function(self, session, name, key, *args)

    return [functools.wraps(function)(each) for each in (swapped, backwards, replaced, looked_up)]


def inserting_on_one_path(function, db):
    """Return wrappers that call either the function, or a database that inserts a session."""

    def guard(*args):
        if db.atomic:
            return db.run_in_transaction(function, *args)
        return function(*args)

    def tail(*args):
        if not db.atomic:
            function(*args)
            return
        db.run_in_transaction(function, *args)

    def assigned(*args):
        if db.atomic:
            result = db.run_in_transaction(function, args)
        else:
            result = function(*args)
        return result

    def expression(*args):
        return db.run("label", function, *args) if db.atomic else function(*args)

    def fallback(*args):
        try:
            db.run_in_transaction(work=function, arguments=args)
        except OSError:
            function(*args)

    def decorated(*args):
        if db.atomic:
            return db.transactional(function)(*args)
        return function(*args)

    def helper(*args):
        if db.atomic:
            return call_with_session(function, *args)
        return call(function, *args)

    wrappers = guard, tail, assigned, expression, fallback, decorated, helper
    return [functools.wraps(function)(each) for each in wrappers]


def observing(function, observer):
    """Return wrappers that show the call to somebody else, and make it themselves."""

    def before(*args):
        observer.key = inspect.getcallargs(function, *args)
        if observer.debug:
            observer.note(function, args)
        return function(*args)

    def around(*args):
        with observer.lock(function, *args):
            return function(*args)

    def after(*args):
        result = function(*args)
        observer.note(function, *args)
        return result

    def skipping(*args):
        if observer.seen(function, args):
            return observer.note(function.__name__, args)
        return function(*args)

    def failing(*args):
        try:
            return function(*args)
        except OSError:
            observer.note("%s failed with %s", function, args)
            raise
        finally:
            observer.note(function, args)

    def reporting(*args):
        try:
            result = function(*args)
        except OSError:
            observer.failed(function, args)
            raise
        else:
            observer.succeeded(function, args)
        return result

    def locking(*args):
        try:
            observer.lock(function, args)
        except OSError:
            return None
        else:
            return function(*args)

    def both(*args):
        return call(function, *args) if observer.debug else function(*args)

    wrappers = before, around, after, skipping, failing, reporting, locking, both
    return [functools.wraps(function)(each) for each in wrappers]


DEPLOYED_WRAPPER = """
import functools

def decorate(function):
    @functools.wraps(function)
    def wrapper(self, *args):
        return function(self, {}*args)
    return wrapper
"""


class InsertingProxy:
    """Like wrapt's wrappers, it passes for the function that it wraps."""

    __class__ = types.FunctionType

    def __init__(self, function):
        self.__wrapped__ = function

    def __getattr__(self, name):
        return getattr(self.__wrapped__, name)

    def __call__(self, *args):
        return call_with_session(self.__wrapped__, *args)


def refresh(self, session, name, namespace=None, user=None):
    return namespace


class Arguments(unittest.TestCase):
    def tenant(self, function, *args, **options):
        task = Celery(set_as_current=False).task(function, bind=True, shared=False, **options)
        return adapter.argument("namespace")(task._get_current_object(), args, {})

    def test_a_decorator_that_inserts_an_argument(self):
        inserting = with_session(refresh)
        for function in inserting, transparent(inserting), with_session(transparent(refresh)):
            for options in {}, {"autoretry_for": [OSError]}:
                self.assertEqual(self.tenant(function, "repo", "acme", "ann", **options), "acme")

    def test_a_decorator_that_changes_nothing(self):
        self.assertEqual(self.tenant(transparent(refresh), "session", "repo", "acme"), "acme")

    def test_a_decorator_that_calls_through_a_helper(self):
        retrying = through(mock.Mock(), refresh)
        retrying = types.FunctionType(
            retrying.__code__, {"__name__": "tenacity"}, closure=retrying.__closure__
        )
        for function in (
            through(call, refresh),
            through(functools.partial, refresh),
            packing(refresh),
            functools.wraps(refresh)(retrying),
        ):
            self.assertEqual(self.tenant(function, "session", "repo", "acme"), "acme")
            self.assertEqual(self.tenant(with_session(function), "repo", "acme", "ann"), "acme")

    def test_a_helper_that_may_insert_an_argument_warns(self):
        for helper in call_with_session, call_forever, mock.Mock():
            with mock.patch("fairlead.celery._arguments.warn") as warn:
                self.tenant(through(helper, refresh), "repo", "acme", "ann")
            warn.assert_called_once()

    def test_an_unreadable_decorator_warns(self):
        with self.assertLogs("fairlead.celery") as logs:
            self.assertIsNone(self.tenant(opaque(refresh), "repo", "acme", "ann"))
        self.assertIn("pass namespace by keyword", logs.output[0])

    def test_a_complete_call_needs_no_source(self):
        with mock.patch("inspect.getsource", side_effect=OSError):
            self.assertEqual(self.tenant(transparent(refresh), 1, 2, "acme", 4), "acme")


class Signatures(unittest.TestCase):
    def setUp(self):
        _log._warned_at.clear()
        self.addCleanup(_log._warned_at.clear)

    def rule(self, function, **options):
        """Return a function of a call's arguments that returns its tenant."""
        task = Celery(set_as_current=False).task(function, bind=True, shared=False, **options)
        rule = adapter.argument("namespace")
        return lambda *args, **kwargs: rule(task._get_current_object(), args, kwargs)

    def assert_no_tenant(self, wrappers, *args):
        for wrapper in wrappers:
            for options in {}, {"autoretry_for": [OSError]}:
                with self.subTest(wrapper.__code__.co_name, **options):
                    with mock.patch("fairlead.celery._arguments.warn") as warn:
                        self.assertIsNone(self.rule(wrapper, **options)(*args))
                    warn.assert_called_once()

    def test_nothing_is_guessed_behind_an_insertion(self):
        self.assert_no_tenant(inserting_indirectly(refresh), "repo", "acme", "ann")

    def test_nothing_is_guessed_behind_a_removal(self):
        self.assert_no_tenant(removing(refresh), "ann", 1, "repo", "acme")

    def test_nothing_is_guessed_behind_a_rearrangement(self):
        self.assert_no_tenant(rearranging(refresh), 1, "acme", "repo", "ann")

    def test_nothing_is_guessed_behind_a_second_path(self):
        wrappers = inserting_on_one_path(refresh, mock.Mock())
        self.assert_no_tenant(wrappers, "repo", "acme", "ann")
        for wrapper in wrappers:
            self.assertEqual(self.rule(wrapper)(1, "repo", "acme", "ann"), "acme")

    def test_a_wrapper_may_show_the_call_to_others(self):
        for wrapper in observing(refresh, mock.Mock()):
            with self.subTest(wrapper.__code__.co_name):
                self.assertEqual(self.rule(wrapper)(1, "repo", "acme"), "acme")

    def test_a_file_is_read_only_if_it_holds_the_running_wrapper(self):
        def wrapper(running, deployed):
            directory = tempfile.TemporaryDirectory()
            self.addCleanup(directory.cleanup)
            path, scope = Path(directory.name, "wrappers.py"), {}
            exec(compile(running, str(path), "exec"), scope)
            path.write_text(deployed)
            return scope["decorate"](refresh)

        inserting, plain = DEPLOYED_WRAPPER.format('"session", '), DEPLOYED_WRAPPER.format("")
        rewritten = [
            wrapper(inserting, plain),
            wrapper(plain, inserting),
            wrapper(plain, inserting + "def half_written("),
            wrapper(plain, plain.replace("*args)\n", '*args, """')),
            wrapper(plain, ""),
        ]
        self.assert_no_tenant(rewritten, "repo", "acme", "ann")

        extended = wrapper(inserting, inserting + "VERSION = 2\n")
        self.assertEqual(self.rule(extended)("repo", "acme", "ann"), "acme")

    def test_a_copied_signature_proves_nothing(self):
        copying = opaque(refresh)
        copying.__signature__ = inspect.signature(refresh)
        wrappers = copying, transparent(InsertingProxy(refresh))
        self.assert_no_tenant(wrappers, "repo", "acme", "ann")

    def test_a_wrapper_may_declare_its_own_signature(self):
        declaring = opaque(refresh)
        declaring.__signature__ = inspect.signature(lambda self, name, namespace, user=None: None)
        for wrapper in declaring, transparent(declaring):
            self.assertEqual(self.rule(wrapper)("repo", "acme"), "acme")

    def test_a_decorator_class_may_name_its_parameters(self):
        class WithSession:
            def __call__(self, name, namespace):
                return export("session", name, namespace)

        def export(session, name, namespace):
            pass

        app = Celery(broker="memory://", set_as_current=False)
        adapter.install(app, tenant=adapter.argument("namespace"))
        task = app.task(transparent(functools.wraps(export)(WithSession())), shared=False)
        with adapter.tenant("globex"):
            task.apply_async(("repo", "acme"), queue="named")

        with app.connection() as connection:
            message = connection.default_channel.basic_get("named", no_ack=True)
        self.assertEqual(message.headers["fairlead_tenant"], "acme")

    def test_a_base_class_counts_as_a_decorator(self):
        class Forwarding(Task):
            def __call__(self, *args, **kwargs):
                return self.run(*args, **kwargs)

        class Inserting(Task):
            def __call__(self, *args, **kwargs):
                return super().__call__("session", *args, **kwargs)

        class Removing(Task):
            def __call__(self, actor, *args, **kwargs):
                return super().__call__(*args, **kwargs)

        self.assertEqual(self.rule(refresh, base=Forwarding)(1, "repo", "acme"), "acme")
        with self.assertLogs("fairlead.celery"):
            self.assertIsNone(self.rule(refresh, base=Inserting)("repo", "acme", "ann"))
            self.assertIsNone(self.rule(refresh, base=Removing)("ann", 1, "repo", "acme"))

    def test_a_base_class_may_read_the_arguments_that_it_passes_on(self):
        class Saving(Task):
            def __call__(self, *args, **kwargs):
                self.arguments = args
                self.lock = (self.name, *args[:2])
                return Task.__call__(self, *args, **kwargs)

        class Naming(Task):
            def __call__(self, first, *args, **kwargs):
                return self.run(first, *args, **kwargs)

        for base in Saving, Naming:
            self.assertEqual(self.rule(refresh, base=base)(1, "repo", "acme"), "acme")
            unknown = self.rule(synchronous(refresh), base=base)
            self.assertEqual(unknown(1, "repo", "acme", "ann"), "acme")

    def library(self, name):
        if not importlib.util.find_spec(name):
            self.skipTest(f"{name} is not installed")
        return importlib.import_module(name)

    def test_wrapt_is_read_if_it_passes_the_arguments_on(self):
        def forward(wrapped, instance, args, kwargs):
            return wrapped(*args, **kwargs)

        def insert(wrapped, instance, args, kwargs):
            return wrapped("session", *args, **kwargs)

        def remove(wrapped, instance, args, kwargs):
            return (lambda actor, *args: wrapped(*args))(*args)

        decorator = self.library("wrapt").decorator
        for options in {}, {"autoretry_for": [OSError]}:
            tenant = self.rule(decorator(forward)(refresh), **options)
            self.assertEqual(tenant(1, "repo", "acme"), "acme")
        self.assert_no_tenant([decorator(each)(refresh) for each in (insert, remove)], 1, 2, 3)

    def test_the_decorator_package_is_read_if_it_passes_the_arguments_on(self):
        def replace(function, task, *args):
            return function(task, "session", *args[:-1])

        decorate = self.library("decorator").decorate
        self.assertEqual(self.rule(decorate(refresh, call))(1, "repo", "acme"), "acme")
        wrappers = decorate(refresh, replace), decorate(refresh, call_with_session, kwsyntax=True)
        self.assert_no_tenant(wrappers, "repo", "acme", "ann")

    def test_async_to_sync_keeps_the_positions(self):
        self.library("asgiref")
        from asgiref.sync import async_to_sync

        @functools.wraps(refresh)
        def forward(*args, **kwargs):
            return async_to_sync(refresh)(*args, **kwargs)

        @functools.wraps(refresh)
        def insert(self, *args):
            return async_to_sync(refresh)(self, "session", *args)

        self.assertEqual(self.rule(forward)(1, "repo", "acme"), "acme")
        self.assertEqual(self.rule(insert)("repo", "acme", "ann"), "acme")

    def test_retrying_keeps_the_positions(self):
        retry = self.library("retrying").retry
        self.assertEqual(self.rule(retry(refresh))(1, "repo", "acme"), "acme")

    def test_a_doubtful_call_inherits_only_a_tenant_that_it_could_mean(self):
        app = Celery(broker="memory://", set_as_current=False)
        adapter.install(app, tenant=adapter.argument("namespace"))
        task = app.task(synchronous(refresh), bind=True, shared=False)

        def tenant(*args):
            task.apply_async(args, queue="doubtful")
            with app.connection() as connection:
                message = connection.default_channel.basic_get("doubtful", no_ack=True)
            return message.headers["fairlead_tenant"]

        running = mock.patch("fairlead.celery._tenants.current_tenant", return_value="7")
        for ambient in adapter.tenant(7), running:
            with ambient, mock.patch("fairlead.celery._arguments.warn"):
                self.assertEqual(tenant(1, "repo", 12), "system")
                for args in (1, "repo", 7), ("repo", 7, "ann"), (1, "repo"), (1, "repo", None):
                    self.assertEqual(tenant(*args), "7")

    def test_a_hidden_tenant_is_not_replaced_by_another(self):
        class Copying(Task):
            def __call__(self, *args, **kwargs):
                args = list(args)
                return self.run(*args, **kwargs)

        def tenant(function, *args, **kwargs):
            app = Celery(broker="memory://", set_as_current=False)
            adapter.install(app, tenant=adapter.argument("namespace", "user"))
            task = app.task(function, bind=True, shared=False, base=Copying)
            _log._warned_at.clear()
            with adapter.tenant(7), self.assertLogs("fairlead.celery"):
                task.apply_async(args, kwargs, queue="hidden")

            with app.connection() as connection:
                message = connection.default_channel.basic_get("hidden", no_ack=True)
            return message.headers["fairlead_tenant"]

        with self.subTest("another argument equals the sender's ID"):
            self.assertEqual(tenant(refresh, 1, 7, 12), "system")
            self.assertEqual(tenant(synchronous(refresh), 1, 7, 12, "ann"), "system")
        with self.subTest("a decorator shifts the tenant"):
            self.assertEqual(tenant(with_session(refresh), "repo", 12), "system")
            self.assertEqual(tenant(with_session(refresh), "repo", 7, "ann"), "7")
        with self.subTest("the second name is a keyword"):
            self.assertEqual(tenant(refresh, 1, "repo", 12, user="ann"), "system")

    def test_a_hidden_tenant_that_only_a_wrapper_names_warns(self):
        @synchronous
        def export(self, name):
            pass

        @functools.wraps(export)
        def activating(self, namespace, *args):
            return export(self, *args)

        self.assert_no_tenant([activating], "acme", "repo")

    def test_an_unknown_wrapper_needs_a_keyword_or_a_complete_call(self):
        @functools.wraps(refresh)
        def renaming_self(task, *args):
            return to_sync(refresh)(task, *args)

        wrappers = synchronous(refresh), through(mock.Mock(), refresh), renaming_self
        self.assert_no_tenant(wrappers, 1, "repo", "acme")
        for wrapper in wrappers:
            for options in {}, {"autoretry_for": [OSError]}:
                tenant = self.rule(wrapper, **options)
                self.assertEqual(tenant(1, "repo", "acme", "ann"), "acme")
                self.assertEqual(tenant(1, "repo", namespace="acme"), "acme")

    @unittest.skipIf(VERSION < (5, 5), "pydantic=True needs Celery 5.5")
    def test_the_signature_is_trusted_behind_pydantic(self):
        with mock.patch.dict(sys.modules, pydantic=mock.Mock()):
            self.assertEqual(self.rule(refresh, pydantic=True)(1, "repo", "acme"), "acme")

    def test_a_doubtful_call_warns_in_a_block_and_in_a_running_task(self):
        tenant = self.rule(synchronous(refresh))
        running = mock.patch("fairlead.celery._tenants.current_tenant", return_value="acme")
        for ambient in adapter.tenant("acme"), running:
            _log._warned_at.clear()
            with ambient, self.assertLogs("fairlead.celery"):
                self.assertIsNone(tenant(1, "repo", "globex"))

    def test_a_call_that_contradicts_the_signature_has_no_tenant(self):
        def sync(self, session, namespace, name, user=None):
            pass

        tenant = self.rule(synchronous(sync))
        for args, kwargs in (
            (["acme", "repo"], {}),
            (["acme", "repo", "ann"], {"session": 1}),
            ([1, 2, "acme", "repo", "ann"], {}),
        ):
            with mock.patch("fairlead.celery._arguments.warn") as warn:
                self.assertIsNone(tenant(*args, **kwargs))
            warn.assert_called_once()

    @unittest.skipIf(sys.version_info < (3, 14), "annotations are lazy from Python 3.14")
    def test_an_annotation_may_name_a_type_that_is_not_imported(self):
        def export(order: Order, namespace, user=None) -> Order:  # noqa: F821
            pass

        rule = adapter.argument("namespace")
        for function in export, transparent(export), through(call, export), synchronous(export):
            task = mock.Mock(run=function)
            self.assertTrue(rule.applies_to(task))
            self.assertEqual(rule(task, [1, "acme", "ann"], {}), "acme")


class QueueOrder(unittest.TestCase):
    def test_only_an_order_that_is_lost_warns(self):
        for strategy, moved, warns in (
            ("priority", None, True),
            ("sorted", ["low"], True),
            ("priority", [], False),
            ("round_robin", None, False),
            (None, None, False),
        ):
            app = adapter.install(Celery(set_as_current=False), queues=moved)
            app.conf.broker_transport_options = {"queue_order_strategy": strategy}
            with mock.patch.object(_checks, "log") as log:
                _checks.check_queue_order(app.fairlead_settings, ["high", "low"])
            self.assertEqual(log.warning.called, warns, (strategy, moved))


class Revocations(unittest.TestCase):
    def test_a_worker_lists_no_backlog_that_is_much_longer_than_the_revocation(self):
        async def search_all(transport, task_ids):
            return [job async for job in _revocations.cancel_waiting(None, transport, task_ids)]

        for revoked, backlog, lists in (1, 1, False), (30, 50_000, False), (30, 100, True):

            def answer(method, *_):
                return {"jobs": str(backlog)} if method.endswith("CountMatches") else {}

            transport = mock.Mock(post=mock.AsyncMock(side_effect=answer))
            asyncio.run(search_all(transport, {f"task-{n}" for n in range(revoked)}))
            by_id = ["celery.id" in each.args[1] for each in transport.post.call_args_list]
            self.assertEqual(sum(by_id), 0 if lists else revoked, (revoked, backlog))


class MemoryBroker(unittest.TestCase):
    def test_an_applications_tests_need_no_server(self):
        app = adapter.install(Celery(), addr="not an address")
        app.conf.update(broker_url="memory://", result_backend="cache+memory://")

        @app.task(shared=False)
        def whose():
            return adapter.current_tenant()

        with adapter.tenant("acme"):
            result = whose.delay()
        self.assertEqual(adapter.queue_length(app), 1)
        with start_worker(app, perform_ping_check=False, shutdown_timeout=PATIENCE):
            self.assertEqual(result.get(PATIENCE, interval=0.05), "acme")

        whose.delay().revoke()
        self.assertEqual(list(adapter.scheduled(app)), [])
        self.assertEqual(app.control.purge(), 1)


class Autoscaling(unittest.TestCase):
    def test_the_pool_shrinks_only_after_its_backlog(self):
        consumer, pool = mock.Mock(), mock.Mock(num_processes=4)
        autoscaler = consumer.controller.autoscaler = Autoscaler(pool, 4, 1, keepalive=30)
        capacity = _capacity.Capacity(consumer)
        capacity.steady_autoscaler()

        clock = mock.Mock(return_value=1)
        with mock.patch("celery.worker.autoscale.monotonic", clock):
            with mock.patch.object(_capacity, "monotonic", clock):
                autoscaler.scale_up(3)
                for second in range(1, 200):
                    clock.return_value = second
                    capacity.admit(2 if second <= 100 else 0)
                    autoscaler.maybe_scale()
                    self.assertEqual(pool.shrink.called, second > 130, second)


class RateLimits(unittest.TestCase):
    def simulate(self, interval, arrivals):
        """Return each task's start and tenant, with a server that takes 10 ms to return a job."""
        lines, free_at, starts = _rate_limits.Lines(), 0, []
        heapq.heapify(arrivals)
        while arrivals:
            now, tenant = heapq.heappop(arrivals)
            if delay := lines.postponement(tenant, now, max(0, free_at - now), interval):
                heapq.heappush(arrivals, (now + delay + 0.01, tenant))
                continue

            lines.admit(tenant, now)
            starts.append((max(free_at, now), tenant))
            free_at = starts[-1][0] + interval
        return starts

    def test_tenants_take_turns_at_any_rate_and_phase(self):
        for interval in 0.05, 0.1, 0.2, 0.5, 1, 6:
            for tenth in range(100, 120):
                sent = tenth * interval / 10
                floods = [(0, "acme"), (0, "hooli")] * 85
                starts = self.simulate(interval, floods + [(sent, "quiet")] * 2)

                last = max(at for at, tenant in starts if tenant == "quiet")
                self.assertLess(last - sent, 8 * interval + _rate_limits.HOLD_MAX, interval)
                self.assertLess(starts[-1][0], 1.1 * len(starts) * interval, interval)
