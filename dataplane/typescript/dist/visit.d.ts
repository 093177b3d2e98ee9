import type { Assignment, Outcome } from "./api";
/** The time under one assignment. Each has its own session, so a return disturbs nothing. */
export declare class Visit {
    #private;
    readonly session: string;
    readonly assignment: Assignment;
    constructor(session: string, assignment?: Assignment);
    /** The worker serves all cells, and each lease names its own. */
    get shared(): boolean;
    /** Returns the route to the cell that a lease names, or else to the visit's only cell. */
    route(cell?: string | undefined): Route;
}
/** The Reports to one cell. Routes are independent, so that a slow cell delays no other. */
export declare class Route {
    readonly visit: Visit;
    readonly cell?: string | undefined;
    readonly ended: Outcome[];
    readonly inFlight: Set<number>;
    sequence: number;
    extending: boolean;
    /** The leases to name in the next request to start, and whether one is in flight. */
    readonly toStart: string[];
    starting: boolean;
    /** When all of its leases were last extended. */
    extendedAt?: number;
    constructor(visit: Visit, cell?: string | undefined);
    /** Every Report up to this one is answered, so the worker has the jobs that they brought. */
    get answeredSequence(): number;
}
