import { type Lease } from "./api";
import type { ToSession } from "./messages";
import type { Handler, StopReason } from "./task";
export declare class Slots {
    #private;
    private readonly size;
    private readonly handlers;
    private readonly send;
    private readonly warn;
    constructor(size: number, handlers: ReadonlyMap<string, Handler<unknown, unknown>>, send: (message: ToSession) => void, warn: (message: string) => void);
    add(leases: Lease[]): void;
    recall(keys: Iterable<string>, reason?: StopReason): void;
    /** Starts no more handlers. With a reason, stops those that run. */
    drain(reason?: StopReason): void;
    stopLate(now: number): void;
}
