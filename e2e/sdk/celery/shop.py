"""The application under test. Its tasks note their runs in files, and wait for other files."""

import gc
import marshal
import os
import signal
import time
from pathlib import Path

from celery import Celery, Task, signals
from celery.exceptions import Reject
from celery.worker.request import Request
from kombu import Exchange, Queue, serialization

import fairlead.celery
from fairlead.celery import _cancellations, _private, _submit, current_tenant

DIRECTORY = Path(os.environ["RIG_DIRECTORY"])

# A slow machine must not look like an outage, and a test should not wait for the next search.
_submit.RETRY_FOR = float(os.getenv("RETRY_FOR", 90))
_submit.OUTAGE_PAUSE = 0
_submit.PROBE_TIMEOUTS = (1,)
_cancellations.SEARCH_EVERY = 0.1 if os.getenv("SEARCH_OFTEN") else 3600
_cancellations.SETTLE_TIME = 0

# gc.disable() would also turn off the interpreter's last collection.
if os.getenv("KEEP_GARBAGE"):
    gc.set_threshold(10**9)

serialization.register("marshal", marshal.dumps, marshal.loads, "application/x-marshal", "binary")
app = Celery("shop", broker=os.environ["BROKER"], backend=os.environ["BACKEND"])
fairlead.celery.install(
    app,
    tenant=fairlead.celery.argument("tenant_id"),
    queues=os.environ["FAIR"].split() if "FAIR" in os.environ else None,
)
app.conf.update(
    accept_content=["json", "marshal"],
    task_queues=[Queue("celery"), Queue("feeds", Exchange("news", "topic"), "feed.#")],
    worker_lost_wait=float(os.getenv("LOST_WAIT", 90)),
    worker_proc_alive_timeout=90,
    broker_connection_timeout=90,
    broker_heartbeat=0,
)
if strategy := os.getenv("QUEUE_ORDER"):
    app.conf.broker_transport_options = {"queue_order_strategy": strategy}


def note(name):
    with (DIRECTORY / f"{name}.runs").open("a") as file:
        print(os.getpid(), file=file)


def runs(name):
    """Return the process ID of each run."""
    path = DIRECTORY / f"{name}.runs"
    return [int(pid) for pid in path.read_text().split()] if path.exists() else []


@signals.task_revoked.connect
def note_revoked(request, **_):
    note(f"revoked-{request.id}")


def open_gate(name):
    (DIRECTORY / f"{name}.gate").touch()


def pass_gate(name):
    note(name)
    while not (DIRECTORY / f"{name}.gate").exists():
        time.sleep(0.05)
    return name


@app.task
def echo(value, tenant_id=None):
    return value


@app.task
def tally(name, tenant_id=None):
    note(name)


@app.task(retry_on_worker_lost=True, default_retry_delay=0)
def die_once(name):
    note(name)
    if len(runs(name)) == 1:
        os.kill(os.getpid(), signal.SIGKILL)


@app.task
def whose(*earlier, tenant_id=None):
    return current_tenant()


@app.task
def errback(task_id):
    return current_tenant()


@app.task
def total_length(parts):
    return sum(map(len, parts))


@app.task
def hold(name, tenant_id=None):
    return pass_gate(name)


@app.task(acks_late=True, reject_on_worker_lost=True)
def hold_late(name):
    return pass_gate(name)


@app.task
def fail(message):
    raise ValueError(message)


@app.task(bind=True)
def retry_once(self, gate=None, tenant_id=None):
    if not self.request.retries:
        if gate:
            pass_gate(gate)
        raise self.retry(countdown=0)

    # Celery stores RETRY after it has sent the retry, and could overwrite this run's result.
    while self.backend.get_state(self.request.id) != "RETRY":
        time.sleep(0.01)
    return current_tenant()


@app.task(autoretry_for=[ValueError], max_retries=1, default_retry_delay=0)
def fail_twice(message):
    raise ValueError(message)


@app.task(acks_late=True)
def requeue_once(name):
    note(name)
    if len(runs(name)) == 1:
        raise Reject(requeue=True)
    return len(runs(name))


@app.task(bind=True)
def describe(self, *args):
    request = self.request
    return {"args": repr(args), "eta": request.eta, "trace": request.get("trace")}


@app.task(rate_limit="1/h")
def hourly(name):
    note(name)


@app.task(rate_limit="2/s")
def paced():
    return time.time()


@app.task
def send_echo(value, queue):
    return echo.apply_async([value], queue=queue).id


class NotingRequest(Request):
    def on_accepted(self, *args, **options):
        note(self.id)
        return super().on_accepted(*args, **options)


class Custom(Task):
    name = "shop.custom task (überall)"
    Request = NotingRequest

    def run(self, tenant_id):
        return current_tenant()


# A spawned process runs a copy of the application, to which Celery adds only decorated tasks.
for each in _private.apps():
    each.register_task(Custom())
custom = app.tasks[Custom.name]
