import type { Lease, Outcome } from "./api";
import type { Endpoint } from "./endpoint";
import type { ErrorCode } from "./errors";
import type { Progress } from "./job";
import type { StopReason } from "./task";
/** The precision of execution time-outs and of lease ends, in milliseconds. */
export declare const TICK = 100;
export interface Settings {
    endpoint: Endpoint;
    cell?: string;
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
    stopAtLeaseEnd: boolean;
}
export declare type ToSlots = {
    type: "add";
    leases: Lease[];
}
/** Hand back those that have not started. With a reason, stop the others too. */
 | {
    type: "recall";
    keys: string[];
    reason?: StopReason;
} | {
    type: "warn";
    message: string;
} | {
    type: "end";
    refusal?: {
        code: ErrorCode;
        message: string;
    };
};
export declare type ToSession = {
    type: "ended";
    outcomes: Outcome[];
} | {
    type: "progress";
    key: string;
    progress: Progress;
} | {
    type: "stop";
};
