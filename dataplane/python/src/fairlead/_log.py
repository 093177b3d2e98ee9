"""An attempt's log: the end of what its handler wrote through the `logging` module."""

from __future__ import annotations

import functools
import logging
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from contextvars import ContextVar

from ._wire import Message

# An unchanged log is sent with every tenth extension, because a new leader does not know it.
RESEND_EVERY = 10

capturing: ContextVar[Callable[[logging.LogRecord], None] | None] = ContextVar("log", default=None)
"""Receives the records of the handler that runs in this context."""

_format = logging.Formatter(
    "%(asctime)s.%(msecs)03dZ %(levelname)s %(name)s: %(message)s", "%Y-%m-%dT%H:%M:%S"
)
_format.converter = time.gmtime
_forwarded = logging.getLogger("fairlead.task")


class Tail:
    """The last bytes of a log. Any thread may use it."""

    def __init__(self, bytes_max: int) -> None:
        self._bytes_max, self._lock = bytes_max, threading.Lock()
        self._data, self._truncated = bytearray(), False
        self._extensions_to_skip = 0

    def add(self, record: logging.LogRecord) -> None:
        try:
            text = _format.format(record)
        except Exception:  # like `logging`, never fail the caller for a wrong argument
            text = f"{record.levelname} {record.name}: cannot format line {record.lineno}'s message"
        line = (text + "\n").encode("utf-8", "replace")
        with self._lock:
            self._data += line
            self._extensions_to_skip = 0
            if (excess := len(self._data) - self._bytes_max) > 0:
                del self._data[:excess]
                self._truncated = True

    def fields(self) -> Message:
        """Return the log as an Outcome or an Extension carries it."""
        with self._lock:  # decoding drops the rest of a character that was cut
            return {"log": self._data.decode("utf-8", "ignore"), "logTruncated": self._truncated}

    def for_extension(self) -> Message:
        """Like `fields`, but empty if a recent extension had the same log."""
        with self._lock:
            self._extensions_to_skip -= 1
            if self._extensions_to_skip >= 0:
                return {}
            self._extensions_to_skip = RESEND_EVERY - 1
        return self.fields()

    def resend(self) -> None:
        """Note that an extension did not arrive."""
        self._extensions_to_skip = 0


class TaskLogger(logging.Logger):
    """Writes to one attempt's log from any thread, however the application has set up logging."""

    def __init__(self, add: Callable[[logging.LogRecord], None]) -> None:
        super().__init__(_forwarded.name, logging.DEBUG)
        self._add = add

    def isEnabledFor(self, level: int) -> bool:
        return level >= self.level  # the inherited cache is cleared only for registered loggers

    def getChild(self, suffix: str) -> TaskLogger:
        """The inherited method would return a logger that all jobs share."""
        child = TaskLogger(self._add)
        child.name, child.level, child.filters = (
            f"{self.name}.{suffix}",
            self.level,
            [*self.filters],
        )
        return child

    def callHandlers(self, record: logging.LogRecord) -> None:
        # The application's filters may redact the record, so they run at every level.
        passed: object = _forwarded.filter(record)
        if isinstance(passed, logging.LogRecord):  # since Python 3.12
            record = passed
        if passed and _forwarded.isEnabledFor(record.levelno):
            _forwarded.callHandlers(record)
        self._add(record)


@functools.cache
def capture_records() -> None:
    """Pass the records of all other loggers to `capturing`, after their own handlers.

    A handler on the root logger would turn off basicConfig and the default output. It would also
    miss loggers that do not propagate, and be removed by dictConfig.
    """
    call_handlers = logging.Logger.callHandlers

    def call_handlers_and_capture(self: logging.Logger, record: logging.LogRecord) -> None:
        call_handlers(self, record)
        with suppress(AttributeError):  # a record that was built by hand may have no name
            if (add := capturing.get()) and record.name.partition(".")[0] != "fairlead":
                add(record)

    setattr(logging.Logger, "callHandlers", call_handlers_and_capture)
