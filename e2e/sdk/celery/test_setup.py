"""Setups that could go wrong silently, and decisions that need no server."""

import functools
import heapq
import types
import unittest
from unittest import mock

from celery import Celery
from celery.contrib.testing.worker import start_worker
from celery.worker.autoscale import Autoscaler
from support import PATIENCE

import fairlead.celery as adapter
from fairlead.celery import _capacity, _rate_limits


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

    def test_a_helper_that_may_insert_an_argument_is_not_trusted(self):
        for helper in call_with_session, call_forever, mock.Mock():
            with mock.patch("fairlead.celery._arguments.warn") as warn:
                self.assertIsNone(self.tenant(through(helper, refresh), "repo", "acme", "ann"))
            warn.assert_called_once()

    def test_an_unreadable_decorator_warns(self):
        with self.assertLogs("fairlead.celery") as logs:
            self.assertIsNone(self.tenant(opaque(refresh), "repo", "acme", "ann"))
        self.assertIn("pass namespace by keyword", logs.output[0])

    def test_a_complete_call_needs_no_source(self):
        with mock.patch("inspect.getsource", side_effect=OSError):
            self.assertEqual(self.tenant(transparent(refresh), 1, 2, "acme", 4), "acme")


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
