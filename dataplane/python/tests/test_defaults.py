"""An operation's defaults, on the table of cases that the TypeScript SDK runs too."""

import json
import re
import unittest
from pathlib import Path
from typing import Any

from fairlead import InvalidArgument, Operation
from fairlead._job import DEFAULTABLE, to_message

TABLE = json.loads((Path(__file__).parents[3] / "e2e/sdk/testdata/defaults.json").read_bytes())
NAMES = {"class": "job_class", "batchId": "batch"}
DURATIONS = {"priority", "deadline", "timeout", "retention", "delay", "delayMax"}


def in_python(options: dict[str, Any]) -> dict[str, Any]:
    translated = {}
    for name, value in options.items():
        if name in DURATIONS:
            value /= 1000
        elif name == "backoff":
            value = value["min"] / 1000, value["max"] / 1000
        translated[NAMES.get(name) or re.sub("([A-Z])", r"_\1", name).lower()] = value
    return translated


def canonical(value: Any) -> Any:
    """Drop what the server does not tell apart: zero values, and a duration's trailing zeros."""
    if isinstance(value, dict):
        return {name: kept for name, field in value.items() if (kept := canonical(field))}
    return re.sub(r"\.0+s$", "s", value) if isinstance(value, str) else value


def message(defaults: dict[str, Any], options: dict[str, Any]) -> Any:
    operation = Operation[None, None]("op", **in_python(defaults))
    fields = to_message(operation(None, **in_python(options)))
    return canonical({**fields, "operation": None, "payload": None})


class Defaults(unittest.TestCase):
    def test_an_option_as_a_default_for_a_job_and_as_both(self) -> None:
        for case in TABLE["defaults"]:
            with self.subTest(case["job"]):
                self.assertEqual(message(case["default"], {}), case["asDefault"])
                self.assertEqual(message({}, case["job"]), case["asJob"])
                self.assertEqual(message(case["default"], case["job"]), case["asBoth"])

    def test_an_option_of_one_job_is_no_default(self) -> None:
        for case in TABLE["perJob"]:
            with self.subTest(case["job"]):
                self.assertEqual(message({}, case["job"]), case["asJob"])
                self.assertRaises(InvalidArgument, message, case["job"], {})

    def test_the_table_has_every_default(self) -> None:
        tested = {name for case in TABLE["defaults"] for name in in_python(case["default"])}
        self.assertEqual(tested, set(DEFAULTABLE))
