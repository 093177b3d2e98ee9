"""Runs one application on Redis and on Fairlead. Only a flood may wait longer on Fairlead.

A wait is the number of the flood's tasks that start before a task. VERBOSE=1 prints the waits.
"""

import importlib.util
import os
import unittest
from concurrent.futures import ThreadPoolExecutor

from library import QUEUES, Library
from rig import Rig
from support import eventually

import fairlead.celery as adapter

PROCESSES = 4
FLOOD = 60
# Tasks that start together note it in any order.
TOLERANCE = 2 * PROCESSES


class Differential(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.rig = Rig()
        cls.addClassCleanup(cls.rig.stack.close)
        cls.rig.redis("BROKER")
        cls.rig.fairlead()
        cls.libraries = Library("redis"), Library("fairlead")
        cls.workers = {
            library: cls.start_worker(library, QUEUES, "-c", str(PROCESSES))
            for library in cls.libraries
        }

    @classmethod
    def start_worker(cls, library, queues, *args):
        name = f"{library.system}-{queues.partition(',')[0]}"
        return cls.rig.worker(name, "-Q", queues, *args, app="library", SYSTEM=library.system)

    def on_both(self, scenario):
        """Return the results on Redis and on Fairlead."""
        try:
            with ThreadPoolExecutor() as threads:
                return list(threads.map(scenario, self.libraries))
        except AssertionError:
            print(self.rig.logs(), *(library.started()[-30:] for library in self.libraries))
            raise

    def compare(self, name, task, tenants, others, **options):
        """Send a flood with a task for each of `tenants`, and then `others`' tenants and tasks."""

        def scenario(library):
            flood = f"{name}-flood"
            for tenant in tenants:
                library.send(tenant, task, flood, 0.05, name, **options)
            eventually(lambda: library.started(flood))
            for n, (tenant, other, queue) in enumerate(others):
                library.send(tenant, other, f"{name}-{n}", queue=queue)

            before = len(library.started(flood))
            library.open_gate(name)
            eventually(lambda: len(library.started(name)) == len(tenants) + len(others))
            order = library.started(name)
            ends = [order.index(f"{name}-{n}") for n in range(len(others))]
            return [max(0, order[:end].count(flood) - before) for end in ends]

        for other, on_redis, on_fairlead in zip(others, *self.on_both(scenario)):
            if os.getenv("VERBOSE"):
                print(f"{name}, {other}: {on_redis} on Redis, {on_fairlead} on Fairlead")
            self.assertLessEqual(on_fairlead, min(on_redis + TOLERANCE, len(tenants) / 3), other)

    def test_an_import(self):
        others = ("acme", "mail", "mail"), ("globex", "row", "imports"), (None, "cleanup", "celery")
        self.compare("import", "row", ["acme"] * FLOOD, others)

    def test_an_import_without_a_tenant(self):
        self.compare("anonymous", "row", [None] * FLOOD, [(None, "mail", "mail")])

    def test_a_nightly_task_for_each_tenant(self):
        tenants = [f"reader{n}" for n in range(FLOOD)]
        others = (tenants[-1], "mail", "mail"), ("acme", "mail", "mail")
        self.compare("nightly", "digest", tenants, others)

    def test_queues_on_one_slot(self):
        for library in self.libraries:
            self.addCleanup(self.start_worker(library, "slow,fast", "-c", "1").kill)
        self.compare("single", "row", ["acme"] * 24, [("acme", "mail", "fast")], queue="slow")

    def test_a_rate_limit(self):
        others = [(tenant, "hook", "hooks") for tenant in ("globex", "initech", None)]
        self.compare("limited", "hook", ["acme"] * 40, others)
        self.assertEqual(self.on_both(lambda each: each.started("redelivered-limited")), [[], []])

    def test_parents_wait_for_their_subtasks(self):
        def scenario(library):
            for manner in "get", "group", "poll":
                # The other tenant makes Fairlead hold a slot, and the backlog makes acme large.
                library.send("globex", "mail", "bystander")
                for _ in range(PROCESSES - 1):
                    library.send("acme", "report", manner, manner, manner)
                eventually(lambda: len(library.started(manner)) >= 2)
                for _ in range(3 * PROCESSES):
                    library.send("acme", "cleanup", f"backlog-{manner}", 0, manner)

                library.open_gate(manner)
                eventually(lambda: len(library.started(f"done-{manner}")) == PROCESSES - 1)
                eventually(lambda: len(library.started(f"backlog-{manner}")) == 3 * PROCESSES)

        self.on_both(scenario)

    def test_a_deploy(self):
        names = [f"deploy-{n}" for n in range(20)]

        def scenario(library):
            with adapter.pipeline():
                for name in names:
                    library.send("acme", "row", name, 0.05, "deploy")

            node = f"{library.system}-mail@rig"
            inspect = library.app.control.inspect([node])
            eventually(lambda: (inspect.active() or {}).get(node))
            self.stop_while_busy(library, self.workers[library], "deploy")

            self.workers[library].start()
            library.send("acme", "row", "restarted")
            eventually(lambda: library.started("restarted"))

        self.on_both(scenario)

        # On Redis, Celery can drop the message that it is fetching when it stops.
        _, library = self.libraries
        eventually(lambda: len(library.started("deploy")) >= len(names))
        self.assertCountEqual(library.started("deploy"), names)

    def stop_while_busy(self, library, worker, name):
        eventually(lambda: library.started(name))
        worker.process.terminate()
        eventually(lambda: "Warm shutdown" in worker.output())
        library.open_gate(name)
        self.assertEqual(worker.wait(), 0)

    def test_a_warm_stop_of_each_other_pool(self):
        """Every task has either run once, or still waits in its queue."""
        pools = ["threads", "solo"] + ["gevent"] * bool(importlib.util.find_spec("gevent"))

        def scenario(library):
            counts = {}
            for pool in pools:
                for _ in range(20):
                    library.send("acme", "row", pool, 0.05, pool, queue=pool)
                worker = self.start_worker(library, pool, "-P", pool, "-c", "2")
                self.stop_while_busy(library, worker, pool)
                counts[pool] = len(library.started(pool)), waiting(library, pool)
            return counts

        on_redis, on_fairlead = self.on_both(scenario)
        for pool in pools:
            if os.getenv("VERBOSE"):
                print(f"{pool}: {on_redis[pool]} on Redis, {on_fairlead[pool]} on Fairlead")
            self.assertEqual(sum(on_fairlead[pool]), 20, pool)
            self.assertLessEqual(on_fairlead[pool][0], on_redis[pool][0] + TOLERANCE, pool)


def waiting(library, queue):
    if library.system == "fairlead":
        return adapter.queue_length(library.app, queue)
    with library.app.connection_for_read() as connection:
        return connection.default_channel.client.llen(queue)
