"""The branches for macOS and Windows, on an interpreter that imitates them."""

import os
import signal
import sys
from pathlib import Path
from typing import Any

from support import PATIENCE, SOURCE, Program, WithServer, eventually, fetch, free_port

from fairlead import Job, Operation
from fairlead._slots import RUN_TIME_MIN

APP = """
    import os, re, time
    from fairlead import Worker

    worker = Worker(timeout_grace=0)
    worker.on("pid")(lambda task: time.sleep(task.payload) or os.getpid())
    worker.on("spin")(lambda task: re.match("(a+)+b", "a" * 99))  # holds the interpreter lock

    @worker.on("echo")
    async def echo(task):
        return task.payload

    if __name__ == "__main__":
        worker.run()
"""


class Imitating(WithServer):
    system: str

    def python(self, *args: str, **variables: str) -> Program:
        self.write("app.py", APP)
        self.write("sitecustomize.py", f"import imitation; imitation.{self.system}()")
        path = os.pathsep.join([str(self.directory), str(Path(__file__).parent), SOURCE])
        env = {**self.worker_env, "PYTHONPATH": path, **variables}
        program = self.start(sys.executable, *args, env=env)
        self.addCleanup(lambda: self.assertNotIn("sitecustomize", program.output()))
        return program

    def submit(self, operation: str, payload: object = 0, **options: Any) -> Job[Any]:
        job = self.client.submit(Operation[object, Any](operation)(payload, **options))
        self.addCleanup(job.cancel)
        return job


class MacOS(Imitating):
    system = "macos"

    def test_an_old_supervisor_kills_only_a_process_past_its_limit(self) -> None:
        main = "from fairlead import __main__, _pool; _pool.KILL_GRACE = 0; exit(__main__.main())"
        pool = self.python("-c", main, "app", PROCESS_AGE="1000000")
        pid = self.submit("pid", 0.5, at_most_once=True).result(PATIENCE)

        spinning = self.submit("spin", timeout=1, at_most_once=True)
        eventually(lambda: f"killing process {pid}" in pool.output())
        self.assertEqual(spinning.wait(PATIENCE).state, "failed")
        self.assertEqual(pool.stop(), 0)


class Windows(Imitating):
    system = "windows"

    def test_a_worker_runs_jobs_until_ctrl_c(self) -> None:
        worker = self.python("app.py")
        self.assertEqual(self.submit("pid").result(PATIENCE), worker.pid)
        self.assertEqual(self.submit("echo", "ü").result(PATIENCE), "ü")
        worker.send_signal(signal.SIGINT)
        self.assertEqual(worker.wait(PATIENCE), 0)

    def test_a_job_within_one_tick_of_the_clock_is_not_billed_for_its_lease(self) -> None:
        jobs = [self.submit("echo") for _ in range(20)]
        self.python("app.py")
        self.client.wait_all(jobs, PATIENCE)
        self.assertEqual(min(job.info().attempts[0].duration for job in jobs), RUN_TIME_MIN)

    def test_two_workers_do_not_share_the_port_of_their_probes(self) -> None:
        port = free_port()
        env = {"FAIRLEAD_WORKER_HEALTH_LISTEN": f"127.0.0.1:{port}", "FAIRLEAD_WORKER_NAME": "w"}
        self.python("app.py", **env)
        eventually(lambda: fetch(port, "/-/ready")[0] == 200)

        second = self.python("app.py", **env)
        eventually(lambda: second.poll() or "worker started" in second.output())
        self.assertIn("health_listen cannot be used", second.output())

    def test_the_network_thread_serves_more_sockets_than_select_takes(self) -> None:
        script = """
            import resource, socket, threading
            from fairlead import Client, Operation, _background

            resource.setrlimit(resource.RLIMIT_NOFILE, (1024, 1024))  # macOS starts with 256
            loop, readable = _background.loop(), threading.Event()
            sockets = [end for _ in range(300) for end in socket.socketpair()]
            for end in sockets:  # like the waits of as many tenants
                loop.call_soon_threadsafe(loop.add_reader, end, readable.set)

            Client().submit(Operation("idle")(None)).cancel()
            assert not readable.is_set()
            sockets[-1].send(b".")
            readable.wait()
        """
        self.write("many.py", script)
        program = self.python("many.py", **self.server.env)
        self.assertEqual(program.wait(PATIENCE), 0, program.output())

    def test_the_pool_names_the_alternative(self) -> None:
        main = "import os, shutil; from fairlead import __main__; os.name = 'nt'; __main__.main()"
        pool = self.python("-c", main, "app")
        self.assertEqual(pool.wait(PATIENCE), 2)
        self.assertIn("call worker.run() instead", pool.output())
