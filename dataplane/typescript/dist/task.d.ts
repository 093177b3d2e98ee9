import type { JobClass, JobInfo, JobSpec } from "./job";
import type { Logger } from "./log";
export declare type Handler<P, R> = (task: Task<P>) => R | PromiseLike<R>;
/** Runs around every handler. It calls `next` and returns the result, or a replacement. */
export declare type Middleware = (task: Task, next: () => Promise<unknown>) => unknown;
/** A failed attempt. */
export interface Failure {
    task: Task;
    /** What the handler threw. */
    error: unknown;
    /**
     * The server has failed the job. So after a fatal error or the last attempt, the hook runs once
     * the server has answered, and otherwise before the failure is reported. After a `RetryAfter`, it
     * runs a second time with this set if the job has failed.
     */
    final: boolean;
}
export declare type FailureHook = (failure: Failure) => unknown;
export declare type Step<C> = (cursor: C) => C | null | void | PromiseLike<C | null | void>;
declare type Jobs = Iterable<JobSpec> | AsyncIterable<JobSpec>;
/** Makes the children of a wait. It may be async, a generator or both. */
export declare type Children = () => Jobs | PromiseLike<Jobs>;
export interface WaitOptions {
    /** Jobs of the task's class, as ids or handles. */
    jobs?: Iterable<string | {
        readonly id: string;
    }>;
    /** Closed job batches of the task's class, as ids or handles. */
    batches?: Iterable<string | {
        readonly id: string;
    }>;
    /** The longest wait in milliseconds, at most 365 days. It cancels no job. */
    timeout?: number;
}
/** The result of a wait that has ended. It counts the jobs by their state at that time. */
export interface Waited {
    readonly succeeded: number;
    /** Every final state but succeeded counts as failed. */
    readonly failed: number;
    /** Only a timeout leaves jobs unfinished. */
    readonly unfinished: number;
    /** `Job.runNow` ended the wait. */
    readonly woken: boolean;
    readonly timedOut: boolean;
    /**
     * Yields the jobs that were waited for, as they are now, with their payloads and results. The
     * order is not that of their submission. The worker's API key needs the scope `read`. Rejects
     * with the code not_found if some of the jobs are no longer kept.
     */
    jobs<R = unknown>(): AsyncGenerator<JobInfo<R>>;
}
/** One attempt at a job. */
export interface Task<P = unknown> {
    /** The job's id, which is the same in every attempt. */
    readonly id: string;
    readonly tenant: string;
    readonly operation: string;
    readonly class: JobClass;
    readonly payload: P;
    readonly contentType: string;
    /** 1 for the first. */
    readonly attempt: number;
    /** How many attempts may fail. Those that were released or lost do not count. */
    readonly attemptsMax: number;
    /** Whether no attempt is left. A new checkpoint or a `RetryAfter` can still earn another. */
    readonly lastAttempt: boolean;
    readonly labels: Readonly<Record<string, string>>;
    readonly traceparent: string;
    /** Until when the job was worth starting. */
    readonly deadline: Date | undefined;
    /** How many milliseconds this attempt may run. */
    readonly timeout: number;
    /** The job's sequence, or empty. */
    readonly sequence: string;
    /** The time for which a schedule submitted the job. Retries and delays do not change it. */
    readonly fireTime: Date | undefined;
    /** The job's batch, or empty. */
    readonly batchId: string;
    /**
     * Returns the job as a member of this task's batch, which accepts it even if it is closed. Submit
     * it before the handler returns. Give it a key that does not depend on the attempt, so that a
     * retry does not add it again. If this task is in no batch, the job is unchanged.
     */
    child<R>(job: JobSpec<R>): JobSpec<R>;
    /** Writes to the attempt's log, whose end the server keeps after a failure. It prints nothing. */
    readonly logger: Logger;
    /** Keeps this attempt's log even if the attempt succeeds. */
    keepLog(): void;
    /** Aborts when the attempt must stop. Its reason is a `Stopped`. */
    readonly signal: AbortSignal;
    /** Says how far the work is, from 0 to 1. The next lease extension carries the latest. */
    progress(fraction: number, text?: string): void;
    /**
     * Adds to what the attempt has used, such as `{ tokens: 812 }`. It settles budgets. The resources
     * are cpu_ms, tokens, memory_byte_ms, read_bytes, write_bytes, network_bytes and calls. Other
     * names are ignored with a warning.
     */
    use(resources: Record<string, number>): void;
    /** The state that an earlier attempt stored, if any. */
    readonly lastCheckpoint: unknown;
    /**
     * Stores a JSON value or a Uint8Array, at most 16 KiB, as the `lastCheckpoint` of later attempts.
     * Resolves once it is on disk. If the server is unreachable or rejects it, a warning is logged
     * and it resolves after at most 10 s. A larger state rejects with an error that fails the job
     * permanently unless it is caught.
     */
    checkpoint(state: unknown): Promise<void>;
    /**
     * Whether to store a checkpoint and throw `Yield`, because another tenant waits for the slot,
     * the job's usage has spent a budget, the worker is stopping, or an attempt with a new checkpoint
     * is close to its timeout. A job may ignore it. The server asks only jobs that have called it and
     * have a checkpoint.
     */
    shouldYield(): boolean;
    /**
     * Runs a loop over a cursor as a job that checkpoints and yields. `step` gets the cursor of the
     * last checkpoint, or else `first`. It returns the next cursor, or null or undefined when the
     * work is done. The cursor is stored about once a second, so after a crash the latest steps run
     * again. The job yields only between steps: keep them short. It also yields once the usage that
     * its steps report with `use` has spent a budget.
     *
     * `step` always gets the cursor as JSON returns it, so a Date arrives as a string.
     */
    iterate<C>(first: C, step: Step<C>): Promise<void>;
    /**
     * Submits the jobs that `children` returns, and gives up the slot until all have finished.
     *
     * The call rejects with `Waiting`, which ends this run without using an attempt. When the wait is
     * over, the handler runs again from the top with its checkpoint, and the call with the same name
     * resolves with the result. The name has 1 to 64 letters, digits and . _ : -, and is unique
     * within the job.
     *
     * The children get this job's tenant and class, and are cancelled with it. `children` is called
     * again only if a run ends before all are submitted. A child without a key gets one from its
     * operation and payload, so make the same payloads in each run, in any order. If the tenant's
     * backlog is full or its rate limit is reached, the job snoozes and then continues. An invalid
     * child fails the job permanently. The worker's API key needs the scope `submit`.
     */
    waitFor(name: string, children: Children, options?: {
        timeout?: number;
    }): Promise<Waited>;
    /**
     * Gives up the slot until the given jobs and batches have finished. It works like `waitFor`, but
     * does no I/O and throws `Waiting` at once. Empty lists return at once.
     *
     * Without `jobs` and `batches`, it waits until `Job.runNow` wakes this job. Anybody may do that,
     * so check your own condition in a loop. Such a wait returns its result once in each run, and
     * then waits again:
     *
     *     while (!(await approved(task.id))) {
     *       if (task.wait("approval", { timeout: DAY }).timedOut) throw new Fatal("not approved");
     *     }
     */
    wait(name: string, options?: WaitOptions): Waited;
}
export declare type StopReason = "cancelled" | "timed_out" | "lease_lost" | "shutdown";
/** Why a task's signal aborted. */
export declare class Stopped extends Error {
    readonly reason: StopReason;
    readonly name = "Stopped";
    constructor(reason: StopReason);
}
/** Throw it to give the slot back and resume from the last checkpoint. No attempt is spent. */
export declare class Yield extends Error {
    name: string;
}
/** Ends the run of a handler that waits. It is no failure: a `catch` should throw it again. */
export declare class Waiting extends Error {
    readonly name = "Waiting";
}
/** Throw it to fail the job now: no retry can help. */
export declare class Fatal extends Error {
    name: string;
}
/**
 * Throw it to retry the job after at least this many milliseconds, as for HTTP 429. It normally
 * uses an attempt and affects no other job. If several jobs are refused and few succeed, the server
 * pauses their rate budgets, or else the tenant's operation, and attempts are free during that
 * pause. To wait without using an attempt, throw `Snooze`.
 *
 * A string is the text of a Retry-After header, with seconds or a date, which gives 1 second to 1
 * day. A header that is absent or unreadable gives 1 second.
 */
export declare class RetryAfter extends Error {
    name: string;
    readonly delay: number;
    constructor(delay: number | string | null | undefined, message?: string, options?: {
        cause?: any;
    });
}
/** Throw it to hand the job back for some milliseconds. No attempt is spent. */
export declare class Snooze extends Error {
    name: string;
    readonly delay: number;
    constructor(delay: number);
}
export {};
