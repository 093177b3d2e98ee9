import { type LeaseRef, type Outcome, type Payload } from "./api";
import type { Progress } from "./job";
import type { Tail } from "./log";
import type { Granted } from "./messages";
import type { Route, Visit } from "./visit";
export declare const PREFETCH_FOR = 250;
/** How long a job may wait to start before it is released. Another worker may have a slot. */
export declare const QUEUED_MAX = 1000;
export interface Held {
    ref: LeaseRef;
    route: Route;
    expires: number;
    /** Absent if the lease never went to the slots. */
    lease?: Granted;
    /** Set while it has a slot and waits for its confirmation: how many requests have failed. */
    startTries?: number;
    /** When its handler was first seen to run. */
    started?: number;
    progress?: Progress;
    /** What its handler has used so far. */
    used?: Record<string, number>;
    /** The checkpoint that the server does not have yet. */
    checkpoint?: {
        state: Payload;
        version: number;
        awaited: boolean;
    };
    /** What its handler has logged. */
    log?: Tail;
    /** A step of the iteration helper has completed. */
    stepped?: boolean;
    canYield?: boolean;
    asked?: boolean;
    /** When the server took it back. */
    cancelled?: number;
    ended?: boolean;
    /** When it was first seen to wait for a slot, and to have ended. */
    queuedAt?: number;
    endedAt?: number;
    /** Its cell is slow to take the outcome, so it has given up its slot. */
    stalled?: boolean;
}
export interface Report {
    sequence: number;
    outcomes: Outcome[];
    maxJobs: number;
}
export declare class Ledger {
    #private;
    capacity: number;
    visit: Visit;
    /** A lease is held until the server has taken its outcome. */
    readonly held: Map<string, Held>;
    /** How many jobs run or wait for a slot. */
    active: number;
    draining: boolean;
    /** A handler blocks the event loop, so no job could start. */
    blocked: boolean;
    /** Jobs were released because the event loop did not start them, and it has not run since. */
    heldUp: boolean;
    /** A slot has a handler that is stuck or ignores its cancellation. */
    slotLost: boolean;
    /** Counts the leases that have stopped taking up capacity. */
    freed: number;
    /** The value of `freed` at which a shared worker was refused jobs to prefetch. */
    refusedAt?: number;
    constructor(capacity: number, visit: Visit);
    grant({ jobId, token }: LeaseRef, route: Route, expires: number, lease?: Granted): void;
    /** Ignores the outcome of a handler that was abandoned. */
    end(outcome: Outcome): void;
    /** Takes the run time of the latest job. */
    noteRunTime(now: number, runTime: string): void;
    mayPrefetch(now: number): boolean;
    pausePrefetch(released: number): void;
    /** Whether the route leads to the only cell that the worker leases from. */
    isHome(route: Route): boolean;
    /** Frees the slots of outcomes that a cell is slow to take, and returns their keys. */
    markStalled(now: number): string[];
    /** Returns the fields of a Lease that list the leases of a visit. */
    describe(visit: Visit): {
        held: LeaseRef[];
        reportSequence: number;
    };
    get occupied(): number;
    /** How many slots hold the jobs of earlier visits. */
    get away(): number;
    /** Whether a job without a free slot could wait for long. */
    get degraded(): boolean;
    get accepting(): boolean;
    /** Whether the cell must hear of the drain, so that a kill does not make jobs suspects. */
    get announcesDrain(): boolean;
    get room(): number;
    /** The cell may believe that a cancelled handler's slot is free. */
    get leaseSize(): number;
    /** The leases that the server has not taken back. */
    get live(): Held[];
    /** Under a backlog, one cell's Reports fetch the jobs, and no Lease is needed. */
    get wantsLease(): boolean;
    /** Returns a route that may begin a Report, if that would be full or need not be. */
    nextRoute(evenIfSmall: boolean): Route | undefined;
    openReport(route: Route): Report;
    closeReport(route: Route, report: Report, granted: number): void;
}
