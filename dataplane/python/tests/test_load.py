"""What keeps a heavy tenant from holding up the others of a client or a worker."""

import asyncio
import unittest

from fairlead import ResourceExhausted, Unavailable
from fairlead._retry import Budget, rest
from fairlead._turns import Turns
from fairlead._window import Sample, Window

RATED = ResourceExhausted("slow down")
RATED.limit, RATED.bound, RATED.retry_after = "submit_rate", 20, 0.01


class HeavyTenant(unittest.IsolatedAsyncioTestCase):
    async def test_its_calls_wait_alone_and_give_up_together(self) -> None:
        turns, begun = Turns(), []

        async def call(tenant: str) -> None:
            async with turns.take(tenant, until=0):
                begun.append(tenant)
                await asyncio.sleep(0)
                raise Unavailable("away")

        ends = await asyncio.gather(*map(call, ["heavy"] * 99 + ["quiet"]), return_exceptions=True)
        self.assertEqual(begun, ["heavy"] * 16 + ["quiet"])
        self.assertEqual({type(end) for end in ends}, {Unavailable})

    def test_its_refusals_leave_the_retry_budget_alone(self) -> None:
        budget = Budget(0)
        for _ in range(1000):
            budget.delay(0, 30, 1, RATED)
        self.assertIsNotNone(budget.delay(0, 0.05, 1, Unavailable("away")))

    def test_it_rests_at_most_until_its_burst_is_back(self) -> None:
        self.assertEqual([rest([RATED] * n) for n in (0, 1, 500)], [0, 0.001, 0.2])

    def test_the_window_grows_with_short_jobs_and_closes_at_long_ones(self) -> None:
        window, sizes = Window(16, 2, 0.01), []
        short, long = Sample(5000, 0.1, 0), Sample(0, 0.1, 200)
        for i, sample in enumerate([short] * 8 + [long, long, short]):
            window.holds(16 + window.size)
            self.assertEqual(window.resize(i / 10, sample), i == 9)
            sizes.append(window.size)
        self.assertEqual(sizes, [4, 8, 16, 32, 64, 128, 256, 256, 2, 2, 2])
