"""Checked by mypy, and never run. In strict mode, each ignored line must be an error."""

from fairlead import AsyncClient, Client, Operation, Task, Worker

count: Operation[str, int] = Operation("count")
worker = Worker()

result: int = Client().submit(count("")).result()
wrong_result: str = Client().submit(count("")).result()  # type: ignore[assignment]
count(1)  # type: ignore[arg-type]


@worker.on(count)
def blocking(task: Task[str]) -> int:
    return len(task.payload)


@worker.on(count)
async def awaiting(task: Task[str]) -> int:
    job = await AsyncClient().for_tenant(task.tenant).submit(count(""))
    return await job.result()


@worker.on(count)  # type: ignore[arg-type]
def wrong_handler(task: Task[str]) -> str:
    return task.payload
