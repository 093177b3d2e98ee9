"""Where a worker's leases come from, and where their outcomes go."""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass, field
from typing import Any

from ._task import Task


@dataclass(eq=False)
class Visit:
    """The time under one assignment. Each has its own session, so a return disturbs nothing."""

    session: str
    cell: str = ""
    group: int = 0
    unassigned: bool = False
    shared: bool = False
    """The worker serves all cells, and each lease names its own."""
    routes: dict[str, Route] = field(default_factory=dict)

    def route(self, cell: str = "") -> Route:
        """Return the route to the cell that a lease names, or else to the visit's only cell."""
        cell = cell or self.cell
        if cell not in self.routes:
            self.routes[cell] = Route(self, cell)
        return self.routes[cell]


@dataclass(eq=False)
class Route:
    """The Reports to one cell. Routes are independent, so that a slow cell delays no other."""

    visit: Visit
    cell: str
    ended: deque[tuple[Task[Any], str]] = field(default_factory=deque)
    sequence: int = 0
    in_flight: set[int] = field(default_factory=set)
    to_extend: dict[Task[Any], None] = field(default_factory=dict)
    extending: bool = False

    def answered_sequence(self) -> int:
        """Every Report up to this one is answered, so the worker has the jobs that they brought."""
        return min(self.in_flight, default=self.sequence + 1) - 1
