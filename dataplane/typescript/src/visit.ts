// Where a worker's leases come from, and where their outcomes go.

import type { Assignment, Outcome } from "./api";

/** The time under one assignment. Each has its own session, so a return disturbs nothing. */
export class Visit {
  readonly #routes = new Map<string | undefined, Route>();

  constructor(readonly session: string, readonly assignment: Assignment = {}) {}

  /** The worker serves all cells, and each lease names its own. */
  get shared(): boolean {
    return this.assignment.mayShare === true;
  }

  /** Returns the route to the cell that a lease names, or else to the visit's only cell. */
  route(cell: string | undefined = this.assignment.cell): Route {
    let route = this.#routes.get(cell);
    if (!route) this.#routes.set(cell, (route = new Route(this, cell)));
    return route;
  }
}

/** The Reports to one cell. Routes are independent, so that a slow cell delays no other. */
export class Route {
  readonly ended: Outcome[] = [];
  readonly inFlight = new Set<number>();
  sequence = 0;
  extending = false;
  /** The leases to name in the next request to start, and whether one is in flight. */
  readonly toStart: string[] = [];
  starting = false;
  /** When all of its leases were last extended. */
  extendedAt?: number;

  constructor(readonly visit: Visit, readonly cell?: string) {}

  /** Every Report up to this one is answered, so the worker has the jobs that they brought. */
  get answeredSequence(): number {
    return Math.min(this.sequence + 1, ...this.inFlight) - 1;
  }
}
