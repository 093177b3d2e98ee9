import type { Outcome } from "./api";
import type { Attempt } from "./attempt";
import type { Family } from "./fan-out";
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
/** The log line and the hooks of such a failure wait for the server, which alone decides. */
export declare function isLikelyFinal(task: Attempt, { fatal, retryAfter }: Failed): boolean;
/** Returns the handler of an operation, or else that of its longest prefix. */
export declare function findHandler<H>(handlers: Map<string, H>, operation: string): H | undefined;
export declare class Runner {
    #private;
    readonly log: Log;
    private readonly family;
    private readonly tracing?;
    constructor(registry: Registry, log: Log, family: Family, tracing?: Tracing | undefined);
    /** Never rejects. */
    run(task: Attempt): Promise<Outcome>;
    abandon(task: Attempt, error: string): Promise<void>;
    /** A failure keeps its slot until its hooks have run, which limits how many run at once. */
    get slotsKept(): number;
    freeSlot(key: string): void;
    /** Calls the hooks that wait for the server's answer to a failure, or that it surprises. */
    conclude(key: string, jobFailed: boolean, rejected?: boolean): Promise<void>;
    /** Waits for the last hooks, once no more answers can arrive. */
    concludeAll(): Promise<void>;
}
export {};
