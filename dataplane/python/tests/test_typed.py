"""Values of declared types."""

from __future__ import annotations

import cProfile
import json
import unittest
from collections.abc import Callable
from dataclasses import asdict, dataclass
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal
from types import GenericAlias
from typing import Any, Optional
from uuid import UUID

from fairlead import InvalidArgument, _typed


@dataclass
class Line:
    sku: str
    count: int
    price: float
    note: Optional[str]
    tags: list[str]


@dataclass
class Order:
    lines: list[Line]


def subclass(kind: type, **members: object) -> Any:
    return type(kind.__name__, (kind,), members)


def arrives(kind: Any, value: object) -> object:
    return _typed.load(kind, json.loads(json.dumps(_typed.dump(kind, value, "value"))), "value")


def calls_of(work: Callable[[], object]) -> int:
    with cProfile.Profile() as profile:
        work()
    return sum(entry.callcount for entry in profile.getstats())  # type: ignore[attr-defined]


class Subclasses(unittest.TestCase):
    def test_a_subclass_arrives_as_the_declared_type(self) -> None:
        cases: list[tuple[Any, tuple[Any, ...]]] = [
            (UUID, ("12345678" * 4,)),
            (Decimal, ("9.90",)),
            (datetime, (2020, 2, 29, 1, 2, 3, 4, timezone.utc)),
            (date, (2020, 2, 29)),
            (time, (1, 2)),
            (timedelta, (1, 2)),
            (bytes, (b"\xff",)),
            (int, (7,)),
            (Line, ("a", 1, 0.5, None, [])),
        ]
        for kind, arguments in cases:
            value = subclass(kind, __str__=lambda _: "for people")(*arguments)
            with self.subTest(kind):
                self.assertEqual(arrives(GenericAlias(list, kind), [value]), [kind(*arguments)])
                self.assertEqual(arrives(Optional[kind], value), kind(*arguments))

    def test_a_subclass_that_would_lose_data_is_rejected(self) -> None:
        @dataclass
        class Gift(Line):
            wrapping: str

        not_a_time = subclass(datetime, __ne__=lambda *_: True)(1, 1, 1)  # as in pandas
        for kind, value in [
            (date, datetime(2020, 2, 29, 12)),
            (date, subclass(datetime)(2020, 2, 29, 12)),
            (datetime, not_a_time),
            (int, True),
            (Line, Gift("a", 1, 0.5, None, [], "red")),
        ]:
            for declared in kind, Optional[kind]:
                with self.subTest(declared), self.assertRaisesRegex(InvalidArgument, "declares"):
                    _typed.dump(declared, value, "value")


class Cost(unittest.TestCase):
    def test_conversions_make_fewer_calls_than_asdict(self) -> None:
        order = Order([Line(f"sku-{n}", n, 0.5, "a note", ["a", "b"]) for n in range(200)])
        data = asdict(order)
        self.assertEqual(arrives(Order, order), order)

        limit = calls_of(lambda: asdict(order))
        self.assertLess(calls_of(lambda: _typed.dump(Order, order, "value")), limit)
        self.assertLess(calls_of(lambda: _typed.load(Order, data, "value")), limit)
