import { Batch, type BatchOptions } from "./batch";
import { type CallOptions } from "./channel";
import { type ConnectionOptions } from "./endpoint";
import { FairleadError } from "./errors";
import { type JobInfo, type JobSpec, type JobState } from "./job";
import { Schedule } from "./schedule";
import type { ScheduleInfo, ScheduleOptions } from "./schedule";
export interface ClientOptions extends ConnectionOptions {
    /** The tenant to act for; FAIRLEAD_TENANT by default. See `forTenant`. */
    tenant?: string;
    /** How long a call is retried without progress: 30,000 ms by default, at most 150,000. */
    retryFor?: number;
}
/** Overrides conditions that a retried job otherwise keeps. */
export interface RetryOptions extends CallOptions {
    /** Skips the job's delay, its dependencies and its schedule's overlap policy. */
    now?: boolean;
    /** Removes the job's deadline. A job whose deadline has passed needs it. */
    dropDeadline?: boolean;
    /** Replaces how long one attempt may run, in milliseconds. */
    attemptTimeout?: number;
}
export interface TenantOptions {
    plan?: string;
    displayName?: string;
}
export interface JobFilter {
    operation?: string | {
        name: string;
    };
    states?: JobState[];
    labels?: Record<string, string>;
}
/** Submits and follows jobs. Make one for the process. It connects on first use. */
export declare class Client {
    #private;
    constructor(options?: ClientOptions);
    /** Returns a client for one tenant. It shares connections, so make one for each request. */
    forTenant(tenant: string): Client;
    /** Resolves once the job is on the server's disk, or rejects with a FairleadError. */
    submit<R>(job: JobSpec<R>, options?: CallOptions): Promise<Job<R>>;
    /**
     * Submits any number of jobs. If some are rejected, throws a BatchError after the others. Under a
     * rate limit, it continues for as long as jobs are accepted, or until `timeout`.
     */
    submitBatch<R>(jobs: Iterable<JobSpec<R>>, options?: CallOptions): Promise<Job<R>[]>;
    /** Returns the handle of a job that was submitted earlier. */
    job<R = unknown>(id: string): Job<R>;
    /** Waits until all the jobs have ended in any way, and returns them in order. */
    waitAll<R>(jobs: Iterable<Job<R>>, options?: CallOptions): Promise<JobInfo<R>[]>;
    /** Lists the tenant's jobs, newest first, without payloads and results. */
    jobs(filter?: JobFilter, options?: CallOptions): AsyncGenerator<JobInfo>;
    /** Opens a job batch. It is safe to repeat until the batch is done. */
    createBatch(id: string, batch?: BatchOptions, options?: CallOptions): Promise<Batch>;
    /** Returns the handle of a job batch that was created earlier. */
    batch(id: string): Batch;
    /** Creates a schedule, or replaces its job and times. It is safe to call at every start. */
    setSchedule(id: string, job: JobSpec, times: ScheduleOptions, options?: CallOptions): Promise<Schedule>;
    /** Returns the handle of a schedule that was created earlier. */
    schedule(id: string): Schedule;
    /** Lists the tenant's schedules. */
    schedules(options?: CallOptions): AsyncGenerator<ScheduleInfo>;
    /**
     * Creates a tenant. The API key needs the scope `provision` or `admin`. Rejects with the code
     * already_exists and changes nothing if the tenant exists, which can also follow a lost response.
     * Call `setPlan` in that case.
     */
    createTenant(id: string, tenant?: TenantOptions, options?: CallOptions): Promise<void>;
    /** Changes a tenant's plan, with the same scope as `createTenant`. It is safe to repeat. */
    setPlan(id: string, plan: string, options?: CallOptions): Promise<void>;
    /**
     * Refuses new calls and closes the connections. An idle client keeps no process alive, so this
     * is optional. Does nothing on a `forTenant` client.
     */
    close(): void;
}
/** The handle of an accepted job. */
export declare class Job<R = unknown> {
    #private;
    readonly id: string;
    /** The server already had this job, under its idempotency key or its unique key. */
    readonly duplicate: boolean;
    /** The waiting job that this one replaced under its unique key, or empty. */
    readonly replacedId: string;
    /** The job is beyond its tenant's limits, and runs only in room that nobody else wants. */
    readonly sidelined: boolean;
    /** Why the job will probably miss its deadline, or empty. */
    readonly deadlineWarning: string;
    /** Which of the tenant's quotas is nearly used up, or empty. */
    readonly quotaWarning: string;
    /** Waits for the result. Rejects with JobFailed if the job ends without success. */
    result(options?: CallOptions): Promise<R>;
    /** Waits until the job has ended in any way. */
    wait(options?: CallOptions): Promise<JobInfo<R>>;
    /** Fetches the job as it stands, with its progress and attempts. `logs` adds their logs. */
    info(options?: CallOptions & {
        logs?: boolean;
    }): Promise<JobInfo<R>>;
    /**
     * Wakes the job: ends its delay, backoff, snooze or wait for a wake-up. Resolves with false if it
     * was in none of these. An early wake-up ends the job's next wait for one.
     */
    runNow(options?: CallOptions): Promise<boolean>;
    /** Ends the job and stops its handler. Resolves with false if it had ended by itself. */
    cancel(options?: CallOptions): Promise<boolean>;
    /** Runs a job again that finished without success. It keeps its conditions by default. */
    retry(options?: RetryOptions): Promise<void>;
    /** Says why the job is waiting. */
    explain(options?: CallOptions): Promise<string>;
}
/** The job ended without success. `job.state` says how, and `job.error` why. */
export declare class JobFailed extends Error {
    readonly job: JobInfo;
    readonly name = "JobFailed";
    constructor(job: JobInfo);
}
/** Some jobs of a batch were not accepted. The others were. */
export declare class BatchError<R = unknown> extends Error {
    readonly results: (Job<R> | FairleadError)[];
    readonly name = "BatchError";
    /** @param results For each job in order, its handle or its error. */
    constructor(results: (Job<R> | FairleadError)[]);
}
