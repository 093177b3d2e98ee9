"""Measures Celery on Fairlead beside Celery on Redis. `make celery` runs it, on Linux only."""

import argparse
import itertools
import statistics
import sys
import time
from pathlib import Path

from rig import Process, Rig
from support import eventually

SYSTEMS = ("redis", "fairlead")
EMPTY_SLOTS = 4
FLOOD_SLOTS = 8
FLOOD_SECONDS = 60
QUIET_TASKS = 120


def cpu_seconds(*processes):
    """Sum the CPU time of every thread of the processes and their children."""
    pids = [process.process.pid for process in processes]
    for pid in pids[:]:
        pids += Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
    threads = [path for pid in pids for path in Path(f"/proc/{pid}/task").glob("*/schedstat")]
    return sum(int(path.read_text().split()[0]) for path in threads) / 1e9


def start_worker(rig, system, queue, slots):
    worker = rig.worker(queue, "-c", str(slots), app="load", SYSTEM=system)
    produce(rig, system, queue, 200, wait=True)
    return worker


def produce(rig, system, queue, tasks, wait, manner="singly"):
    """Return the producer's seconds and CPU seconds."""
    mark = rig.directory / f"{queue}.mark"
    mark.unlink(missing_ok=True)
    command = "env", f"SYSTEM={system}", sys.executable, "-m", "load", "produce"
    printed = rig.run(*command, queue, str(tasks), str(mark), manner)
    if wait:
        eventually(mark.exists)
    return map(float, printed.split())


def empty_tasks(rig, servers, tasks, rounds):
    """The systems take turns, so that both meet the same disturbances."""
    workers = {system: start_worker(rig, system, system, EMPTY_SLOTS) for system in SYSTEMS}
    samples = {}
    for _ in range(rounds):
        for manner, system in itertools.product(("singly", "pipelined"), SYSTEMS):
            before = cpu_seconds(workers[system]), cpu_seconds(*servers[system])
            _, producer = produce(rig, system, system, tasks, True, manner)
            worker = cpu_seconds(workers[system]) - before[0]
            server = cpu_seconds(*servers[system]) - before[1]
            seconds, _ = produce(rig, system, f"{system}-unread", tasks, False, manner)

            micros = 1e6 / tasks
            for name, value in {
                "CPU time for an empty task, us": (producer + worker + server) * micros,
                "  in the producer": producer * micros,
                "  in the worker": worker * micros,
                "  in the servers": server * micros,
                "one producer's tasks a second": tasks / seconds,
            }.items():
                samples.setdefault(f"Sent {manner}: {name}", {}).setdefault(system, []).append(
                    value
                )

    for worker in workers.values():
        worker.kill()
    for name, values in samples.items():
        report(name, *(statistics.median(values[system]) for system in SYSTEMS), digits=0)


def flood(rig, seconds):
    """Both systems run at once, since the tasks only sleep."""
    queues = {system: f"{system}-{seconds}" for system in SYSTEMS}
    workers = [start_worker(rig, system, queues[system], FLOOD_SLOTS) for system in SYSTEMS]
    paths = [rig.directory / f"{queue}.waits" for queue in queues.values()]
    for (system, queue), path in zip(queues.items(), paths):
        path.touch()
        sizes = seconds, FLOOD_SLOTS * FLOOD_SECONDS // seconds, QUIET_TASKS
        command = [sys.executable, "-m", "load", "flood", queue, *map(str, sizes), str(path)]
        Process(rig, f"{queue}-producer", command, {"SYSTEM": system}).start()

    def waits():
        return [list(map(float, path.read_text().split())) for path in paths]

    time.sleep(FLOOD_SECONDS / 2)
    eventually(lambda: all(len(each) == QUIET_TASKS for each in waits()))
    for worker in workers:
        worker.kill()
    p95s = (statistics.quantiles(each, n=20)[-1] for each in waits())
    report(f"Quiet tenants' p95 wait beside {seconds} s tasks, s", *p95s, digits=3)


def busy_slots(rig, slots, seconds=0.5, duration=30):
    """Measure the slots that one tenant's backlog keeps busy, beside quiet tenants."""
    queues = {system: f"{system}-{slots}-slots" for system in SYSTEMS}
    workers = [start_worker(rig, system, queues[system], slots) for system in SYSTEMS]
    paths = [rig.directory / f"{queue}.starts" for queue in queues.values()]
    tasks = int(slots * duration / seconds)
    producers = []
    for (system, queue), path in zip(queues.items(), paths):
        path.touch()
        command = [sys.executable, "-m", "load", "backlog", queue, str(seconds), str(tasks), path]
        producers.append(Process(rig, f"{queue}-producer", command, {"SYSTEM": system}).start())

    def starts():
        return [list(map(float, path.read_text().split())) for path in paths]

    eventually(lambda: all(len(each) == tasks for each in starts()))
    for process in workers + producers:
        process.kill()
    busy = (tasks * seconds / (max(each) - min(each) + seconds) for each in starts())
    report(f"Slots that a busy tenant uses, of {slots}", *busy, digits=2)


def report(name, redis, fairlead, digits):
    print(
        f"{name:52}{redis:10.{digits}f}{fairlead:10.{digits}f}{fairlead / redis:8.2f}", flush=True
    )


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", choices=["empty", "floods", "slots"])
    parser.add_argument("--tasks", type=int, default=2000, help="empty tasks in each round")
    parser.add_argument("--rounds", type=int, default=3, help="of which the median counts")
    options = parser.parse_args()

    rig = Rig()
    with rig.stack:
        redis, fairlead = rig.redis("BROKER"), rig.fairlead()
        print(f"{'':52}{'Redis':>10}{'Fairlead':>10}{'Ratio':>8}")
        if options.only in (None, "empty"):
            servers = {"redis": [redis], "fairlead": [redis, fairlead]}
            empty_tasks(rig, servers, options.tasks, options.rounds)
        if options.only in (None, "floods"):
            for seconds in 1, 15:
                flood(rig, seconds)
        if options.only in (None, "slots"):
            for slots in 4, 8:
                busy_slots(rig, slots)


if __name__ == "__main__":
    main()
