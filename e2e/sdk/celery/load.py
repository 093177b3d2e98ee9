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


def flood(queue, seconds, tasks, quiet_tasks, quiet_path, flood_path):
    """Ten quiet tenants together send four tasks of 50 ms a second, until the process is killed.

    The flood comes after 5 s. All its tasks note their waits from that moment.
    """
    for n in itertools.count(-20):
        if n == 0:
            arguments = ["noisy", float(seconds), time.time(), flood_path]
            for _ in range(int(tasks)):
                work.apply_async(arguments, queue=queue)

        measured = [time.time(), quiet_path] if 0 <= n < int(quiet_tasks) else []
        work.apply_async([f"quiet-{n % 10}", 0.05, *measured], queue=queue)
        time.sleep(0.25)


if __name__ == "__main__":
    {"produce": produce, "flood": flood}[sys.argv[1]](*sys.argv[2:])
