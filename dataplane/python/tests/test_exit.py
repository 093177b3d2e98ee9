"""A worker that has stopped ends its process, whatever its handlers left running."""

import sys

from support import PATIENCE, Program, WithServer, eventually

from fairlead import Operation

APP = """
    import asyncio, sqlite3, sys, time
    from concurrent.futures import ThreadPoolExecutor
    from fairlead import Worker

    threads = ThreadPoolExecutor()

    def hang():
        print("hanging", flush=True)
        time.sleep(3600)

    def executor(task):
        threads.submit(hang).result()

    async def to_thread(task):
        await asyncio.to_thread(hang)

    async def blocked(task):
        hang()

    async def native(task):  # Python runs no signal handler during this call
        owner, waiter = [sqlite3.connect("locked.db", timeout=3600) for _ in range(2)]
        owner.execute("BEGIN EXCLUSIVE")
        print("hanging", flush=True)
        waiter.execute("BEGIN EXCLUSIVE")

    async def uncancellable(task):
        while True:
            try:
                await asyncio.sleep(3600)
            except asyncio.CancelledError:
                pass

    name = sys.argv[1]
    worker = Worker(slots=2, drain_timeout=0, stop_grace=0.2, timeout_grace=0)
    worker.on(name)(globals()[name])
    asyncio.run(worker.serve()) if name == "uncancellable" else worker.run()
"""


class Exit(WithServer):
    def work(self, handler: str, timeout: float) -> Program:
        self.client.submit(Operation[None, None](handler)(None, timeout=timeout, attempts_max=1))
        program = self.start(sys.executable, "app.py", handler, env=self.worker_env)
        self.stack.callback(program.kill)
        return program

    def test_the_process_exits(self) -> None:
        self.write("app.py", APP)
        stuck = {name: self.work(name, 1) for name in ("executor", "uncancellable")}
        signalled = {name: self.work(name, 3600) for name in ("to_thread", "blocked", "native")}
        for program in signalled.values():
            eventually(lambda: "hanging" in program.output())
            program.terminate()
        for name, program in {**stuck, **signalled}.items():
            with self.subTest(name):
                self.assertEqual(program.wait(PATIENCE), 1, program.output())
