"""The benchmark's application. SYSTEM=redis leaves Fairlead out altogether."""

import itertools
import os
import sys
import time
from contextlib import nullcontext

from celery import Celery

app = Celery("load", broker=os.environ["BROKER"])
app.conf.task_ignore_result = True
if os.environ["SYSTEM"] == "fairlead":
    import fairlead.celery

    fairlead.celery.install(app, tenant=fairlead.celery.argument("tenant_id"))


@app.task(name="empty")
def empty(tenant_id, mark=None):
    """The last task creates the file `mark`. A task of another name would pass the backlog."""
    if mark:
        open(mark, "w").close()


@app.task(name="work")
def work(tenant_id, seconds, sent=None, path=None):
    if path:
        with open(path, "a") as file:
            print(time.time() - sent, file=file)
    time.sleep(seconds)


def produce(queue, count, path, manner):
    """Send empty tasks and then a mark. Print the seconds and the CPU seconds that it took."""
    empty.apply_async(["acme"], queue=queue)
    began, cpu = time.monotonic(), time.process_time()
    pipelined = manner == "pipelined" and os.environ["SYSTEM"] == "fairlead"
    with fairlead.celery.pipeline() if pipelined else nullcontext():
        for _ in range(int(count)):
            empty.apply_async(["acme"], queue=queue)
    print(time.monotonic() - began, time.process_time() - cpu)
    empty.apply_async(["acme", path], queue=queue)


def flood(queue, seconds, tasks, quiet_tasks, path):
    """Ten quiet tenants together send four tasks of 50 ms a second. The flood comes after 5 s."""
    for n in range(-20, int(quiet_tasks)):
        if n == 0:
            for _ in range(int(tasks)):
                work.apply_async([f"{queue}-noisy", float(seconds)], queue=queue)
        measured = [time.time(), path] if n >= 0 else []
        work.apply_async([f"{queue}-{n % 10}", 0.05, *measured], queue=queue)
        time.sleep(0.25)


def backlog(queue, seconds, tasks, path):
    """Send the same load as `flood` until it is killed, but note the busy tenant's starts."""
    for n in itertools.count(-20):
        if n == 0:
            for _ in range(int(tasks)):
                work.apply_async([f"{queue}-noisy", float(seconds), 0, path], queue=queue)
        work.apply_async([f"{queue}-{n % 10}", 0.05], queue=queue)
        time.sleep(0.25)


if __name__ == "__main__":
    {"produce": produce, "flood": flood, "backlog": backlog}[sys.argv[1]](*sys.argv[2:])
