import { type ConnectionOptions } from "./endpoint";
import type { JobClass, Operation } from "./job";
import type { FailureHook, Handler, Middleware } from "./task";
/**
 * Durations are milliseconds. An option that is not given comes from the same variable as in
 * `fairlead worker`, such as FAIRLEAD_WORKER_DRAIN_TIMEOUT=2m.
 */
export interface WorkerOptions extends ConnectionOptions {
    /**
     * How many jobs run at once. By default FAIRLEAD_WORKER_SLOTS, or one for each processor and at
     * least 4.
     */
    slots?: number;
    /**
     * How many more it holds, so that a free slot does not wait for the network. By default 2, and
     * more of very short jobs. A number without `prefetchTime` is fixed.
     */
    prefetch?: number;
    /**
     * Hold as many as it starts in this time, from `prefetch` up to 256. Give 1 to 1000, or 0 for a
     * fixed prefetch; 4 by default.
     */
    prefetchTime?: number;
    /** For people; the host's name by default. */
    name?: string;
    /**
     * Pins the worker to one cell; FAIRLEAD_WORKER_CELL by default. Without `cell` and `group`, it
     * normally serves all cells.
     */
    cell?: string;
    /**
     * Lets it serve cells that have these labels, such as `{ residency: "eu" }`. By default
     * FAIRLEAD_WORKER_LABEL, a comma-separated list of key=value.
     */
    labels?: Record<string, string>;
    /** Its worker group, in a cell that deals groups to tenants. */
    group?: number;
    /** The classes it serves; both by default. */
    classes?: JobClass[];
    /** How long after its last sign of life its jobs go to other workers; 30,000 by default. */
    leaseDuration?: number;
    /** How long running jobs may go on after a request to stop; 30,000 by default. */
    drainTimeout?: number;
    /** How long handlers then have to return; 10,000 by default. */
    stopGrace?: number;
    /**
     * How long a handler has to return after its timeout; 10,000 by default. Its attempt then fails,
     * and its slot is out of service until it returns. A handler that ignores its cancellation for
     * this long is logged as stuck, but does not end the worker.
     */
    timeoutGrace?: number;
    /**
     * Stop handlers whose leases could not be extended, for work that must not overlap. By default
     * they go on while the server is out of reach.
     */
    stopAtLeaseEnd?: boolean;
    /**
     * Serves /-/health and /-/ready at an address such as ":8081". By default
     * FAIRLEAD_WORKER_HEALTH_LISTEN, or "off".
     */
    healthListen?: string | number;
    /**
     * Receives the start message (`info`), warnings, and permanent failures of jobs (`error`, or else
     * `warn`). By default all go to standard error.
     */
    logger?: {
        warn(message: string): void;
        info?(message: string): void;
        error?(message: string): void;
    };
}
/** Leases jobs and runs their handlers. */
export declare class Worker {
    #private;
    /** The worker looks for its server when it starts, in the same way as a `Client`. */
    constructor(options?: WorkerOptions);
    /**
     * Sets the handler of an operation. A name that ends in `*`, such as `mail.*`, stands for all
     * operations with that prefix. A job goes to the handler of its own operation, or else to that of
     * the longest prefix.
     */
    on<P = any, R = any, Returned extends R = R, Valid = P>(operation: Operation<P, R, Valid> | string, handler: Handler<Valid, Returned>): this;
    /** Adds middleware around every handler. The first one added is the outermost. */
    use(middleware: Middleware): this;
    /**
     * Adds a function that is called after each failed attempt. The worker waits for it for up to 5
     * seconds, and only logs its errors. It is not called for a job that expires or crashes a worker.
     */
    onFailure(hook: FailureHook): this;
    /**
     * Works until `stop` is called. Ctrl-C and SIGTERM call it, unless you pass a signal of your own.
     * Rejects with a FairleadError if the server refuses this worker for good, and with WorkerStuck
     * if half of the slots are stuck past their timeouts. If such a handler blocks the event loop,
     * the worker kills the process instead. It also does so if the loop is still blocked at the end
     * of a signal's drain.
     */
    run({ signal }?: {
        signal?: AbortSignal;
    }): Promise<void>;
    /** Takes no new job and lets running ones end. A second call stops those too. */
    stop(): void;
}
