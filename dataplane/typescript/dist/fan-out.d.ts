import type * as api from "./api";
import type { Channel } from "./channel";
import { FairleadError } from "./errors";
import { type JobSpec } from "./job";
import { type Children } from "./task";
/** Where children go and come from: a server, or else a test. */
export interface Family {
    connect?: () => Channel;
    /** Gets the children that a test's handler would have submitted. */
    collected?: JobSpec[];
    /** The jobs of the waits that a test has finished. */
    supplied?: Map<string, api.Job[]>;
}
export declare class FanOut {
    #private;
    private readonly parent;
    private readonly name;
    private readonly batchId;
    private readonly family;
    private readonly signal;
    constructor(parent: api.Lease, name: string, batchId: string, family: Family, signal: AbortSignal);
    /** Rejects with Waiting if the parent must snooze. */
    run(children: Children): Promise<void>;
}
/** Returns a copy with its context. A worker's API key often has only the scope work. */
export declare function explained(doing: string, error: FairleadError): FairleadError;
