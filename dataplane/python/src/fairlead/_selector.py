"""Chooses how the network thread waits for its sockets."""

from __future__ import annotations

import selectors
import time

# The most sockets that one call of select takes on Windows. More are checked in groups.
SELECT_SOCKETS_MAX = 512
# The pause after a check of all groups has found nothing.
GROUPS_PAUSE = 0.005

_Events = list[tuple[selectors.SelectorKey, int]]


def new_selector() -> selectors.BaseSelector:
    # A forked child would share an epoll or kqueue with its parent. poll has no such state.
    if hasattr(selectors, "PollSelector"):
        return selectors.PollSelector()

    # A subclass would miss the patches that eventlet applies after this module's import.
    selector = selectors.SelectSelector()
    select = selector.select

    def select_any_number(timeout: float | None = None) -> _Events:
        try:
            return select(timeout)
        except ValueError:  # it would end the network thread, and every call would hang
            events = _check_in_groups(list(selector.get_map().values()))

        if not events and timeout != 0:
            time.sleep(GROUPS_PAUSE)
        return events

    setattr(selector, "select", select_any_number)
    return selector


def _check_in_groups(keys: list[selectors.SelectorKey]) -> _Events:
    events: _Events = []
    for start in range(0, len(keys), SELECT_SOCKETS_MAX):
        with selectors.SelectSelector() as group:
            for key in keys[start : start + SELECT_SOCKETS_MAX]:
                group.register(key.fd, key.events, key)
            events += [(ready.data, mask) for ready, mask in group.select(0)]
    return events
