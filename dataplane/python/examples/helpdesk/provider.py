"""A mock of a model provider. It is slow, counts tokens, and answers 429 beyond its limit."""

from __future__ import annotations

import json
import math
import threading
import time
from collections import deque

from serving import Rejected, Request, Response, serve

TOKENS_PER_MINUTE_MAX = 60_000
TOKENS_PER_CALL = 200
SECONDS_PER_CALL = 0.7


class Provider:
    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.calls = {"served": 0, "throttled": 0}
        self.expiries: deque[float] = deque()  # when each recent call stops counting
        self.planned: dict[int, int] = {}  # the Retry-After of future calls, by their number

    def handle(self, request: Request) -> Response:
        if request.route == "POST /complete":
            return self.complete(json.loads(request.body)["question"])
        if request.route == "POST /throttle":
            return self.throttle(request.form("call"), request.form("seconds"))
        if request.route == "GET /calls":
            return Response(self.calls)
        raise Rejected(404, "There is no such page.")

    def complete(self, question: str) -> Response:
        with self.lock:
            wait = self.admit(time.monotonic())
            self.calls["throttled" if wait else "served"] += 1
        if wait:
            return Response({"error": "Too many tokens."}, 429, {"Retry-After": str(wait)})

        time.sleep(SECONDS_PER_CALL)
        text = f"Thank you for asking '{question}' We are looking into it."
        return Response({"text": text, "tokens": TOKENS_PER_CALL})

    def admit(self, now: float) -> int:
        """Count a call and return 0, or return the seconds that the caller must wait."""
        if wait := self.planned.pop(sum(self.calls.values()) + 1, 0):
            return wait

        while self.expiries and self.expiries[0] <= now:
            self.expiries.popleft()
        if len(self.expiries) * TOKENS_PER_CALL >= TOKENS_PER_MINUTE_MAX:
            return math.ceil(self.expiries[0] - now)

        self.expiries.append(now + 60)
        return 0

    def throttle(self, call: str, seconds: str) -> Response:
        """Plan to reject one call, where 1 is the next, so that a 429 can be had on demand."""
        if not (call.isdecimal() and seconds.isdecimal()):
            raise Rejected(400, "Give call and seconds as whole numbers.")
        with self.lock:
            self.planned[sum(self.calls.values()) + int(call)] = int(seconds)
        return Response({})


if __name__ == "__main__":
    serve(Provider().handle)
