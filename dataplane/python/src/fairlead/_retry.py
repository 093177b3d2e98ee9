"""When to try again. Times are seconds, and the numbers are the same in every SDK."""

from __future__ import annotations

import random

from ._errors import FairleadError

TRY_TIMEOUT = 10.0
DELAY_MIN, DELAY_MAX = 0.05, 2.0
REST_PER_JOB = 0.001
POLL_MIN, POLL_MAX = 2.0, 25.0
RATE_LIMITS = ("submit_rate", "submit_cost_rate")

# Applications seed the shared generator, which would make their processes retry in step.
_random = random.SystemRandom()


def backoff(failures: int, retry_after: float = 0.0) -> float:
    """Full jitter under a bound that doubles, on top of what the server asked for."""
    return retry_after + _random.uniform(0, min(DELAY_MAX, DELAY_MIN * 2 ** min(failures - 1, 16)))


def worth_retrying(error: FairleadError, time_left: float) -> bool:
    return error.transient and error.retry_after < time_left


def rest(refusals: list[FairleadError]) -> float:
    """How long a tenant sends nothing, after these refusals of jobs that it will send again.

    Beyond its rate, the jobs behind them would be refused too. No rate is lost by resting for less
    time than its burst takes to come back.
    """
    rated = [error for error in refusals if error.limit == "submit_rate"]
    return min(REST_PER_JOB * len(rated), rated[0].bound * rated[0].retry_after) if rated else 0.0


def resend_size(sent: int, accepted: int, limit: str) -> int:
    """How many pending jobs a call sends next. `limit` rejected some of the last ones, if any.

    Under a limit, it sends a few more than were accepted. A rate limit applies to all jobs alike.
    Any other may block only the first jobs, so the size grows until the later ones are tried too.
    """
    if limit in RATE_LIMITS or limit and accepted:
        return accepted + accepted // 2 + 1
    return 2 * sent


def proves_absence(error: FairleadError) -> bool:
    """Whether no earlier try created the job. These limits never reject a duplicate."""
    return error.limit in RATE_LIMITS or error.limit.startswith("backlog_")


class Budget:
    """A token bucket that keeps a client's retries from multiplying the load on a weak server."""

    PER_CALL, PER_SECOND, BURST = 0.1, 10.0, 100.0

    def __init__(self, now: float) -> None:
        self._tokens, self._at = self.BURST, now

    def earn(self) -> None:
        self._tokens = min(self.BURST, self._tokens + self.PER_CALL)

    def delay(self, now: float, until: float, failures: int, error: FairleadError) -> float | None:
        """Return how long to wait before the next try, or None to give up."""
        self._tokens = min(self.BURST, self._tokens + self.PER_SECOND * (now - self._at))
        self._at = now
        # A tenant that meets its own limit is told when to come back, and leaves others the budget.
        cost = 0 if error.code == "resource_exhausted" else 1
        turn, left = cost * max(0.0, 1 - self._tokens) / self.PER_SECOND, until - now
        if not worth_retrying(error, left) or turn > left:
            return None
        self._tokens -= cost
        return max(turn, min(left, backoff(failures, error.retry_after)))


class PollLength:
    """How long a long poll waits. It shrinks behind a proxy that cuts long requests."""

    def __init__(self) -> None:
        self.seconds = POLL_MAX

    def answered(self, took: float) -> None:
        if took >= self.seconds:
            self.seconds = min(POLL_MAX, self.seconds * 17 / 16)

    def was_cut(self, took: float, error: FairleadError) -> bool:
        cut = not error.reason and POLL_MIN < took < self.seconds
        if cut:
            self.seconds = max(POLL_MIN, took * 3 / 4)
        return cut
