"""Stalls the server and loses its responses, and counts each task's runs."""

import os
import random
import signal
import unittest
from contextlib import contextmanager, nullcontext, suppress
from types import SimpleNamespace
from unittest import mock

import redis
from billiard.exceptions import WorkerLostError
from case import FINISHED, Case
from celery import VERSION, Celery
from kombu import Message, Producer, Queue
from kombu.exceptions import OperationalError
from support import eventually

import fairlead.celery as adapter
from fairlead._errors import NotFound, from_rejection
from fairlead._http import Response
from fairlead.celery import _blocking, _delivery, _submit, _tenants, _unanswered

QUOTA = {"code": "resource_exhausted", "reason": "QUOTA"}
UNREACHABLE = {"code": "unavailable", "reason": "CELL_UNREACHABLE"}


@contextmanager
def faults(choose):
    """Give each of this process's submissions the fault that `choose` returns, if any."""
    exchange = _blocking._Connection.exchange

    def faulty(connection, request, timeout):
        fault = choose() if b"JobService/Submit" in request else None
        if isinstance(fault, dict):
            raise from_rejection(fault)

        response = None if fault == "request lost" else exchange(connection, request, 90)
        if fault == "bad gateway":
            return Response(502, {}, b"", False)
        if fault:
            raise ConnectionResetError(fault)
        return response

    with mock.patch.object(_blocking._Connection, "exchange", faulty):
        yield


def script(*first):
    """Return a function that returns these faults, and then repeats the last."""
    remaining = iter(first)
    return lambda: next(remaining, first[-1])


