import type { Answers, Procedure } from "./api";
import type { Endpoint } from "./endpoint";
import { FairleadError } from "./errors";
export declare const FOREIGN = "not a Fairlead response";
export interface TryOptions {
    tenant?: string;
    cell?: string;
    timeout?: number;
    signal?: AbortSignal;
    /** When the application asked to submit each job, so that SLO reports count an outage. */
    jobs?: readonly {
        began: number;
    }[];
}
export declare class Transport {
    #private;
    constructor(endpoint: Endpoint, cell?: string);
    /** Resolves with the server's answer. Rejects with a FairleadError, or the signal's reason. */
    post<P extends Procedure>(to: P, body: string, options: TryOptions): Promise<Answers[P]>;
    /** Closes the idle connections now, and the others when their calls end. */
    close(): void;
}
export declare function foreign(what: string, details?: Partial<FairleadError>): FairleadError;
