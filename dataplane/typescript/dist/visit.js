"use strict";
// Where a worker's leases come from, and where their outcomes go.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Route = exports.Visit = void 0;
/** The time under one assignment. Each has its own session, so a return disturbs nothing. */
class Visit {
    session;
    assignment;
    #routes = new Map();
    constructor(session, assignment = {}) {
        this.session = session;
        this.assignment = assignment;
    }
    /** The worker serves all cells, and each lease names its own. */
    get shared() {
        return this.assignment.mayShare === true;
    }
    /** Returns the route to the cell that a lease names, or else to the visit's only cell. */
    route(cell = this.assignment.cell) {
        let route = this.#routes.get(cell);
        if (!route)
            this.#routes.set(cell, (route = new Route(this, cell)));
        return route;
    }
}
exports.Visit = Visit;
/** The Reports to one cell. Routes are independent, so that a slow cell delays no other. */
class Route {
    visit;
    cell;
    ended = [];
    inFlight = new Set();
    sequence = 0;
    extending = false;
    /** The leases to name in the next request to start, and whether one is in flight. */
    toStart = [];
    starting = false;
    /** When all of its leases were last extended. */
    extendedAt;
    constructor(visit, cell) {
        this.visit = visit;
        this.cell = cell;
    }
    /** Every Report up to this one is answered, so the worker has the jobs that they brought. */
    get answeredSequence() {
        return Math.min(this.sequence + 1, ...this.inFlight) - 1;
    }
}
exports.Route = Route;