class Unanswered(Case):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.redis = redis.Redis.from_url(os.environ["BROKER"])
        cls.addClassCleanup(cls.redis.close)
        cls.main = cls.rig.worker("celery", "-c", "1", LOST_WAIT="0.1")

    def send(self, name, **options):
        return self.shop.tally.apply_async([name], **{"retry": False, **options})

    def parked(self, queue="celery"):
        return self.redis.llen(f"fairlead-unanswered.{queue}")

    def check_each_runs_once(self, names):
        """Count once no copy of a task can be left, on the broker or in Fairlead."""
        eventually(lambda: all(map(self.shop.runs, names)))
        eventually(lambda: not self.parked() and not self.redis.hlen("unacked"))
        with mock.patch.object(self.app.fairlead_settings, "queues", frozenset()):
            self.value(self.shop.echo.delay("the broker's last task"))
        for tenant in "system", _tenants.OVERFLOW_TENANT:
            jobs, labels = self.client.for_tenant(tenant).jobs, {"celery.queue": "celery"}
            with suppress(NotFound):
                eventually(lambda: all(job.state in FINISHED for job in jobs(labels=labels)))

        self.assertEqual(
            {name: len(self.shop.runs(name)) for name in names}, dict.fromkeys(names, 1)
        )

    def test_the_server_stalls(self):
        names = [f"stalled-{n}" for n in range(8)]
        self.value(self.send("before the stall"))
        self.server.process.send_signal(signal.SIGSTOP)
        try:
            os.waitpid(self.server.process.pid, os.WUNTRACED)
            # Each task stands for a sender that has not noticed the stall yet.
            with mock.patch.object(_submit.Submitter, "_is_reachable", return_value=True):
                with mock.patch.object(_submit, "RETRY_FOR", 0.1):
                    for name in names:
                        self.send(name)
        finally:
            self.server.process.send_signal(signal.SIGCONT)
        self.check_each_runs_once(names)

    def test_responses_are_lost_at_random(self):
        rng, names = random.Random(1), []
        kinds = [None, "request lost", "response lost", "bad gateway", UNREACHABLE]
        with faults(lambda: rng.choice(kinds)):
            for _ in range(20):
                with rng.choice([adapter.pipeline, nullcontext])():
                    for _ in range(rng.randint(1, 3)):
                        names.append(f"random-{len(names)}")
                        self.send(names[-1])
        self.check_each_runs_once(names)

    def test_a_later_rejection_does_not_settle_an_unknown_outcome(self):
        token = _tenants.handling.set("system")
        self.addCleanup(_tenants.handling.reset, token)
        for name, chosen in (
            ("own", script("response lost", QUOTA, None)),
            ("among retries", script(UNREACHABLE, "response lost", QUOTA, None)),
            ("overflow", script(QUOTA, "response lost", QUOTA)),
        ):
            with faults(chosen):
                self.send(name)
        self.check_each_runs_once(["own", "among retries", "overflow"])

    def test_a_chains_next_step_is_repeated_although_celery_turns_retry_off(self):
        token = _tenants.handling.set("system")
        self.addCleanup(_tenants.handling.reset, token)
        with faults(script("response lost", None)):
            step = self.send("step", queue="steps", retry=False)
        self.assertEqual(len(self.jobs(step)), 1)
        self.assertEqual([self.redis.llen("steps"), self.parked("steps")], [0, 0])

    def test_a_parked_task_passes_the_brokers_backlog_and_a_full_pool(self):
        with mock.patch.object(self.app.fairlead_settings, "queues", frozenset()):
            backlog = [self.shop.hold.delay("backlog") for _ in range(10)]
        self.addCleanup(self.shop.open_gate, "backlog")
        with faults(script("request lost")):
            behind = self.send("behind")

        eventually(lambda: self.jobs(behind))
        self.shop.open_gate("backlog")
        self.value(backlog[-1])
        self.check_each_runs_once(["behind"])

    def test_a_sender_needs_no_second_producer(self):
        app = adapter.install(Celery(broker=os.environ["BROKER"], set_as_current=False))
        with faults(script("response lost")), app.producer_or_acquire() as producer:
            with mock.patch.object(app.producer_pool, "acquire", side_effect=AssertionError):
                app.send_task("shop.tally", ["pool"], retry=False, producer=producer)
        self.check_each_runs_once(["pool"])

    @unittest.skipIf(VERSION < (5, 7), "Celery 5.7 repeats a callback's publication")
    def test_a_repeated_publication_keeps_its_key(self):
        from celery.app.amqp import _callback_publish_retry

        self.addCleanup(_callback_publish_retry.reset, _callback_publish_retry.set(True))
        with faults(script("response lost", QUOTA, None)):
            with mock.patch.object(Producer, "publish", side_effect=OperationalError):
                self.send("repeated", retry=True)
        self.check_each_runs_once(["repeated"])

    @contextmanager
    def resubmitting(self, queue):
        """Settle a queue's parked jobs in this process, as its worker would."""
        consumer = SimpleNamespace(task_consumer=SimpleNamespace(queues=[Queue(queue)]))
        with mock.patch.object(_unanswered, "POLL_EVERY", 0.01):
            resubmitter = _unanswered.Resubmitter(self.app.fairlead_settings, consumer)
            try:
                yield
            finally:
                resubmitter.close()

    def settle(self, queue, fault):
        """Return the number of submissions."""
        choose = mock.Mock(return_value=fault)
        with mock.patch.object(Message, "ack", autospec=True, side_effect=Message.ack) as ack:
            with faults(choose), self.resubmitting(queue):
                eventually(lambda: ack.called)
        self.assertEqual(self.parked(queue), 0)
        return choose.call_count

    def test_a_job_that_exists_is_not_submitted_because_its_key_may_have_expired(self):
        with faults(script("response lost")):
            self.client.for_tenant("system").job(
                self.jobs(self.send("a", queue="a"))[0].id
            ).cancel()
        self.assertEqual([self.parked("a"), self.settle("a", None)], [1, 0])

    def test_a_job_that_is_rejected_for_good_goes_to_the_broker(self):
        with faults(script("request lost")):
            self.send("b", queue="b")
        self.settle("b", {"code": "invalid_argument", "reason": "BAD_FIELD"})
        eventually(lambda: self.redis.llen("b") == 1)

    def test_accepted_work_passes_a_job_that_waits_for_a_limit(self):
        with faults(script("request lost")):
            self.send("new", queue="d")
        self.addCleanup(_tenants.handling.reset, _tenants.handling.set("system"))
        with faults(script("request lost", QUOTA)):
            self.send("continued", queue="d")

        with mock.patch.object(_unanswered, "IN_FLIGHT_FOR", 0):
            with faults(script(QUOTA)), self.resubmitting("d"):
                eventually(lambda: self.redis.llen("d") == 1)
        eventually(lambda: self.parked("d") == 1)

    def test_a_limit_does_not_settle_a_submission_that_may_still_arrive(self):
        self.addCleanup(_tenants.handling.reset, _tenants.handling.set("system"))
        with faults(script("request lost", QUOTA)):
            self.send("continued", queue="e")

        choose = mock.Mock(return_value=QUOTA)
        with faults(choose), self.resubmitting("e"):
            eventually(lambda: choose.called)
        self.assertEqual(self.redis.llen("e"), 0)
        eventually(lambda: self.parked("e") == 1)

    def test_a_waiting_job_outlasts_its_worker_until_its_queue_moves_back(self):
        with faults(script("request lost")):
            self.send("c", queue="c")
        for fault in QUOTA, UNREACHABLE, "request lost":
            choose = mock.Mock(return_value=fault)
            with faults(choose), self.resubmitting("c"):
                eventually(lambda: choose.call_count > 1)
            eventually(lambda: self.parked("c") == 1)
            self.assertEqual(self.redis.llen("c"), 0)

        with mock.patch.object(self.app.fairlead_settings, "queues", frozenset()):
            with mock.patch.object(_unanswered, "GIVE_UP_AFTER", 0):
                self.settle("c", "request lost")
        eventually(lambda: self.redis.llen("c") == 1)

    @unittest.skipIf(VERSION < (5, 7), "retry_on_worker_lost needs Celery 5.7")
    def test_a_task_that_celery_retries_after_its_process_died_is_no_failed_job(self):
        result = self.shop.die_once.delay("dies")
        self.value(result)
        eventually(lambda: all(job.state in FINISHED for job in self.jobs(result)))
        self.assertEqual([job.state for job in self.jobs(result)], ["succeeded"] * 2)


