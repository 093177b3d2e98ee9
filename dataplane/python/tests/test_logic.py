"""The parts that need no server."""

import asyncio
import os
import random
import tempfile
import unittest
from contextlib import suppress
from pathlib import Path
from typing import Any
from unittest import mock

from fairlead import (
    Client,
    DeadlineExceeded,
    FairleadError,
    InvalidArgument,
    Unauthenticated,
    Unavailable,
)
from fairlead._contact import Contact
from fairlead._endpoint import resolve
from fairlead._errors import bad_field, from_rejection
from fairlead._http import Response, read_response
from fairlead._retry import Budget, PollLength
from fairlead._submit import Submission
from fairlead._transport import interpret

AWAY = Unavailable("away")
FRAMED = [
    b'HTTP/1.1 200 OK\r\ncontent-LENGTH:7\r\n\r\n{"a":1}',
    b'HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200\r\nContent-Length: 7\r\n\r\n{"a":1}',
    b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"
    b'3;x=y\r\n{"a\r\n4\r\n":1}\r\n0\r\nTrailer: t\r\n\r\n',
]
REFUSAL = (
    b'HTTP/1.0 429 No\r\nRetry-After: 1\r\n\r\n{"details":[{"type":"fairlead.v1.Rejection",'
    b'"value":"ChJyZXNvdXJjZV9leGhhdXN0ZWRABUoICAEQgMq17gE"}]}'
)


async def read(data: bytes) -> Response:
    reader = asyncio.StreamReader()
    reader.feed_data(data)
    reader.feed_eof()
    return await read_response(reader)


class Answers(unittest.IsolatedAsyncioTestCase):
    async def test_only_a_whole_answer_counts(self) -> None:
        for data in FRAMED:
            self.assertEqual(interpret(await read(data)), {"a": 1})
            for end in range(len(data)):
                with self.assertRaises(ConnectionError):
                    await read(data[:end])

    async def test_a_refusal_has_its_details(self) -> None:
        response = await read(REFUSAL)
        self.assertFalse(response.reusable)
        with self.assertRaises(FairleadError) as raised:
            interpret(response)
        self.assertEqual((raised.exception.bound, raised.exception.retry_after), (5, 1.5))

    async def test_fuzzed_answers_raise_only_what_callers_handle(self) -> None:
        rng = random.Random(1)
        for _ in range(5000):
            data = bytearray(rng.choice([*FRAMED, REFUSAL]))
            for _ in range(rng.randint(1, 3)):
                at = rng.randrange(len(data))
                junk = rng.choice([b"", b"-", b"\r\n", b"9" * 30, rng.randbytes(2)])
                data[at : at + rng.randrange(4)] = junk
            with suppress(ConnectionError, FairleadError):
                self.assertIsInstance(interpret(await read(data)), dict)


class Retries(unittest.TestCase):
    def test_the_budget_allows_a_burst_and_then_10_a_second(self) -> None:
        budget = Budget(0)
        self.assertEqual(sum(budget.delay(0, 3.05, 1, AWAY) is not None for _ in range(999)), 130)

    def test_a_timeout_describes_the_last_rejection_of_its_job(self) -> None:
        full = from_rejection({"code": "resource_exhausted", "reason": "BACKLOG_JOBS_MAX"})
        full.limit, full.bound, full.retry_after = "backlog_jobs_max", 10, 1
        job: Any = mock.Mock(_order=None)
        submission = Submission([job, job], 0, set())
        submission.until = 30
        submission.record(0, iter([full, bad_field("job.delay", "is negative")]))
        error = submission.outcomes()[0]
        assert isinstance(error, DeadlineExceeded)
        self.assertEqual(
            (error.code, error.reason, error.limit, error.bound, error.retry_after),
            ("deadline_exceeded", "BACKLOG_JOBS_MAX", "backlog_jobs_max", 10, 1),
        )

    def test_polls_become_shorter_than_a_proxys_limit(self) -> None:
        poll = PollLength()
        self.assertEqual([poll.was_cut(0.01, AWAY), poll.was_cut(8, AWAY)], [False, True])
        self.assertEqual(poll.seconds, 6)

    def test_a_worker_endures_a_refused_key_once_it_was_accepted(self) -> None:
        contact, refused = Contact(), Unauthenticated("no")
        self.assertTrue(contact.is_final(0, refused))
        contact.answered()
        with self.assertLogs("fairlead"):
            self.assertFalse(contact.is_final(1000, AWAY))
            final = [contact.is_final(now, refused) for now in (2000, 2059, 2060)]
        self.assertEqual(final, [False, False, True])


class Settings(unittest.TestCase):
    def test_wrong_settings_are_named(self) -> None:
        for field, wrong in [
            ("addr", "http://jobs.invalid"),
            ("addr", "localhost:99999"),
            ("token", "a\r\nb: c"),
            ("ca_file", __file__),
            ("tenant", ""),
            ("retry_for", float("nan")),
        ]:
            settings: Any = {"addr": "https://localhost", "token": "t", field: wrong}
            with self.assertRaisesRegex(InvalidArgument, f"^{field} "):
                Client(**settings)

    def test_a_token_variable_may_hold_a_saved_file(self) -> None:
        with mock.patch.dict(os.environ, {"FAIRLEAD_TOKEN": "\ufeffsecret\r\n"}, clear=True):
            self.assertEqual(resolve("worker", None, None, None, None, False).token, "secret")

    def test_a_token_file_may_be_saved_in_any_way(self) -> None:
        with tempfile.TemporaryDirectory() as directory:
            path = Path(directory, "token")
            with mock.patch.dict(os.environ, {"FAIRLEAD_TOKEN_FILE": str(path)}, clear=True):
                for encoding in ("utf-8", "utf-8-sig", "utf-16"):
                    path.write_text("secret\r\n", encoding)
                    endpoint = resolve("worker", None, None, None, None, False)
                    self.assertEqual(endpoint.token, "secret")
