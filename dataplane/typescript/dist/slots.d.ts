import { Attempt } from "./attempt";
import { type Granted, type ToSession } from "./messages";
import type { Runner } from "./runner";
import type { StopReason } from "./task";
import type { Tickets } from "./tickets";
export declare class Slots {
    #private;
    private readonly size;
    private readonly runner;
    private readonly tickets;
    private readonly send;
    constructor(size: number, runner: Runner, tickets: Tickets, send: (message: ToSession) => void);
    add(leases: Granted[]): void;
    /** Starts the jobs that the server has confirmed, unless they were handed back meanwhile. */
    confirm(keys: string[]): void;
    recall(keys: Iterable<string>, reason?: StopReason): void;
    /** Starts no more handlers. With a reason, stops those that run. */
    drain(reason?: StopReason): void;
    attempt(key: string): Attempt | undefined;
    /** Reports the failure of an attempt whose handler is stuck. */
    abandon(key: string, error: string): void;
    /** Takes the server's answer to a failure, whose hooks may have kept a slot. */
    conclude(key: string, jobFailed: boolean, rejected: boolean): void;
    /** Reuses the slots of failures whose cells are slow to answer. */
    freeUnanswered(keys: string[]): void;
    stopLate(now: number): void;
}
