import type * as api from "./api";
import { type JobSpec } from "./job";
/** What a handler waits for. Without jobs and batches, it waits for a wake-up. */
export interface Wait {
    name: string;
    jobIds: string[];
    batchIds: string[];
    timeout: number | undefined;
}
/** A job that a handler would have submitted. */
export interface Child {
    job: JobSpec;
    operation: string;
    payload: unknown;
}
/** A job that a handler has waited for. It has succeeded, unless `error` or `unfinished` is set. */
export interface EndedChild {
    job: JobSpec;
    result?: unknown;
    error?: string;
    /** The wait timed out before this job had finished. */
    unfinished?: boolean;
}
export declare type EndedWaits = Record<string, "woken" | "timed_out" | EndedChild[]>;
export declare function decodeWait({ timeout, ...rest }: api.Wait): Wait;
export declare function decodeChild(job: JobSpec): Promise<Child>;
/** Returns the records for a lease, and the jobs of each. */
export declare function supply(ended?: EndedWaits): Promise<{
    records: api.WaitRecord[];
    supplied: Map<string, api.Job[]>;
}>;
