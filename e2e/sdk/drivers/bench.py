"""Prints jobs a second: bench.py JOBS submit, or bench.py JOBS work PREFETCH [asyncio]."""

import http.client
import itertools
import json
import secrets
import sys
import threading
import time
from statistics import median

from fairlead import Operation, Task, Worker, testing

JOBS = int(sys.argv[1])
TURNS = 5
noop = Operation[object, None]("noop")


def submit(server: testing.Server) -> dict[str, float]:
    client, size = server.client(), JOBS // TURNS // 500 * 500
    connection = http.client.HTTPConnection(server.addr.removeprefix("http://"))
    headers = {
        "Authorization": "Bearer " + server.keys["application"],
        "Fairlead-Tenant": "acme",
        "Content-Type": "application/json",
    }

    def raw() -> None:
        """Has keys as the SDK does, since they cost the server time."""
        for _ in range(size // 500):
            key = secrets.token_hex(16)
            jobs = [
                {
                    "operation": "noop",
                    "payload": {"json": {"n": n}},
                    "idempotencyKey": f"{key}{n}",
                    "retryKey": True,
                }
                for n in range(500)
            ]
            body = json.dumps({"jobs": jobs}).encode()
            connection.request("POST", "/fairlead.v1.JobService/SubmitBatch", body, headers)
            assert "jobId" in json.load(connection.getresponse())["results"][-1]

    def sdk() -> None:
        client.submit_batch(noop({"n": n}) for n in range(size))

    def sdk_by_500() -> None:
        for _ in range(size // 500):
            client.submit_batch(noop({"n": n}) for n in range(500))

    rates: dict[str, list[float]] = {}
    for way in [raw, sdk, sdk_by_500] * TURNS:
        began = time.perf_counter()
        way()
        rates.setdefault(way.__name__, []).append(size / (time.perf_counter() - began))
    return {name: median(turns) for name, turns in rates.items()}


def work(server: testing.Server) -> dict[str, float]:
    server.client().submit_batch(noop({"n": n}) for n in range(JOBS))
    if (prefetch := sys.argv[3]) == "default":
        worker = Worker(slots=16)
    elif prefetch.endswith("ms"):
        worker = Worker(slots=16, prefetch_time=int(prefetch[:-2]) / 1000)
    else:
        worker = Worker(slots=16, prefetch=int(prefetch))
    count, done = itertools.count(1), threading.Event()

    def handler(task: Task[object]) -> None:
        if next(count) == JOBS:
            done.set()

    async def async_handler(task: Task[object]) -> None:
        handler(task)

    worker.on("noop")(async_handler if "asyncio" in sys.argv else handler)
    began = time.perf_counter()
    with server.working(worker):
        done.wait()
        return {"jobs": JOBS / (time.perf_counter() - began)}


with testing.server() as running:
    print(json.dumps(submit(running) if sys.argv[2] == "submit" else work(running)))
