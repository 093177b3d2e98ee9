import { type SubmitResult } from "./api";
import { FairleadError } from "./errors";
import { type JobSpec } from "./job";
import { type Budget } from "./retry";
import { type Transport } from "./transport";
export declare type Result = SubmitResult | FairleadError;
export interface Caller {
    signal?: AbortSignal;
    /** For the jobs that have none. */
    traceparent?: string;
    /** A job that a limit rejects is not sent again, because its caller must give up a slot. */
    stopsAtLimit?: boolean;
}
export declare const EARLIER_JOB_REJECTED = "EARLIER_JOB_REJECTED";
export declare class Submitter {
    #private;
    private readonly transport;
    private readonly budget;
    private readonly retryFor;
    constructor(transport: Transport, budget: Budget, retryFor: number);
    /** Resolves with a result for each job. After an abort the results mean nothing. */
    submit(tenant: string, specs: Iterable<JobSpec>, caller: Caller): Promise<Result[]>;
}
