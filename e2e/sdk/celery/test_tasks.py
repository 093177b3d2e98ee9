"""What tasks and their callers can do, on one prefork worker."""

import enum
import json
import os
import secrets
import sys
import uuid
from datetime import datetime, timedelta, timezone
from unittest import mock

from case import Case
from celery import Celery, chain, chord
from celery.app.amqp import AMQP
from celery.exceptions import ImproperlyConfigured
from rig import HERE
from support import eventually

import fairlead
import fairlead.celery as adapter


class Tasks(Case):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.main = cls.rig.worker("celery", "-Q", "celery,feeds", "-c", "2")

    def test_the_tenant_comes_from_the_argument_the_block_or_the_default(self):
        shop, tenant_id = self.shop, uuid.uuid4()
        with adapter.tenant("block"):
            sent = {"block": shop.whose.delay(), "42": shop.echo.delay("42", 42)}
        sent["system"] = shop.whose.delay()
        sent[str(tenant_id)] = shop.whose.delay(tenant_id=tenant_id)
        sent["custom"] = shop.custom.delay("custom")
        sent["named"] = self.app.send_task("shop.whose", kwargs={"tenant_id": "named"})
        sent["header"] = shop.whose.apply_async(headers={"fairlead_tenant": "header"})

        for tenant, result in sent.items():
            self.assertEqual(self.value(result), tenant)
            self.assertEqual(self.finished_job(result, tenant).state, "succeeded")
        self.assertEqual(len(shop.runs(sent["custom"].id)), 1)

    def test_every_kind_of_tenant_id(self):
        table = json.loads((HERE.parent / "testdata/tenants.json").read_bytes())
        sent = []
        for given, stored in table.items():
            subtask = chain(self.shop.echo.s(1, given), self.shop.whose.s())()
            with adapter.tenant(given), adapter.pipeline():
                together = [self.shop.whose.delay() for _ in range(2)]
            sent += [(result, stored) for result in (subtask.parent, subtask, *together)]

        for result, stored in sent:
            self.assertEqual(self.finished_job(result, stored).state, "succeeded")

    def test_the_rule_applies_to_a_subtask(self):
        result = chain(self.shop.echo.s(1, "acme"), self.shop.echo.s("globex"))()
        self.assertEqual(self.finished_job(result, "globex").state, "succeeded")

    def test_only_an_id_names_a_tenant(self):
        plan = enum.Enum("Plan", {"GOLD": "gold"}, type=str)
        self.assertEqual(self.value(self.shop.whose.delay(tenant_id=plan.GOLD)), "gold")

        with self.assertLogs("fairlead.celery") as logs:
            result = self.shop.whose.delay(tenant_id=[1, 2])
        self.assertEqual(self.value(result), "system")
        self.assertIn("got a list", logs.output[0])

    def test_a_task_for_another_broker_goes_there(self):
        with self.app.connection_for_write(os.environ["BROKER"] + "/7") as other:
            result = self.shop.echo.apply_async([1], connection=other)
            self.assertEqual(other.default_channel.client.llen("celery"), 1)
        self.assertEqual(self.jobs(result), [])

        with self.app.connection_for_write() as own:
            result = self.shop.echo.apply_async([1], connection=own)
        self.assertEqual(self.finished_job(result).state, "succeeded")

    def test_a_task_for_another_service_stays_on_the_broker(self):
        with self.assertLogs("fairlead.celery") as logs:
            result = self.app.send_task("billing.charge", queue="billing")
        self.assertIn("list 'billing' in queues", logs.output[0])
        self.assertEqual(self.jobs(result), [])
        with self.app.connection_for_write() as broker:
            self.assertEqual(broker.default_channel.client.llen("billing"), 1)

    def test_a_warning_is_printed_without_any_logging_setup(self):
        script = "import shop; shop.app.send_task('billing.refund', queue='refunds')"
        self.assertIn(
            "stays on the broker",
            self.rig.run("sh", "-c", f'"$0" -c "{script}" 2>&1', sys.executable),
        )

    def test_chains_chords_and_retries_inherit_the_tenant(self):
        shop = self.shop
        chained = chain(shop.echo.s(1, "acme"), shop.whose.s())()
        joined = chord([shop.echo.s(n, "acme") for n in range(3)], shop.whose.s())()
        with adapter.tenant("acme"):
            retried = shop.retry_once.delay()

        for result in chained, joined, retried:
            self.assertEqual(self.value(result), "acme")
            self.assertEqual(self.finished_job(result, "acme").state, "succeeded")
        self.assertEqual(len(self.jobs(retried, "acme")), 2)

    def test_only_a_retry_with_an_exception_reports_an_error(self):
        def first_run(result):
            eventually(lambda: [job.state for job in self.jobs(result)][1:] == ["succeeded"])
            return self.jobs(result)[1]

        failing, polling = self.shop.fail_twice.delay("down"), self.shop.retry_once.delay()
        self.assertRegex(first_run(failing).error, r"^ValueError\('down'\)\n")
        self.assertEqual(self.finished_job(failing).state, "failed")
        self.assertFalse(first_run(polling).error)

    def test_messages_keep_their_serializer_headers_and_route(self):
        result = self.shop.describe.apply_async(
            [{b"\xff"}],
            serializer="marshal",
            compression="gzip",
            headers={"trace": "abc"},
            exchange="news",
            routing_key="feed.a.b",
        )
        expected = {"args": repr(({b"\xff"},)), "eta": None, "trace": "abc"}
        self.assertEqual(self.value(result), expected)
        self.assertEqual(self.finished_job(result).operation, "celery:feeds:shop.describe")

    def test_a_large_chord_is_compressed_or_else_uses_the_broker(self):
        shop = self.shop
        for part, jobs in (lambda: "x" * 1024, 1), (lambda: secrets.token_urlsafe(768), 0):
            result = chord([shop.echo.s(part()) for _ in range(100)], shop.total_length.s())()
            self.assertEqual(self.value(result), 102400)
            self.assertEqual(len(self.jobs(result)), jobs)
        self.assertIn("raise payload_bytes_max", self.main.output())

    def test_accepted_work_finishes_at_a_limit(self):
        shop = self.shop
        for tenant, limit in ("quota", "--quota=1/month"), ("rated", "--submit-rate=1/h"):
            self.rig.operate("tenant", "create", tenant, limit)
            # A quota could start a new period at any time, so the test uses it up again.
            result = chain(shop.retry_once.s(tenant, tenant), shop.whose.s())()
            with self.assertRaises(adapter.Rejected) as raised:
                for _ in range(3):
                    shop.echo.delay(1, tenant)
            self.assertIsInstance(raised.exception.__cause__, fairlead.ResourceExhausted)

            shop.open_gate(tenant)
            self.assertEqual(self.value(result), tenant)
            self.assertEqual(self.finished_job(result, "celery-overflow").state, "succeeded")

    def test_a_pipeline_sends_all_that_it_can(self):
        self.rig.operate("tenant", "create", "barred", "--quota=jobs=0,per=month")
        echo, large = self.shop.echo, secrets.token_urlsafe(100_000)
        with self.assertRaises(adapter.Rejected) as raised, adapter.pipeline():
            sent = [echo.delay(1, "acme"), echo.delay(2, "barred"), echo.delay(large, "acme")]
            self.assertEqual(self.jobs(sent[0], "acme"), [])

        self.assertEqual(raised.exception.task_ids, [sent[1].id])
        self.assertEqual([self.value(sent[0]), self.value(sent[2])], [1, large])
        self.assertEqual(len(self.jobs(sent[0], "acme")), 1)

    def test_a_tenant_that_fairlead_cannot_have_still_runs(self):
        with self.assertLogs("fairlead.celery", "WARNING"):
            result = self.shop.whose.delay(tenant_id="x" * 200)
        self.assertEqual(self.value(result), "x" * 200)
        self.assertEqual(self.finished_job(result, "celery-overflow").state, "succeeded")

    def test_a_failure_is_logged_once_and_calls_its_errback(self):
        errback = self.shop.errback.s()
        handled = errback.freeze()
        with adapter.tenant("acme"):
            result = self.shop.fail.apply_async(["broken"], link_error=errback)

        self.assertEqual(self.state(result), "FAILURE")
        self.assertEqual(self.value(handled), "acme")
        job = self.finished_job(result, "acme")
        self.assertEqual(job.state, "failed")
        self.assertIn("ValueError('broken')", job.error)
        self.assertEqual(self.main.output().count(f"[{result.id}] raised"), 1)
        self.assertNotIn(job.id, self.main.output())

    def test_a_mistyped_name_fails(self):
        result = self.app.send_task("shop.ehco")
        self.assertEqual(self.state(result), "FAILURE")
        self.assertEqual(self.finished_job(result).error, "NotRegistered('shop.ehco')")

    def test_a_foreign_job_fails(self):
        job = fairlead.Operation("celery:celery:shop.echo")({"not": "a message"})
        self.assertIn("not a Celery message", self.client.submit(job).wait(90).error)

    def test_a_late_task_can_requeue_itself(self):
        self.assertEqual(self.value(self.shop.requeue_once.delay("requeued")), 2)

    def test_an_eta_waits_in_fairlead_and_is_listed(self):
        eta = datetime.now(timezone.utc) + timedelta(days=2)
        result = self.shop.describe.apply_async([7], eta=eta)
        (job,) = self.jobs(result)
        self.assertEqual(job.state, "delayed")

        entries = eventually(lambda: self.inspect("celery", "scheduled"))
        (entry,) = [entry for entry in entries if entry["request"]["id"] == result.id]
        self.assertEqual((entry["eta"], entry["request"]["args"]), (eta.isoformat(), [7]))

        self.client.for_tenant("system").job(job.id).run_now()
        self.assertEqual(self.value(result)["eta"], eta.isoformat())

    def test_expired_and_terminated_tasks_are_revoked(self):
        expired = self.shop.echo.apply_async([1], expires=0.001, countdown=0.1)
        running = self.shop.hold.delay("terminated")
        self.await_active("celery", running)
        running.revoke(terminate=True, signal="KILL")

        for result in expired, running:
            self.assertEqual(self.state(result), "REVOKED")
            self.finished_job(result)

    def test_a_hard_time_limit_fails_the_job(self):
        result = self.shop.hold.apply_async(["forever"], time_limit=0.2)
        self.assertEqual(self.state(result), "FAILURE")
        self.assertIn("TimeLimitExceeded", self.finished_job(result).error)

    def test_rate_limited_tasks_hold_no_slot(self):
        with adapter.tenant("limited"):
            waiting = [self.shop.hourly.delay("hourly") for _ in range(6)]

        def states():
            return sorted(self.jobs(result, "limited")[0].state for result in waiting)

        eventually(lambda: states() == ["delayed"] * 5 + ["succeeded"])
        self.assertEqual(self.value(self.shop.echo.delay(1)), 1)
        self.assertEqual(len(self.shop.runs("hourly")), 1)
        self.rig.operate("job", "cancel", "--all", "--tenant", "limited", "--yes")

    def test_rate_limited_tasks_all_run(self):
        for result in [self.shop.paced.delay() for _ in range(4)]:
            self.value(result)

    def test_a_forked_producer_has_its_own_connection(self):
        self.shop.echo.delay(0)
        if not (pid := os.fork()):
            try:
                self.shop.echo.apply_async([1], task_id="forked", ignore_result=True)
            finally:
                os._exit(0)
        self.assertEqual(self.value(self.shop.echo.delay(2)), 2)
        os.waitpid(pid, 0)
        self.assertEqual(self.finished_job(self.app.AsyncResult("forked")).state, "succeeded")

    def test_eager_tasks_need_no_server(self):
        app = Celery(set_as_current=False, broker="memory://")
        app.conf.task_always_eager = True
        adapter.install(app, addr="not an address")

        @app.task(shared=False)
        def one():
            return 1

        self.assertEqual(one.delay().result, 1)

    def test_install_checks_celerys_private_names(self):
        with mock.patch.object(AMQP, "_create_task_sender"):
            del AMQP._create_task_sender
            with self.assertRaisesRegex(ImproperlyConfigured, "_create_task_sender"):
                adapter.install(Celery(set_as_current=False))

    def test_the_package_imports_celery_on_demand(self):
        script = "import sys, fairlead; print('celery' in sys.modules); fairlead.celery.install"
        self.assertEqual(self.rig.run(sys.executable, "-c", script), "False\n")
