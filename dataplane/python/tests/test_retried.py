"""The outcome of a failed run that a framework retries, on servers that do not know it."""

import json
from typing import Any
from unittest import mock

from support import PATIENCE, WithServer

from fairlead import Operation, Task, Worker, _outcome
from fairlead._transport import Transport


class OlderServers(WithServer):
    def reports(self, cell_accepts: bool) -> list[Any]:
        """Run a job behind a gateway that rejects the field, and return the successes sent."""
        worker, post = Worker(), Transport.post
        worker.on("op")(lambda task: None)
        sent: list[Any] = []

        def returned(task: Task[Any], *_: object) -> str:
            task._lease["acceptsRetriedError"] = cell_accepts
            return _outcome.retried(task, 'ü"},')

        async def older(transport: Transport, method: str, body: str, *a: Any, **k: Any) -> Any:
            sent.extend(outcome["success"] for outcome in json.loads(body).get("outcomes", ()))
            return await post(transport, method, body.replace("retriedError", "unknown"), *a, **k)

        job = self.client.submit(Operation[None, None]("op")(None))
        with mock.patch.object(_outcome, "returned", returned):
            with mock.patch.object(Transport, "post", older), self.server.working(worker):
                self.assertEqual(job.wait(PATIENCE).state, "succeeded")
        return sent

    def test_an_older_cell_gets_no_error(self) -> None:
        self.assertEqual(self.reports(cell_accepts=False), [{}])

    def test_an_older_gateway_gets_the_outcome_again_without_its_error(self) -> None:
        self.assertEqual(self.reports(cell_accepts=True), [{"retriedError": 'ü"},'}, {}])
