"""The manual's translations of beat's `crontab` fire on the same dates as the originals."""

from __future__ import annotations

import json
import re
import unittest
from datetime import date, timedelta
from pathlib import Path

from celery.schedules import crontab
from rig import Rig

REFERENCE = Path(__file__).resolve().parents[3] / "docs/reference/celery.md"
START = date(2041, 1, 1)


def beat_dates(entry: crontab, count: int) -> list[str]:
    """Beat fires on a date that is in all three of the entry's sets."""
    days = (START + timedelta(days=n) for n in range(3650))
    matching = (
        day.isoformat()
        for day in days
        if day.month in entry.month_of_year
        and day.day in entry.day_of_month
        and day.isoweekday() % 7 in entry.day_of_week
    )
    return list(matching)[:count]


class Beat(unittest.TestCase):
    def test_each_translation_fires_on_the_same_dates(self) -> None:
        rig = Rig()
        self.addCleanup(rig.stack.close)
        rows = re.findall(r"(?m)^\| `(crontab\(.*\))` \| `(.*)` \|$", REFERENCE.read_text())
        self.assertTrue(any("day_of_month" in row and "day_of_week" in row for row, _ in rows))

        for source, cron in rows:
            flags = "--cron", cron, "--start", START.isoformat(), "--dry-run", "-o", "json"
            schedule = json.loads(rig.operate("schedule", "create", "entry", "task", *flags))
            dates = [time[:10] for time in schedule["status"]["nextTimes"]]
            self.assertEqual(dates, beat_dates(eval(source, {"crontab": crontab}), 5), source)
