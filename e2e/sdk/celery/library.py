"""An application that runs on both systems. SYSTEM=redis leaves Fairlead out altogether.

Each task notes its start in a journal, so that tests can compare positions instead of times.
"""

import os
import sys
import time
from pathlib import Path

from celery import Celery, group
from celery.backends.redis import ResultConsumer

import fairlead.celery
from fairlead.celery import _capacity, _delivery, _rate_limits, _submit

QUEUES = "mail,imports,nightly,hooks,celery"

# A slow machine must look neither like an outage nor like a second worker.
_submit.RETRY_FOR = 90
_capacity.FIRST_JOB_WAIT = 10
_rate_limits.RETURN_GRACE = 5
_delivery.TRY_AGAIN_AFTER = 0.002

# A result's finalizer unsubscribes. With redis-py 6.1, that deadlocks a waiting parent if the
# garbage collector runs it while the subscription's lock is held.
ResultConsumer.cancel_for = lambda consumer, task_id: None


class Library:
    def __init__(self, system):
        self.system = system
        self.directory = Path(os.environ["RIG_DIRECTORY"], f"library-{system}")
        self.directory.mkdir(exist_ok=True)
        (self.directory / "journal").touch()

        url = f"{os.environ['BROKER']}/{1 if system == 'redis' else 2}"
        self.app = Celery("library", broker=url, backend=url)
        self.app.conf.update(task_ignore_result=True, worker_proc_alive_timeout=90)
        if system == "fairlead":
            fairlead.celery.install(self.app, background=["nightly"], namespace="library")
        self._define_tasks()

    def _define_tasks(self):
        def task(name, function, **options):
            self.app.task(function, name=name, bind=True, shared=False, **options)

        def work(task, name, seconds=0, gate=None):
            self.note(name)
            if task.request.delivery_info["redelivered"]:
                self.note(f"redelivered-{name}")
            time.sleep(seconds)
            while gate and not (self.directory / gate).exists():
                time.sleep(0.02)

        def report(task, name, gate, manner):
            work(task, name, gate=gate)
            page = self.app.tasks["page"].s(f"page-{name}").set(ignore_result=False)
            result = (group(page) if manner == "group" else page).delay()
            while manner == "poll" and not result.ready():
                time.sleep(0.02)
            result.get(disable_sync_subtasks=False)
            self.note(f"done-{name}")

        def crash(task, name):
            work(task, name)
            sys.exit(1)

        task("mail", work, queue="mail")
        task("row", work, queue="imports")
        task("digest", work, queue="nightly")
        task("hook", work, queue="hooks", rate_limit="10/s")
        task("cleanup", work)
        task("page", work, ignore_result=False)
        task("report", report)
        task("crash", crash, acks_late=True)

    def send(self, tenant, task, *args, **options):
        """Name the tenant as a web middleware does."""
        with fairlead.celery.tenant(tenant):
            return self.app.tasks[task].apply_async(args, **options)

    def note(self, name):
        with (self.directory / "journal").open("a") as file:
            file.write(f"{name}\n")

    def started(self, prefix=""):
        names = (self.directory / "journal").read_text().split()
        return [name for name in names if name.startswith(prefix)]

    def open_gate(self, gate):
        (self.directory / gate).touch()


if "SYSTEM" in os.environ:
    app = Library(os.environ["SYSTEM"]).app
