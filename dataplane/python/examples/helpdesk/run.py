"""Run Helpdesk with its own Fairlead server. This script stands in for your deployment tools."""

from __future__ import annotations

import argparse
import fcntl
import importlib.util
import json
import os
import shlex
import shutil
import signal
import subprocess
import sys
import time
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import IO

import database
from database import STATE

FAIRLEAD = shutil.which(os.getenv("FAIRLEAD_BINARY") or "fairlead") or ""
SCOPES = {
    "web": "submit,read",
    "billing": "provision",
    "worker": "work,submit",
    "operator": "operate",
}
DEPLOY_REQUEST = STATE / "deploy"
POLL_SECONDS = 0.1


class Deployment:
    """The processes. They stop in reverse order, so the worker can still report its jobs."""

    def __init__(self, cleanup: ExitStack) -> None:
        self.cleanup = cleanup
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.settings: dict[str, str] = {}

    def environment(self, **extra: str) -> dict[str, str]:
        # Settings for another Fairlead server must not reach the example.
        inherited = {k: v for k, v in os.environ.items() if not k.startswith("FAIRLEAD_")}
        return {**inherited, **self.settings, **extra}

    def start(self, name: str, command: list[str], *, announces: bool, **env: str) -> None:
        with open(STATE / f"{name}.log", "ab") as log:
            stdout: int | IO[bytes] = subprocess.PIPE if announces else log
            self.processes[name] = subprocess.Popen(
                command,
                env=self.environment(**env),
                stdout=stdout,
                stderr=log,
                start_new_session=True,  # otherwise Ctrl-C would stop all of them at once
            )
        self.cleanup.callback(self.stop, name)

    def serve(self, name: str, command: list[str], **env: str) -> str:
        """Start a server and return its address once it is ready."""
        self.start(name, command, announces=True, **env)
        for line in self.processes[name].stdout or ():
            return str(json.loads(line)["addr"])
        sys.exit(f"The {name} process did not start: see {STATE / name}.log")

    def stop(self, name: str) -> None:
        self.processes[name].terminate()
        self.processes[name].wait()

    def as_admin(self, *args: str) -> bytes:
        env = self.environment(FAIRLEAD_TOKEN=key("admin"))
        done = subprocess.run([FAIRLEAD, *args], env=env, capture_output=True)
        if done.returncode:
            sys.exit(f"fairlead {shlex.join(args)} failed:\n{done.stderr.decode()}")
        return done.stdout

    def start_fairlead(self) -> None:
        flags = "--dir state/server --admin-key-file state/admin.key -o json"
        flags += " --listen 127.0.0.1:0 --metrics-listen off"
        self.settings["FAIRLEAD_ADDR"] = self.serve(
            "fairlead",
            [FAIRLEAD, "server", *flags.split()],
            FAIRLEAD_SERVER_FIRST_USE_TENANTS_MAX="0",  # only a signup creates a tenant
        )
        self.settings["FAIRLEAD_CA_FILE"] = str(STATE / "server/tls/ca.crt")

        self.as_admin("apply", "-f", "platform.yaml")
        for name, scopes in SCOPES.items():
            file = STATE / f"{name}.key"
            if not file.exists():
                options = ("--scope", scopes, "--description", name, "-o", "json")
                file.write_text(json.loads(self.as_admin("key", "create", *options))["secret"])

    def start_application(self) -> None:
        database.create_tables()
        self.settings["PROVIDER"] = self.serve("provider", [sys.executable, "provider.py"])
        self.settings["APP"] = self.serve(
            "web",
            [sys.executable, "web.py"],
            FAIRLEAD_TOKEN=key("web"),
            BILLING_TOKEN=key("billing"),
        )
        self.start_worker()

    def start_worker(self) -> None:
        command = [sys.executable, "worker.py"]
        self.start("worker", command, announces=False, FAIRLEAD_TOKEN=key("worker"))

    def write_env(self) -> None:
        """Write the settings for the operator's shell. The file appears only when it is whole."""
        settings = {**self.settings, "FAIRLEAD_TOKEN_FILE": str(STATE / "operator.key")}
        exports = "".join(f"export {k}={shlex.quote(v)}\n" for k, v in settings.items())
        draft = STATE / "env.new"
        draft.write_text("unset FAIRLEAD_TOKEN\n" + exports)
        self.cleanup.callback(draft.replace(STATE / "env").unlink, missing_ok=True)

    def supervise(self) -> None:
        while True:
            if DEPLOY_REQUEST.exists():
                self.stop("worker")
                self.start_worker()
                DEPLOY_REQUEST.unlink()

            for name, process in self.processes.items():
                if process.poll() is not None:
                    sys.exit(f"The {name} process exited: see {STATE / name}.log")
            time.sleep(POLL_SECONDS)


def key(name: str) -> str:
    return (STATE / f"{name}.key").read_text().strip()


def try_lock(file: IO[str]) -> bool:
    """A running example holds this lock, which the system releases however the example ends."""
    try:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True


def interrupt_once() -> None:
    """Stop at the first signal. Another would cut the cleanup short and leave processes behind."""
    signals = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)

    def interrupt(*_: object) -> None:
        for number in signals:
            signal.signal(number, signal.SIG_IGN)
        raise KeyboardInterrupt

    for number in signals:
        signal.signal(number, interrupt)


def run(lock: IO[str]) -> None:
    if not FAIRLEAD:
        sys.exit("Put fairlead in your PATH, or its location in FAIRLEAD_BINARY.")
    if not importlib.util.find_spec("fairlead"):
        sys.exit("Install the Python SDK first: in the clone, run pip install ./dataplane/python")
    if not try_lock(lock):
        sys.exit("Helpdesk is already running in this directory.")

    interrupt_once()
    with suppress(KeyboardInterrupt), ExitStack() as cleanup:
        deployment = Deployment(cleanup)
        deployment.start_fairlead()
        deployment.start_application()
        deployment.write_env()
        print(f"Helpdesk is at {deployment.settings['APP']}", flush=True)
        deployment.supervise()


def deploy(lock: IO[str]) -> None:
    DEPLOY_REQUEST.touch()
    while DEPLOY_REQUEST.exists():
        if try_lock(lock):
            DEPLOY_REQUEST.unlink(missing_ok=True)
            sys.exit("Helpdesk is not running. Start it with: python3 run.py")
        time.sleep(POLL_SECONDS)
    print("Replaced the worker.")


def forget(customer: str) -> None:
    database.create_tables()
    if not database.delete_customer(customer):
        sys.exit(f"There is no customer {customer}.")
    print(f"Deleted {customer} from the database.")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    commands = parser.add_subparsers(dest="command")
    commands.add_parser("deploy", help="replace the running worker with the current worker.py")
    commands.add_parser("forget", help="delete a customer's rows").add_argument("customer")
    args = parser.parse_args()

    os.chdir(Path(__file__).resolve().parent)
    os.umask(0o077)  # the state includes API keys
    STATE.mkdir(exist_ok=True)
    with open(STATE / "lock", "w") as lock:
        if args.command == "deploy":
            deploy(lock)
        elif args.command == "forget":
            forget(args.customer)
        else:
            run(lock)


if __name__ == "__main__":
    main()
