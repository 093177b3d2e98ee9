import type { FairleadError } from "./errors";
export declare const TRY_TIMEOUT = 10000;
export declare const DELAY_MAX = 2000;
/** Full jitter under a bound that doubles, on top of what the server asked for. */
export declare function backoff(failures: number, retryAfter?: number): number;
export declare function worthRetrying(error: FairleadError, timeLeft: number): boolean;
/**
 * How long a tenant sends nothing, after these refusals of jobs that it will send again. Beyond its
 * rate, the jobs behind them would be refused too. No rate is lost by resting for less time than
 * its burst takes to come back.
 */
export declare function rest(refusals: FairleadError[]): number;
/**
 * How many pending jobs a call sends next. `limit` rejected some of the last ones, if any. Under a
 * limit, it sends a few more than were accepted. A rate limit applies to all jobs alike. Any other
 * may block only the first jobs, so the size grows until the later ones are tried too.
 */
export declare function resendSize(sent: number, accepted: number, limit: string): number;
/** Whether no earlier try created the job. These limits never reject a duplicate. */
export declare function provesAbsence({ limit }: FairleadError): boolean;
/** A token bucket that keeps a client's retries from multiplying the load on a weak server. */
export declare class Budget {
    #private;
    earn(): void;
    /** Returns how long to wait before the next try, or undefined to give up. */
    delay(now: number, until: number, failures: number, error: FairleadError): number | undefined;
}
/** How long a long poll waits. It shrinks behind a proxy that cuts long requests. */
export declare class PollLength {
    ms: number;
    answered(took: number): void;
    wasCut(took: number, error: FairleadError): boolean;
}
