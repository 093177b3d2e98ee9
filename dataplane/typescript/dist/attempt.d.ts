import { type Lease, type Outcome } from "./api";
import { Checkpoints } from "./checkpoints";
import type { Family } from "./fan-out";
import { type JobClass, type JobSpec } from "./job";
import { type Logger } from "./log";
import { type ToSession } from "./messages";
import type { Children, Handler, Step, StopReason, Task, Waited, WaitOptions } from "./task";
export declare class Attempt implements Task {
    #private;
    readonly id: string;
    readonly tenant: string;
    readonly operation: string;
    readonly class: JobClass;
    readonly contentType: string;
    readonly attempt: number;
    readonly attemptsMax: number;
    readonly atMostOnce: boolean;
    readonly lastAttempt: boolean;
    readonly labels: Record<string, string>;
    readonly deadline: Date | undefined;
    readonly timeout: number;
    readonly started: number;
    traceparent: string;
    payload: unknown;
    /** Why the attempt failed, once it has. */
    error: unknown;
    /** Why the result was changed or left out, if it was. */
    resultWarning?: string;
    /** The session has already failed the attempt, because its handler was stuck. */
    abandoned: boolean;
    draining: boolean;
    checkpoints?: Checkpoints;
    /** The runner sets it before the handler starts. */
    family: Family;
    constructor(lease: Lease, send: (message: ToSession) => void, warn: (message: string) => void);
    get signal(): AbortSignal;
    get leaseKey(): string;
    get sequence(): string;
    get fireTime(): Date | undefined;
    get batchId(): string;
    get logger(): Logger;
    readonly progress: (fraction: number, text?: string) => void;
    readonly keepLog: () => void;
    readonly child: <R>(job: JobSpec<R>) => JobSpec<R>;
    readonly use: (resources: Record<string, number>) => void;
    readonly checkpoint: (state: unknown) => Promise<void>;
    readonly shouldYield: () => boolean;
    readonly iterate: <C>(first: C, step: Step<C>) => Promise<void>;
    readonly waitFor: (name: string, children: Children, options?: {}) => Promise<Waited>;
    readonly wait: (name: string, options?: WaitOptions) => Waited;
    get lastCheckpoint(): unknown;
    stop(reason: StopReason): void;
    /** Never rejects. A result counts even after a stop: the work is done. */
    run(handler: Handler<unknown, unknown>): Promise<Outcome>;
}
