import type { Outcome } from "./api";
import type { Attempt } from "./attempt";
import { type StandardSchema } from "./schema";
import { type FailureHook, type Handler, type Middleware } from "./task";
import type { Tracing } from "./tracing";
export declare type Log = Record<"info" | "warn" | "error", (message: string) => void>;
/** What an application has added to a worker. */
export interface Registry {
    handlers: Map<string, {
        handler: Handler<any, unknown>;
        schema?: StandardSchema;
    }>;
    middleware: Middleware[];
    hooks: FailureHook[];
}
declare type Failed = NonNullable<Outcome["failure"]>;
/** Only the server knows whether a throttled attempt counts. */
export declare function isFinal(task: Attempt, { fatal, retryAfter }: Failed): boolean;
export declare class Runner {
    #private;
    readonly log: Log;
    private readonly tracing?;
    constructor(registry: Registry, log: Log, tracing?: Tracing | undefined);
    /** Never rejects. */
    run(task: Attempt): Promise<Outcome>;
    abandon(task: Attempt, error: string): Promise<void>;
    /** Tells the hooks that the server has counted a throttled last attempt. */
    exhausted(task: Attempt): Promise<void>;
}
export {};
