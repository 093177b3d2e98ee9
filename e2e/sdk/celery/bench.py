"""Measures Celery on Fairlead beside Celery on Redis. `make celery` runs it, on Linux only."""

import argparse
import itertools
import math
import statistics
import sys
import time
from contextlib import ExitStack
from pathlib import Path

from rig import Process, Rig
from support import eventually

SYSTEMS = ("redis", "fairlead")
EMPTY_SLOTS = 4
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


class Flood:
    """One flood on servers of its own, so that no other worker's slots count in its cell."""

    def __init__(self, stack, system, slots, seconds, tasks):
        rig = Rig()
        stack.enter_context(rig.stack)
        rig.redis("BROKER")
        if system == "fairlead":
            rig.fairlead()
        start_worker(rig, system, "flood", slots)

        self.seconds, self.tasks = seconds, tasks
        self.paths = rig.directory / "quiet.waits", rig.directory / "flood.waits"
        for path in self.paths:
            path.touch()

        arguments = map(str, ["flood", seconds, tasks, QUIET_TASKS, *self.paths])
        command = [sys.executable, "-m", "load", "flood", *arguments]
        self.producer = Process(rig, "producer", command, {"SYSTEM": system})

    def waits(self):
        return [list(map(float, path.read_text().split())) for path in self.paths]

    def results(self):
        eventually(lambda: list(map(len, self.waits())) == [QUIET_TASKS, self.tasks])
        quiet, flood = self.waits()
        return {
            "  Quiet tenants' p95 wait, s": statistics.quantiles(quiet, n=20)[-1],
            "  Duration of the flood, s": max(flood) + self.seconds,
        }


def floods(slots, seconds):
    """All deployments run at once, since the tasks only sleep."""
    tasks = slots * FLOOD_SECONDS // seconds
    sizes = slots, slots + math.ceil(math.sqrt(slots))
    with ExitStack() as stack:
        runs = [Flood(stack, "redis", slots, seconds, tasks)]
        runs += [Flood(stack, "fairlead", size, seconds, tasks) for size in sizes]
        for run in runs:
            run.producer.start()

        time.sleep(FLOOD_SECONDS)
        redis, *others = [run.results() for run in runs]

    for size, fairlead in zip(sizes, others):
        print(f"Tasks of {seconds} s, Redis on {slots} slots, Fairlead on {size}:")
        for name in redis:
            report(name, redis[name], fairlead[name], digits=3)


def report(name, redis, fairlead, digits):
    print(
        f"{name:52}{redis:10.{digits}f}{fairlead:10.{digits}f}{fairlead / redis:8.2f}", flush=True
    )


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", choices=["empty", "floods"])
    parser.add_argument("--slots", type=int, default=8, help="slots that a flood can fill")
    parser.add_argument("--tasks", type=int, default=2000, help="empty tasks in each round")
    parser.add_argument("--rounds", type=int, default=3, help="of which the median counts")
    options = parser.parse_args()
    if min(options.slots, options.tasks, options.rounds) < 1:
        parser.error("--slots, --tasks and --rounds must be at least 1")

    print(f"{'':52}{'Redis':>10}{'Fairlead':>10}{'Ratio':>8}")
    if options.only in (None, "empty"):
        rig = Rig()
        with rig.stack:
            redis, fairlead = rig.redis("BROKER"), rig.fairlead()
            servers = {"redis": [redis], "fairlead": [redis, fairlead]}
            empty_tasks(rig, servers, options.tasks, options.rounds)

    if options.only in (None, "floods"):
        for seconds in 1, 15:
            floods(options.slots, seconds)


if __name__ == "__main__":
    main()
