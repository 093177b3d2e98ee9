import type { Lease, Outcome } from "./api";
import type { JobClass, Progress } from "./job";
import type { Handler, StopReason, Task } from "./task";
export declare class Attempt implements Task {
    #private;
    readonly id: string;
    readonly tenant: string;
    readonly operation: string;
    readonly class: JobClass;
    readonly contentType: string;
    readonly attempt: number;
    readonly labels: Record<string, string>;
    readonly traceparent: string;
    readonly deadline: Date | undefined;
    readonly timeout: number;
    readonly started: number;
    payload: unknown;
    constructor(lease: Lease, onProgress: (progress: Progress) => void);
    get signal(): AbortSignal;
    readonly progress: (fraction: number, text?: string) => void;
    readonly use: (resources: Record<string, number>) => void;
    stop(reason: StopReason): void;
    /** Never rejects. A result counts even after a stop: the work is done. */
    run(handler: Handler<unknown, unknown>): Promise<Outcome>;
}
