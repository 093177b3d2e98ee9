import type { WorkerAnswer } from "./api";
import type { Ledger } from "./ledger";
import { type Transport, type TryOptions } from "./transport";
export interface LeaseRequest {
    slots: number;
    prefetch: number;
    sequence: number;
    wait?: string;
    leaving?: boolean;
}
/** What a floating worker needs of its session. */
export interface Host {
    /** The fields of an AssignRequest that never change. */
    request: {
        session: string;
        slots: number;
        labels: string[];
        [field: string]: unknown;
    };
    ledger: Ledger;
    /** Replaces the open Lease, after the assignment has changed. */
    announce(): void;
    warn(message: string): void;
}
/** Follows the server's assignments, and addresses each Lease to the current one. */
export declare class Floating {
    #private;
    private readonly transport;
    private readonly host;
    constructor(transport: Transport, host: Host);
    lease(request: LeaseRequest, options: TryOptions): Promise<WorkerAnswer>;
    /** Tells the control plane of a shutdown. Otherwise the worker counts as lost. */
    leave(): Promise<void>;
}
