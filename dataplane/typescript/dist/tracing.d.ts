import type { Outcome } from "./api";
import type { OpenTelemetry } from "./endpoint";
import type { Task } from "./task";
/** A running task. Its class imports the client's modules, which import this one. */
declare type Attempt = Omit<Task, "traceparent"> & {
    traceparent: string;
    error: unknown;
};
export declare function findTracing(given?: OpenTelemetry | false): Tracing | undefined;
/** The span of one call that submits jobs. */
export interface Sending {
    traceparent: string | undefined;
    end(ids: string[], error?: unknown): void;
}
export declare class Tracing {
    #private;
    private readonly api;
    constructor(api: OpenTelemetry);
    /** The trace context of the caller's active span. */
    current(): string | undefined;
    /** `operation` is known only for a single job. */
    send(tenant: string, operation?: string, parent?: string): Sending | undefined;
    /** Runs an attempt in a span below its submission's span. */
    process(task: Attempt, run: () => Promise<Outcome>): Promise<Outcome>;
}
export {};
