import type * as api from "./api";
import { type Family } from "./fan-out";
import { type Children, type Waited, Waiting, type WaitOptions } from "./task";
/** What one run of a handler knows about its waits. */
export declare class Waits {
    #private;
    private readonly lease;
    private readonly family;
    /** The first that was thrown. It stands even if the handler catches it and returns. */
    ending?: Waiting;
    /** The calls of `waitFor` that have not settled. */
    readonly unsettled: Set<{
        name: string;
    }>;
    constructor(lease: api.Lease, family: Family);
    wait(name: string, options?: WaitOptions): Waited;
    waitFor(name: string, children: Children, options: object, signal: AbortSignal): Promise<Waited>;
    /** Stops the submissions that outlive the run, as in Promise.all. The next run resumes them. */
    close(): void;
}