class Celery57Request:
    """Behaves as Celery 5.7's does, so that these tests also run on earlier versions."""

    acknowledged, after_loss = False, ""

    def send_event(self, type, **fields):
        pass

    def reject(self, requeue=False):
        self.acknowledged = True

    def on_timeout(self, soft, timeout):
        self.reject(requeue=True)  # acks_on_timeout is off

    def on_failure(self, exc_info):
        self.acknowledged = True
        self.send_event(self.after_loss)


class Outcomes(unittest.TestCase):
    def follow(self):
        """Return a request, and the list that gets its job's outcome."""
        outcomes, request = [], Celery57Request()
        job = mock.Mock(tenant="acme", _lease={})
        payload = b'{"headers":{"task":"t","id":"1"}}\n'
        with mock.patch.object(_delivery.wire, "decode_payload", side_effect=[payload, None]):
            request.message = _delivery.Delivery(job, None, lambda _, end: outcomes.append(end))
        request.message.follow(request)
        return request, outcomes

    def test_a_task_that_is_requeued_at_its_time_limit_runs_again(self):
        request, outcomes = self.follow()
        request.on_timeout(False, 1)
        self.assertRegex(outcomes[0], '^"release"')

    def test_a_lost_process_fails_the_job_only_if_the_task_fails(self):
        for event, fails in (
            ("task-retried", False),
            ("task-succeeded", False),
            ("task-failed", True),
        ):
            request, outcomes = self.follow()
            request.after_loss = event
            request.on_failure(SimpleNamespace(exception=WorkerLostError(), traceback=""))
            self.assertEqual(outcomes[0].startswith('"failure"'), fails, outcomes)
