"""Kills a child, a worker, the broker and the server while tasks run.

RIG_BROKER=rabbitmq runs them with RabbitMQ for remote control.
"""

import json
import os
import signal
import time
from unittest import mock

from case import Case
from support import PATIENCE, eventually

from fairlead._endpoint import resolve
from fairlead.celery import _submit
from fairlead.celery._blocking import BlockingTransport, _Connection


class Faults(Case):
    broker_kind = os.getenv("RIG_BROKER", "redis")

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        # A heartbeat that is due when the broker dies is retried until the broker is back. That
        # blocks the worker before it can notice the loss, for which a test waits.
        cls.main = cls.rig.worker("celery", "-c", "3", "--without-heartbeat", LOST_WAIT="0.1")

    def start_tasks(self, test):
        """Return a running task that is acknowledged early, and one that is acknowledged late."""
        early = self.shop.hold.apply_async([f"{test}-early"])
        late = self.shop.hold_late.apply_async([f"{test}-late"])
        eventually(lambda: all(self.runs(test)))
        self.await_active("celery", early, late)
        return early, late

    def runs(self, test):
        return [len(self.shop.runs(f"{test}-{kind}")) for kind in ("early", "late")]

    def open_gates(self, test):
        for kind in "early", "late":
            self.shop.open_gate(f"{test}-{kind}")

    def check_both_succeed_once(self, test, results):
        for result in results:
            self.value(result)
            self.assertEqual(self.finished_job(result).state, "succeeded")
        following = self.shop.echo.apply_async([1])
        self.assertEqual(self.finished_job(following).state, "succeeded")
        self.assertEqual(self.runs(test), [1, 1])

    def test_a_child_is_killed(self):
        early, late = self.start_tasks("child")
        for kind in "early", "late":
            os.kill(self.shop.runs(f"child-{kind}")[0], signal.SIGKILL)

        self.assertEqual(self.state(early), "FAILURE")
        self.assertIn("WorkerLostError", self.finished_job(early).error)
        self.open_gates("child")
        self.value(late)
        self.assertEqual(self.runs("child"), [1, 2])

    def test_a_worker_is_killed(self):
        # Only the worker's acks_late counts.
        with mock.patch.object(self.shop.hold_late._get_current_object(), "acks_late", False):
            early, late = self.start_tasks("worker")
        with mock.patch.object(self.app.fairlead_settings, "task", lambda name: None):
            by_name = self.app.send_task("shop.hold", ["by-name"])
        eventually(lambda: self.shop.runs("by-name"))
        waiting = self.shop.echo.apply_async([1], countdown=86400)
        workers = json.loads(self.rig.operate("worker", "list", "-o", "json"))["items"]
        self.main.kill()
        self.expire_leases(workers, "celery@rig")

        self.open_gates("worker")
        self.main.start()
        self.client.for_tenant("system").job(self.jobs(waiting)[0].id).run_now()
        self.value(waiting)
        self.value(late)
        for result in early, by_name:
            self.assertIn("worker lost", self.finished_job(result).error)
        self.assertEqual([*self.runs("worker"), len(self.shop.runs("by-name"))], [1, 2, 1])

        self.shop.open_gate("by-name")
        for result in early, by_name:
            self.client.for_tenant("system").job(self.jobs(result)[0].id).retry()
            self.value(result)

    def expire_leases(self, workers, name):
        """Report the death. A short lease could expire too early on a slow machine."""
        (session,) = [worker["session"] for worker in workers if worker["worker"] == name]
        server = BlockingTransport(resolve("worker", None, None, None, None, None))
        report = json.dumps({"session": session, "exitCause": "killed"})
        server.call("WorkerService/Report", report, "", PATIENCE, PATIENCE)

    def test_the_broker_is_killed(self):
        results = self.start_tasks("broker")
        self.broker.kill()
        eventually(lambda: "Connection to broker lost" in self.main.output())
        sent = self.shop.echo.apply_async(["meanwhile"])
        self.open_gates("broker")

        self.broker.start()
        self.assertEqual(self.value(sent), "meanwhile")
        self.check_both_succeed_once("broker", results)
        eventually(lambda: self.inspect("celery", "ping"))

    def test_a_submission_is_lost(self):
        with mock.patch.object(_Connection, "exchange", side_effect=ConnectionResetError):
            sent = self.shop.echo.apply_async(["lost"], retry=False)
        self.assertEqual(self.value(sent), "lost")
        self.assertEqual(self.finished_job(sent).state, "succeeded")

    def test_an_outage_counts_from_the_first_try(self):
        exchange = _Connection.exchange

        def after_an_outage(*_):
            patch.side_effect = exchange
            self.server.kill()
            time.sleep(1)
            self.server.start()
            raise ConnectionResetError

        # Without a retry, the job is parked and a worker submits it.
        for retry in False, True:
            self.value(self.shop.echo.apply_async([1]))  # the adapter forgets any earlier outage
            with mock.patch.object(_Connection, "exchange", autospec=True) as patch:
                patch.side_effect = after_an_outage
                sent = self.shop.echo.apply_async(["late"], retry=retry)
            self.assertIn("fairlead.outage", self.finished_job(sent).labels)

    def test_the_server_is_killed(self):
        results = self.start_tasks("server")
        self.server.kill()
        self.open_gates("server")

        with mock.patch.multiple(_submit, RETRY_FOR=0.1), self.assertLogs("fairlead.celery"):
            sent = self.shop.echo.apply_async(["meanwhile"])
        self.assertEqual(self.value(sent), "meanwhile")

        self.server.start()
        self.check_both_succeed_once("server", results)
