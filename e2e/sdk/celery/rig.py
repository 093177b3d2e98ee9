"""Starts and kills the servers and workers of the Celery tests and the benchmark."""

import os
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import unittest
from contextlib import ExitStack, suppress
from pathlib import Path

from support import PATIENCE, eventually, fetch, free_port

HERE = Path(__file__).resolve().parent
# RabbitMQ needs several seconds of CPU time to start. Beside all other suites on two cores, it can
# get less than a tenth of a core.
RABBITMQ_PATIENCE = 4 * PATIENCE


class Process:
    """A program in its own process group, so that it can be killed with its children."""

    def __init__(self, rig, name, command, env=None, ready=lambda: True, patience=PATIENCE):
        self.command, self.env, self.ready = command, {**os.environ, **(env or {})}, ready
        self.directory, self.log = rig.directory, rig.directory / f"{name}.log"
        self.process, self.patience = None, patience
        rig.stack.callback(self.kill)

    def start(self):
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(
                self.command,
                cwd=self.directory,
                env=self.env,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )
        eventually(lambda: self.ready() or self.process.poll() is not None, self.patience)
        assert self.ready(), self.output()
        return self

    def output(self):
        return self.log.read_text(errors="replace")

    def wait(self):
        return self.process.wait(PATIENCE)

    def stop(self):
        self.process.terminate()
        return self.wait()

    def kill(self):
        if self.process and self.process.returncode is None:
            with suppress(ProcessLookupError, PermissionError):
                os.killpg(self.process.pid, signal.SIGKILL)
            self.wait()


def listens(port):
    with suppress(OSError), socket.create_connection(("127.0.0.1", port), PATIENCE):
        return True
    return False


def program(name):
    if not (path := shutil.which(name)):
        raise unittest.SkipTest(f"{name} is not installed")
    return path


class Rig:
    """Its servers are named in this process's environment, which its programs inherit."""

    def __init__(self):
        self.stack = ExitStack()
        self.directory = Path(self.stack.enter_context(tempfile.TemporaryDirectory()))
        os.environ["RIG_DIRECTORY"] = str(self.directory)
        os.environ["PYTHONPATH"] = os.pathsep.join([str(HERE), os.getenv("PYTHONPATH", "")])
        self.binary = program(os.getenv("FAIRLEAD_BINARY", "fairlead"))

    def fairlead(self):
        port = free_port()
        self.addr = f"http://127.0.0.1:{port}"
        os.environ["FAIRLEAD_DEV_DIR"] = str(self.directory / "fairlead-dev")
        os.environ["FAIRLEAD_DEV_LISTEN"] = f"127.0.0.1:{port}"

        def ready():
            with suppress(OSError):
                has_keys = "addr" in (self.directory / "fairlead-dev/credentials.json").read_text()
                return has_keys and fetch(port, "/-/health")[0] == 200

        return Process(
            self, "fairlead", [self.binary, "dev", "--log-level", "warn", "-o", "json"], ready=ready
        ).start()

    def redis(self, variable):
        port = free_port()
        os.environ[variable] = f"redis://127.0.0.1:{port}"
        command = [program("redis-server"), "--bind", "127.0.0.1", "--port", str(port)]
        return Process(
            self,
            variable,
            [*command, "--save", "", "--loglevel", "warning"],
            ready=lambda: listens(port),
        ).start()

    def rabbitmq(self, variable):
        """Debian's packages work installed or only unpacked. Their wrapper would switch users."""
        libraries = [Path(directory).parent / "lib" for directory in os.get_exec_path()]
        pattern = "rabbitmq/lib/*/sbin/rabbitmq-server"
        found = [(lib / "erlang", script) for lib in libraries for script in lib.glob(pattern)]
        if not found or not found[0][0].exists():
            raise unittest.SkipTest("Debian's rabbitmq-server is not installed")
        erlang, script = found[0]

        port, names_port, home = free_port(), free_port(), self.directory / "rabbitmq"
        os.environ[variable] = f"amqp://127.0.0.1:{port}"
        (runtime,) = erlang.glob("erts-*/bin")
        home.mkdir()
        (home / "erl").symlink_to(runtime / "erlexec")  # Debian's erl has a fixed path
        env = {
            "HOME": str(home),
            "PATH": f"{home}{os.pathsep}{os.environ['PATH']}",
            "ROOTDIR": str(erlang),
            "BINDIR": str(runtime),
            "EMU": "beam",
            "PROGNAME": "erl",
            "ERL_EPMD_ADDRESS": "127.0.0.1",
            "ERL_EPMD_PORT": str(names_port),
            "RABBITMQ_NODENAME": "rabbit@localhost",
            "RABBITMQ_NODE_IP_ADDRESS": "127.0.0.1",
            "RABBITMQ_NODE_PORT": str(port),
            "RABBITMQ_DIST_PORT": str(free_port()),
            "RABBITMQ_CONF_ENV_FILE": str(home / "env"),
            "RABBITMQ_CONFIG_FILE": str(home / "rabbitmq"),
            "RABBITMQ_ENABLED_PLUGINS_FILE": str(home / "plugins"),
            "RABBITMQ_MNESIA_BASE": str(home / "data"),
            "RABBITMQ_LOG_BASE": str(home / "log"),
            # One scheduler that never spins halves the CPU time of a start.
            "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS": "+S 1 +sbwt none +sbwtdcpu none +sbwtdio none "
            "-kernel inet_dist_use_interface {127,0,0,1}",
        }
        Process(self, "epmd", [runtime / "epmd"], env, lambda: listens(names_port)).start()
        broker = Process(self, variable, [script], env, lambda: listens(port), RABBITMQ_PATIENCE)
        return broker.start()

    def operate(self, *args):
        """Run a command of the CLI as the server's operator."""
        return self.run(self.binary, *args)

    def celery(self, *args):
        return self.run(sys.executable, "-m", "celery", "-A", "shop", *args)

    def run(self, *command):
        done = subprocess.run(
            command, cwd=self.directory, capture_output=True, text=True, timeout=PATIENCE
        )
        assert done.returncode == 0, f"{command}: {done.stdout}{done.stderr}"
        return done.stdout

    def worker(self, name, *args, app="shop", **env):
        """Start a worker of the queue that has its name."""
        spawns = {**os.environ, **env}.get("RIG_START_METHOD") == "spawn"
        celery = [HERE / "spawning.py"] if spawns else ["-m", "celery"]
        command = [sys.executable, *celery, "-A", app, "worker", "-n", f"{name}@rig"]
        command += ["-Q", name, "--without-mingle", "--without-gossip", *args]
        env = {"FAIRLEAD_WORKER_LEASE": "1h", **env}  # so that none expires on a slow machine
        return Process(self, name, command, env).start()

    def logs(self):
        paths = sorted(self.directory.glob("*.log"))
        return "".join(f"\n--- {p.name}\n{p.read_text(errors='replace')[-6000:]}" for p in paths)
