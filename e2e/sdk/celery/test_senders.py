"""What a sender decides about a task's tenant and route, and what becomes of its revocations."""

import os
import unittest
from types import SimpleNamespace
from unittest import mock

from case import Case
from celery import VERSION, Celery, chord, signals
from kombu import Exchange, Producer, Queue
from kombu.common import Broadcast
from support import eventually, free_port

import fairlead.celery as adapter
from fairlead.celery import _checks, _submit

QUORUM = {"x-queue-type": "quorum"}
needs_quorum_queues = unittest.skipIf(VERSION < (5, 5), "quorum queues need Celery 5.5")


class Senders(Case):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.main = cls.rig.worker(
            "celery", "-Q", "celery,orders", "-P", "solo", SEARCH_OFTEN="1", QUEUE_ORDER="priority"
        )

    def sender(self, broker=None, **config):
        """Return another process's view of the application."""
        app = Celery(broker=broker or os.environ["BROKER"], set_as_current=False)
        app.conf.update(config)
        return adapter.install(app)

    def test_the_tenant_may_be_known_only_after_the_block_has_begun(self):
        request = SimpleNamespace(organization=None)
        with adapter.tenant(lambda: request.organization):
            anonymous = self.shop.whose.delay()
            request.organization = 42
            authenticated = self.shop.whose.delay()
        self.assertEqual([self.value(anonymous), self.value(authenticated)], ["system", "42"])

    def test_a_callable_proxy_is_still_an_id(self):
        class Proxy:
            def __call__(self):
                raise TypeError("'str' object is not callable")

            def __str__(self):
                return "acme"

        with adapter.tenant(Proxy()):
            self.assertEqual(self.value(self.shop.whose.delay()), "acme")

    def warnings_after(self, app, tenants):
        with mock.patch.object(_checks, "log") as log, adapter.pipeline():
            for tenant in tenants:
                with adapter.tenant(tenant):
                    app.send_task("shop.whose", countdown=86400)
        return log.warning.call_count

    def test_a_sender_warns_once_if_nearly_no_task_has_a_tenant(self):
        for tenants, warnings in (
            ([None] * 50, 1),
            (["acme"] + [None] * 24, 1),
            ([None] * 5, 0),
            (["acme", None, None] * 10, 0),
            (["system"] * 25, 0),
        ):
            self.assertEqual(self.warnings_after(self.sender(), tenants), warnings, tenants)

    def test_beat_needs_no_tenants(self):
        app = self.sender()
        signals.beat_init.send(sender=mock.Mock(app=app))
        self.assertEqual(self.warnings_after(app, [None] * 25), 0)

    def test_the_worker_warns_about_the_order_of_its_queues(self):
        self.value(self.shop.echo.delay(1))
        self.assertRegex(self.main.output(), "queue_order_strategy 'priority'.*orders.*background")

    def quorum_sender(self, key, *others):
        """Return a sender, and a mock of its RabbitMQ. Celery only checks the URL's scheme."""
        orders = Queue("orders", Exchange("shop", "topic"), key, queue_arguments=QUORUM)
        app = self.sender(
            f"amqp://127.0.0.1:{free_port()}",
            task_queues=[orders, *others],
            task_default_queue="orders",
        )
        patch = mock.patch.object(Producer, "publish")
        self.addCleanup(patch.stop)
        return app, patch.start()

    @needs_quorum_queues
    def test_a_delayed_task_for_a_quorum_queue_is_a_job(self):
        for key in "orders", "shop.orders.#", "0.1.*":
            app, publish = self.quorum_sender(key, Queue("direct", Exchange("direct"), key))
            with adapter.tenant("acme"):
                sent = app.send_task("shop.retry_once", countdown=86400)
            publish.assert_not_called()
            (job,) = self.jobs(sent, "acme")
            self.assertEqual(job.operation, "celery:orders:shop.retry_once")
            self.assertEqual(job.state, "delayed")

            self.client.for_tenant("acme").job(job.id).run_now()
            self.assertEqual(self.value(self.app.AsyncResult(sent.id)), "acme")
            self.assertEqual([j.operation for j in self.jobs(sent, "acme")], [job.operation] * 2)

    @needs_quorum_queues
    def test_a_retry_of_a_task_that_rabbitmq_delayed_is_a_job(self):
        app, publish = self.quorum_sender("orders")
        route = {"exchange": "celery_delayed_27", "routing_key": "0." * 56 + "orders"}
        self.assertEqual(self.finished_job(app.send_task("shop.whose", **route)).state, "succeeded")

    @needs_quorum_queues
    def test_rabbitmq_still_delays_what_fairlead_does_not_take(self):
        app, publish = self.quorum_sender("orders", Broadcast("everyone"))
        app.send_task("shop.whose", countdown=60, queue="everyone")
        with mock.patch.object(app.fairlead_settings, "queues", frozenset()):
            app.send_task("shop.whose", countdown=60)
        with mock.patch.object(_submit.Submitter, "_is_reachable", return_value=False):
            app.send_task("shop.whose", countdown=60)
            with adapter.pipeline():
                app.send_task("shop.whose", countdown=60)

        exchanges = [each.kwargs["exchange"] for each in publish.call_args_list]
        self.assertEqual([getattr(e, "name", e) for e in exchanges], ["celery_delayed_27"] * 4)

    def flag(self, result):
        """Do what each worker of Celery 5.6 does when it hears of a revocation."""
        self.app.backend.mark_as_revoked(result.id, reason="revoked", store_result=True)

    def cancel(self, result):
        self.client.for_tenant("system").job(self.jobs(result)[0].id).cancel()

    def announcements(self, result):
        """Count the task's `task_revoked` signals, once the worker has passed its cancellation."""
        later = self.shop.echo.apply_async([1], countdown=86400)
        for each in later, self.shop.echo.apply_async([1], countdown=86400):
            self.cancel(each)
            eventually(lambda: self.shop.runs(f"revoked-{each.id}"))
        return len(self.shop.runs(f"revoked-{result.id}"))

    def test_revoking_a_delayed_task_fails_its_chord(self):
        for flagged in False, True:
            part = self.shop.echo.s("part").set(countdown=86400)
            joined = chord([part], self.shop.total_length.s())()
            if flagged:
                self.flag(joined.parent[0])
                self.cancel(joined.parent[0])
            else:
                joined.parent[0].revoke()

            self.assertEqual(self.announcements(joined.parent[0]), 1)
            self.assertEqual(self.state(joined), "FAILURE")

    def test_a_flagged_task_is_announced_whatever_its_past(self):
        ignored = self.shop.echo.apply_async([1], countdown=86400, ignore_result=True)
        self.value(self.shop.hourly.delay("first"))
        postponed = self.shop.hourly.delay("postponed")
        eventually(lambda: [j for j in self.jobs(postponed) if j.attempt and j.state == "delayed"])

        for result in ignored, postponed:
            self.flag(result)
            self.cancel(result)
            self.assertEqual(self.announcements(result), 1)

    def test_a_job_that_was_cancelled_in_a_worker_is_left_to_that_worker(self):
        worker = self.worker("held", "-P", "threads")
        running = self.shop.hold.apply_async(["held"], queue="held")
        self.await_active("held", running)
        self.flag(running)
        self.cancel(running)

        self.assertEqual(self.announcements(running), 0)
        worker.kill()
