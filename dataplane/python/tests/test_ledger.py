"""The worker's account of its leases."""

import unittest
from unittest.mock import Mock

from fairlead._ledger import Ledger
from fairlead._visit import Visit


class SharedWorker(unittest.TestCase):
    def test_gives_up_an_excess_once(self) -> None:
        for capacity in (40, 35, 25, 8):
            with self.subTest(capacity=capacity):
                ledger = Ledger(capacity, Visit("session", shared=True))
                routes = [ledger.visit.route(cell) for cell in "abcd"]

                for _ in range(2):  # answered Reports must not affect later ones
                    for route in routes:
                        ledger.hold([Mock(_started=0) for _ in range(10)], route, 60)
                    ledger.ended.extend((task, "{}") for task in ledger.held)
                    ledger.sort_ended(0)

                    reports = [ledger.open_report(route) for route in routes]
                    self.assertEqual(sum(report.asks for report in reports), capacity)
                    for report in reports:
                        ledger.close_report(report, 0)
