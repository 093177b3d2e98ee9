"""Moving a queue and back, and the tasks that wait in Fairlead."""

import json
from unittest import mock

from case import Case
from celery import chord
from support import eventually

import fairlead
import fairlead.celery as adapter


class Queues(Case):
    def fair(self, *queues):
        return mock.patch.object(self.app.fairlead_settings, "queues", frozenset(queues))

    def test_a_queue_moves_and_moves_back_without_losing_a_task(self):
        def send(value, **options):
            return self.shop.echo.apply_async([value], queue="moving", **options)

        with self.fair("another"):
            before = send("before")
        with self.fair("moving"):
            during, later = send("during"), send("later", countdown=86400)
        with self.fair():
            after = send("after")
        self.assertEqual([len(self.jobs(r)) for r in (before, during, after)], [0, 1, 0])
        self.assertEqual(adapter.queue_length(self.app, "moving"), 3)

        self.worker("moving", "-P", "threads", FAIR="")
        values = [self.value(result) for result in (before, during, after)]
        self.assertEqual(values, ["before", "during", "after"])

        # The delayed task goes to the broker, and keeps its eta.
        selection = "--all-tenants", "--label", "celery.queue=moving", "--yes"
        self.rig.operate("job", "run-now", *selection)
        self.assertEqual(self.finished_job(later).state, "succeeded")
        eventually(lambda: later.id in str(self.inspect("moving", "scheduled")))
        self.assertEqual(later.state, "PENDING")

    def test_waiting_tasks_are_counted_and_purged(self):
        for tenant in "acme", "acme", "globex":
            self.shop.echo.apply_async([1, tenant], queue="purged")
        self.shop.echo.apply_async([1], queue="feeds")
        self.assertEqual(adapter.queue_length(self.app, "purged"), 3)
        self.assertEqual(adapter.queue_length(self.app, "purged", tenant="acme"), 2)
        self.assertEqual(adapter.queue_length(self.app, "purged", tenant="nobody"), 0)

        self.assertIn("Purged 3 more", self.rig.celery("purge", "-f", "-Q", "purged"))
        self.assertEqual(adapter.queue_length(self.app, "purged"), 0)
        self.assertEqual(self.app.control.purge(), 1)

    def test_queue_length_without_rate_limited_tasks_needs_only_read(self):
        for tenant in "acme", "globex":
            self.shop.echo.apply_async([1, tenant], queue="gauge")
        self.shop.echo.apply_async([1], queue="gauge-2")
        self.addCleanup(lambda: [adapter.purge(self.app, name) for name in ("gauge", "gauge-2")])

        settings = self.app.fairlead_settings
        with mock.patch.object(settings, "operator", settings.application):
            self.assertEqual(adapter.queue_length(self.app, "gauge", rate_limited=False), 2)
            with self.assertRaisesRegex(fairlead.PermissionDenied, "operate.*rate_limited=False"):
                adapter.queue_length(self.app, "gauge")

    def test_cancelled_jobs_revoke_their_tasks(self):
        shop = self.shop
        self.worker("cancel", "-c", "1", SEARCH_OFTEN="1")
        running = shop.hold.apply_async(["cancelled"], queue="cancel")
        self.await_active("cancel", running)
        part = shop.echo.s("part").set(queue="cancel", countdown=86400)
        joined = chord([part], shop.total_length.s().set(queue="cancel"))()

        for result in joined.parent[0], running:
            self.client.for_tenant("system").job(self.jobs(result)[0].id).cancel()
            self.assertEqual(self.state(result), "REVOKED")
        self.assertEqual(self.state(joined), "FAILURE")
        self.assertEqual(self.value(shop.echo.apply_async([1], queue="cancel")), 1)

    def test_priorities_order_a_tenants_tasks(self):
        send = self.shop.paced.apply_async
        low, high = (send(queue="ordered", priority=priority) for priority in (9, 0))
        self.worker("ordered", "-P", "solo")
        self.assertLess(self.value(high), self.value(low))

    def test_the_offer_follows_remote_control(self):
        key = self.rig.operate("key", "create", "--scope", "submit,read,work", "-o", "json")
        env = {"FAIRLEAD_TOKEN": json.loads(key)["secret"], "FAIRLEAD_ADDR": self.rig.addr}
        worker = self.worker("control", "-c", "1", **env)
        first = self.shop.hold.apply_async(["first", "acme"], queue="control")
        self.await_active("control", first)

        added = self.shop.echo.apply_async([1, "globex"], queue="added")
        self.app.control.add_consumer("added", destination=["control@rig"])
        self.app.control.pool_grow(1, destination=["control@rig"])
        self.assertEqual(self.value(added), 1)
        eventually(lambda: "the scope operate" in worker.output())

    def test_a_worker_with_a_wrong_key_stops(self):
        worker = self.worker(
            "wrong", "-P", "solo", FAIRLEAD_TOKEN="wrong", FAIRLEAD_ADDR=self.rig.addr
        )
        self.assertEqual(worker.wait(), 1)
        self.assertIn("cannot lease tasks from Fairlead", worker.output())
