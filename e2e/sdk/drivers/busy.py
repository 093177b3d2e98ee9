"""The worker of BenchmarkDistantPythonWorker. It prints the mean number of its busy slots."""

import threading
import time
from typing import Any

from fairlead import Operation, Task, Worker

RUN, WARM_UP, MEASURED = 0.2, 3, 10

sleep: Operation[Any, None] = Operation("sleep")
worker = Worker(slots=8)
starts: list[float] = []
began = time.monotonic() + WARM_UP


@worker.on(sleep)
def run(task: Task[Any]) -> None:
    starts.append(time.monotonic())
    time.sleep(RUN)


threading.Timer(WARM_UP + MEASURED, worker.stop).start()
worker.run()
print(sum(began <= start < began + MEASURED for start in starts) * RUN / MEASURED)
