import type { Lease, Outcome, Payload } from "./api";
import type { Endpoint } from "./endpoint";
import type { ErrorCode } from "./errors";
import type { Address } from "./health";
import type { Progress } from "./job";
import type { StopReason } from "./task";
import type { Ticket } from "./tickets";
/** The precision of execution time-outs and of lease ends, in milliseconds. */
export declare const TICK = 100;
/**
 * How many milliseconds handlers may run in a row. Then the event loop gets a turn, so that
 * outcomes, cancellations and signals pass between handlers and steps that never await.
 */
export declare const TURN_MAX = 5;
export interface Settings {
    endpoint: Endpoint;
    cell?: string;
    /** Each as key=value. */
    labels: string[];
    /** The fields of a LeaseRequest that describe the worker. */
    offer: {
        slots: number;
        prefetch: number;
        [field: string]: unknown;
    };
    prefetchTime: number;
    leaseDuration: number;
    drainTimeout: number;
    stopGrace: number;
    timeoutGrace: number;
    stopAtLeaseEnd: boolean;
    /** Whether SIGINT and SIGTERM stop the worker. */
    handlesSignals: boolean;
    health?: Address;
    tickets: SharedArrayBuffer;
}
export declare type Granted = Lease & {
    ticket: Ticket;
};
export declare type ToSlots = {
    type: "add";
    leases: Granted[];
}
/** The server has confirmed these starts. */
 | {
    type: "confirmed";
    keys: string[];
} | {
    type: "yield";
    key: string;
    asked: boolean;
}
/** The server has stored a checkpoint, or says why not. With `again`, it will be sent again. */
 | {
    type: "stored";
    key: string;
    version: number;
    error?: string;
    again?: boolean;
}
/** Hand back those that have not started. With a reason, stop the others too. */
 | {
    type: "recall";
    keys: string[];
    reason?: StopReason;
}
/** The session has failed the attempt of a stuck handler. */
 | {
    type: "stuck";
    key: string;
    error: string;
}
/** The server has answered a failure. It may have rejected the outcome, or failed the job. */
 | {
    type: "answered";
    key: string;
    jobFailed: boolean;
    rejected: boolean;
}
/** The cells of these outcomes are slow to answer, so their slots must not wait for that. */
 | {
    type: "stalled";
    keys: string[];
} | {
    type: "log";
    level: "info" | "warn" | "error";
    message: string;
} | {
    type: "end";
    refusal?: {
        code: ErrorCode;
        message: string;
    };
    stuck?: string;
};
export declare type ToSession = {
    type: "ended";
    outcomes: Outcome[];
}
/** These jobs run at most once. They have slots, and wait for "confirmed" or "recall". */
 | {
    type: "start";
    keys: string[];
} | {
    type: "progress";
    key: string;
    progress: Progress;
} | {
    type: "used";
    key: string;
    resources: Record<string, number>;
} | {
    type: "checkpoint";
    key: string;
    state: Payload;
    version: number;
    awaited: boolean;
}
/** Adds a line to the attempt's log. Without a line, its outcome goes without the log. */
 | {
    type: "logged";
    key: string;
    line?: string;
} | {
    type: "canYield";
    key: string;
} | {
    type: "stepped";
    key: string;
} | {
    type: "stop";
};
