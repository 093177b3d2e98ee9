"""What a pool's process inherits from a fork, and must be given if it is spawned."""

from __future__ import annotations

import json
import textwrap
from typing import Any

from case import Case
from celery import Celery
from celery.local import Proxy
from support import eventually

import fairlead.celery as adapter

# The tasks do not import the application, so Celery does not import it in a spawned process.
TASKS = """
    import time
    from celery import current_app, shared_task
    from fairlead.celery import _submit

    _submit.RETRY_FOR = 90  # a slow machine must not look like an outage

    def by_account(task, args, kwargs):
        return kwargs.get("account")

    @shared_task
    def send(**kwargs):
        sent = current_app.send_task("store.child", kwargs=kwargs, queue="unserved")
        assert send.request.id, "the current application has changed"
        return sent.id

    @shared_task
    def wait(queue):
        current_app.send_task("store.child", queue=queue, countdown=3600).ready()
        open(f"{queue}.runs", "w").write("1")
        time.sleep(3600)
"""

APP = """
    import os
    from celery import Celery, signals
    from fairlead.celery import install
    import store

    app = Celery(broker=os.environ["BROKER"], backend=os.environ["BACKEND"])
    app.conf.update(worker_proc_alive_timeout=90, task_default_queue="unserved")

    def in_main_process(rule):
        signals.celeryd_init.connect(lambda **_: install(app, rule), weak=False)
"""


class Spawn(Case):
    def serve(self, queue: str, installation: str, processes: int = 1) -> None:
        """Only the worker's directory has the application, and that is not in Python's path."""
        (self.rig.directory / "store.py").write_text(textwrap.dedent(TASKS))
        (self.rig.directory / f"{queue}.py").write_text(textwrap.dedent(APP) + installation)
        self.worker(queue, "-c", str(processes), app=queue, RIG_START_METHOD="spawn")

    def send(self, served: str, name: str, **kwargs: str) -> Any:
        @self.app.task(name=name, shared=False)
        def task(**_: str) -> None:
            """An unknown task would stay on the broker."""

        with adapter.tenant("acme"):
            return task.apply_async(kwargs=kwargs, queue=served)

    def check_subtasks(self, queue: str, job_class: str) -> None:
        for tenant, kwargs in ("globex", {"account": "globex"}), ("acme", {}):
            child = self.app.AsyncResult(self.value(self.send(queue, "store.send", **kwargs)))
            self.assertEqual([job.job_class for job in self.jobs(child, tenant)], [job_class])

    def test_a_lambda_of_the_second_application(self) -> None:
        first = "other = install(Celery(set_as_current=False), lambda *_: 'other')\n"
        second = "install(app, lambda *given: store.by_account(*given), background=['unserved'])"
        self.serve("lambdas", first + second)
        self.check_subtasks("lambdas", "batch")

    def test_a_function_that_only_the_main_process_installs(self) -> None:
        self.serve("late", "in_main_process(store.by_account)")
        self.check_subtasks("late", "interactive")

    def test_a_lazy_rule_is_not_resolved_by_install(self) -> None:
        rule = Proxy(lambda: self.fail("the application is not ready"))
        adapter.install(Celery(set_as_current=False), rule)

    def test_a_lazy_rule(self) -> None:
        installation = "from celery.local import Proxy\n"
        self.serve("lazy", installation + "install(app, Proxy(lambda: store.by_account))")
        self.check_subtasks("lazy", "interactive")

    def test_similar_rules_that_a_spawned_process_installs_in_another_order(self) -> None:
        proxy = "from celery.local import Proxy\n"
        other = "install(app, Proxy(lambda: lambda *_: 'other'))"
        (self.rig.directory / "other.py").write_text(textwrap.dedent(APP) + proxy + other)
        early = "import billiard\n"
        early += "if billiard.current_process().name != 'MainProcess': import other\n"
        self.serve("reordered", proxy + early + "install(app, Proxy(lambda: store.by_account))")
        self.check_subtasks("reordered", "interactive")

    def test_a_rule_that_cannot_be_found_is_not_ignored(self) -> None:
        self.serve("lost", "in_main_process(lambda *_: 'globex')")
        parent = self.send("lost", "store.send")
        self.assertIn("top level", self.finished_job(parent, "acme").error)

    def test_a_parent_adds_a_slot_only_for_the_queues_of_its_worker(self) -> None:
        self.serve("parents", "install(app, queues=['parents', 'unserved'])", processes=4)
        for queue in "unserved", "parents":
            self.send("parents", "store.wait", queue=queue)
            eventually(lambda: self.shop.runs(queue))

        def added_slots() -> int:
            workers = json.loads(self.rig.operate("worker", "list", "-o", "json"))["items"]
            return sum(int(w["slots"]) - 4 for w in workers if "parents@rig" in w.values())

        self.assertEqual(eventually(added_slots), 1)
