"""The Python worker that e2e/peers measures. Its arguments are the numbers of slots and
jobs. It prints a line when it runs the last job."""

import itertools
import sys
from typing import Any

from fairlead import Operation, Task, Worker

slots, jobs = map(int, sys.argv[1:])
handled = itertools.count(1)
worker = Worker(slots=slots)


@worker.on(Operation("bench", payload=list, result=str))
def run(task: Task[Any]) -> str:
    if next(handled) == jobs:
        print("drained", flush=True)
    return ""


worker.run()
