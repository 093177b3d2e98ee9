import { type JobSpec, type Progress } from "./job";
import type { Child, EndedWaits, Wait } from "./supplied-waits";
import type { Handler } from "./task";
import { Worker } from "./worker";
export interface RunOptions {
    /** "acme" by default. */
    tenant?: string;
    /** 1 by default. All earlier attempts count as failed. */
    attempt?: number;
    lastCheckpoint?: unknown;
    /** Asks the job to yield. */
    shouldYield?: boolean;
    /** Cancels the job. */
    signal?: AbortSignal;
    /** The job's earlier waits by name, with how each ended or with its children. */
    waits?: EndedWaits;
}
/** What a worker would have reported. */
export interface RunResult<R = unknown> {
    /** After "retry", "released" and "waiting" the job would run again. */
    outcome: "succeeded" | "failed" | "retry" | "released" | "waiting";
    /** The result as the submitter would receive it. */
    result: R | undefined;
    /** Why the handler's return value would not be stored, although the job succeeds. */
    resultError: string;
    /** What the handler threw. */
    error: unknown;
    /** The milliseconds that a RetryAfter or Snooze asked for. */
    delay: number | undefined;
    progress: Progress[];
    /** The last checkpoint. */
    checkpoint: unknown;
    resources: Record<string, number>;
    /** The end of what the handler logged, whatever the outcome. */
    log: string;
    /** What the handler waits for, with the outcome "waiting". */
    wait: Wait | undefined;
    /** The jobs that `waitFor` would have submitted. */
    children: Child[];
}
/**
 * Runs one attempt of a job in this process, with a worker's middleware and failure hooks or with a
 * single handler. The payload and the result are encoded and validated as they are in production.
 * A failure in the last attempt is final here, although a server may forgive it.
 */
export declare function run<R>(target: Worker | Handler<any, unknown>, job: JobSpec<R>, options?: RunOptions): Promise<RunResult<R>>;
