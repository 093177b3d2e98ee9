import type { Answers, Procedure } from "./api";
import type { Endpoint } from "./endpoint";
import { Submitter } from "./submit";
import type { Tracing } from "./tracing";
import { Waiter } from "./wait";
/** When to stop waiting for a call. That cancels no job, and the call may still take effect. */
export interface CallOptions {
    /** Rejects with the signal's reason. */
    signal?: AbortSignal;
    /** Milliseconds. Rejects with an error whose name is TimeoutError. */
    timeout?: number;
}
export declare class Channel {
    #private;
    private readonly retryFor;
    readonly tracing?: Tracing | undefined;
    readonly submitter: Submitter;
    readonly waiter: Waiter;
    constructor(endpoint: Endpoint, retryFor: number, tracing?: Tracing | undefined);
    /** Runs work until it ends or the caller gives up. Its signal aborts in both cases. */
    within<T>(options: CallOptions | undefined, work: (signal?: AbortSignal) => Promise<T>): Promise<T>;
    call<P extends Procedure>(tenant: string, to: P, request: object, options?: CallOptions): Promise<Answers[P]>;
    close(): void;
}
