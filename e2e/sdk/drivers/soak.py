"""The Python producer and worker of the soak test. e2e/cluster/soak_sdk_test.go describes them."""

import hashlib
import json
import os
import sys

from fairlead import Client, FairleadError, Operation, Task, Worker

digest = Operation("digest", payload=str, result=str)


def work() -> None:
    worker = Worker(slots=8)

    @worker.on(digest)
    def run(task: Task[str]) -> str:
        return hashlib.sha256(task.payload.encode()).hexdigest()

    worker.run()


def produce() -> None:
    client = Client()
    for line in sys.stdin:
        order = json.loads(line)
        job = digest(order["payload"], key=order["key"])
        try:
            reply = {"id": client.for_tenant(order["tenant"]).submit(job).id}
        except FairleadError as error:
            reply = {"error": str(error)}
        print(json.dumps(reply), flush=True)


if __name__ == "__main__":
    {"worker": work, "producer": produce}[os.environ["SOAK_ROLE"]]()
