import { type LeaseRef, type Outcome, type Payload } from "./api";
import type { Progress } from "./job";
import type { Tail } from "./log";
import type { Granted } from "./messages";
export interface Held {
    ref: LeaseRef;
    expires: number;
    /** Absent if the lease never went to the slots. */
    lease?: Granted;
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
    /** A step of the iteration helper has completed, and the server accepts that field. */
    stepped?: boolean;
    canYield?: boolean;
    asked?: boolean;
    /** When the server took it back. */
    cancelled?: number;
    ended?: boolean;
}
export interface Report {
    sequence: number;
    outcomes: Outcome[];
    maxJobs: number;
}
export declare class Ledger {
    #private;
    capacity: number;
    /** A lease is held until the server has taken its outcome. */
    readonly held: Map<string, Held>;
    /** How many jobs run or wait for a slot. */
    active: number;
    draining: boolean;
    /** A handler blocks the event loop, so no job could start. */
    blocked: boolean;
    /** A slot has a handler that is stuck or ignores its cancellation. */
    degraded: boolean;
    constructor(capacity: number);
    grant({ jobId, token }: LeaseRef, expires: number, lease?: Granted): void;
    /** Ignores the outcome of a handler that was abandoned. */
    end(outcome: Outcome): void;
    get accepting(): boolean;
    get room(): number;
    /** The cell may believe that a cancelled handler's slot is free. */
    get leaseSize(): number;
    /** The leases that the server has not taken back. */
    get live(): Held[];
    /** Under a backlog Reports fetch the jobs, and no Lease is needed. */
    get wantsLease(): boolean;
    get canReport(): boolean;
    get reportIsFull(): boolean;
    openReport(): Report;
    closeReport(report: Report, granted: number): void;
    overtaken(report: Report): boolean;
    /** Every Report up to this one is answered, so `held` has all the jobs that they brought. */
    get answeredSequence(): number;
}
