import type * as api from "./api";
import { type StandardSchema } from "./schema";
import { type Webhook } from "./webhook";
export declare type JobClass = "interactive" | "batch";
export declare type JobState = "delayed" | "ready" | "leased" | "succeeded" | "failed" | "cancelled" | "expired" | "quarantined";
/** Durations are milliseconds. */
export interface JobOptions {
    /** Makes a repeated submission return the first one's job. */
    key?: string;
    /** "interactive" by default. */
    class?: JobClass;
    /** An overloaded cell refuses the lowest ranks first. By default the class. */
    rank?: "critical" | "interactive" | "batch" | "test";
    /** A head start in the tenant's own queue, in steps of 1000 ms. Negative stands back. */
    priority?: number;
    /** Do not run until this long after submission. */
    delay?: number;
    /** Do not run before this time. */
    notBefore?: Date;
    /** Expire if still waiting then. A duration counts on the server's clock. */
    deadline?: number | Date;
    /** How long one attempt may run; an hour by default. */
    timeout?: number;
    /** How many attempts may fail; 25 by default. */
    attemptsMax?: number;
    /**
     * Fail instead of running again, even if the worker is lost. The job has one attempt. Only a
     * handler's Snooze, Yield or wait repeats it.
     */
    atMostOnce?: boolean;
    /** The first and the longest backoff. A retry waits for a random time below its backoff. */
    backoff?: {
        min?: number;
        max?: number;
    };
    labels?: Record<string, string>;
    /** For each key, how many of the tenant's jobs with it may run at once. */
    concurrency?: Record<string, number>;
    /** How long the finished job is kept; a day by default. */
    retention?: number;
    /** An estimate, in millionths of the cell's cost unit. */
    cost?: number;
    /** What it is expected to use, such as `{ tokens: 800 }`. */
    resources?: Record<string, number>;
    /** It may be stopped and run again to make room for another class. */
    preemptible?: boolean;
    /** The units that it takes of shared budgets, such as `{ sms: 1 }`. */
    budgets?: Record<string, number>;
    /** The id of an open batch that counts it. */
    batchId?: string;
    /** Jobs and closed batches that must have succeeded first; with `runOnFailure`, have ended. */
    after?: {
        jobIds?: string[];
        batchIds?: string[];
        runOnFailure?: boolean;
    };
    /** A webhook that is told of the job's end. */
    webhook?: Webhook;
    /** The API's name for `webhook`. */
    callback?: Webhook;
    /** The jobs of a sequence have one class, and run one at a time in submission order. */
    sequence?: string;
    /** At most one job of this operation and class waits under this key. */
    uniqueKey?: string;
    /** Keep the waiting job, which is the default, or replace it. With a delay, that debounces. */
    uniquePolicy?: "keep" | "replace";
    /** How long replacements can postpone the first job; ten delays by default. */
    delayMax?: number;
    /** Keep the log of a successful attempt too. */
    keepLog?: boolean;
    /** The W3C trace context to hand to the worker. */
    traceparent?: string;
    /** The media type of a payload of bytes. */
    contentType?: string;
}
/** The options that describe one job, and so cannot be an operation's defaults. */
declare const PER_JOB: readonly ["key", "delay", "notBefore", "batchId", "after", "traceparent", "sequence", "uniqueKey", "uniquePolicy", "delayMax"];
/** An operation's schema, and the defaults of its jobs. */
export interface OperationOptions<P = any, Valid = P> extends Omit<JobOptions, typeof PER_JOB[number]> {
    /**
     * Validates the payload, as it will arrive, both when a job is made and before its handler runs.
     * The handler gets the schema's output. A job that is invalid in the worker fails permanently.
     */
    schema?: StandardSchema<P, Valid>;
}
declare const resultType: unique symbol;
declare const validType: unique symbol;
/** A job that is ready to be submitted. Calling an `Operation` makes one. */
export interface JobSpec<R = unknown> {
    readonly key: string | undefined;
    readonly [resultType]?: R;
}
/** `Valid` is the payload that the handler gets, which differs if a schema transforms it. */
export interface Operation<P, R, Valid = P> {
    /** Makes a job. The payload is copied now. */
    (payload: P, options?: JobOptions): JobSpec<R>;
    readonly name: string;
    readonly [validType]?: Valid;
}
/**
 * Names a kind of job, with the types of its payload and result: JSON values or a Uint8Array.
 * Applications and workers share it, so an application does not import the handler.
 */
export declare function operation<P = any, R = any, Valid = P>(name: string, definition?: OperationOptions<P, Valid>): Operation<P, R, Valid>;
/** Returns a copy of a job with other values for some members of its message. */
export declare function withFields<R>(job: JobSpec<R>, fields: object): JobSpec<R>;
export declare function checkedSpec<R>(job: JobSpec<R>): JobSpec<R>;
/** Returns a valid job in the API's JSON form. */
export declare function toMessage(job: JobSpec): Promise<api.JobSpec>;
/** What a running handler last reported. */
export interface Progress {
    fraction: number;
    text: string;
}
export declare type AttemptOutcome = "running" | "succeeded" | "failed" | "timed_out" | "throttled" | "released" | "lost" | "crashed" | "preempted" | "cancelled";
/** One run of a job. */
export interface AttemptInfo {
    number: number;
    worker: string;
    startTime: Date | undefined;
    duration: number;
    outcome: AttemptOutcome;
    error: string;
    /** The end of what the handler logged. Only `Job.info({ logs: true })` fetches it. */
    log: string;
    logBytes: number;
    /** The handler logged more, and the log lacks the beginning. */
    logTruncated: boolean;
    /** The log was not kept, because the tenant was over a limit. */
    logDropped: boolean;
}
/** A wait that a job's handler has asked for. Without jobs and batches, it is for a wake-up. */
export interface WaitInfo {
    name: string;
    jobIds: string[];
    batchIds: string[];
    result: "pending" | "finished" | "woken" | "timed_out";
    startTime: Date | undefined;
    timeoutTime: Date | undefined;
    succeeded: number;
    failed: number;
    unfinished: number;
}
export declare function decodeWait(record: api.WaitRecord): WaitInfo;
/** A job as it stood when the server answered. */
export interface JobInfo<R = unknown> {
    id: string;
    operation: string;
    class: JobClass;
    state: JobState;
    key: string;
    labels: Record<string, string>;
    /** Only `Job.info` and `Waited.jobs` fetch it. */
    payload: unknown;
    result: R | undefined;
    /** The result was dropped because the tenant's results outgrew their limit. */
    resultExpired: boolean;
    /** Why the job has no result, although it succeeded and its handler returned one. */
    resultError: string;
    /** The last failure. */
    error: string;
    progress: Progress | undefined;
    attempt: number;
    failedAttempts: number;
    lostAttempts: number;
    worker: string;
    createTime: Date | undefined;
    finishTime: Date | undefined;
    /** Up to ten attempts, preferring failures, oldest first. A list has none. */
    attempts: AttemptInfo[];
    sequence: string;
    uniqueKey: string;
    /** The job that replaced this one under its unique key, or empty. */
    replacedById: string;
    /** The waits that its handler has asked for, oldest first. A list has only the last. */
    waits: WaitInfo[];
    /** `Job.runNow` was called, and no wait has used that wake-up yet. */
    wakeUpPending: boolean;
}
export declare function decodeJob<R>(job: api.Job): JobInfo<R>;
export {};
