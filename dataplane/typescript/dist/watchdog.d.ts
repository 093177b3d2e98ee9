import { type LeaseRef } from "./api";
import { type Held, type Ledger } from "./ledger";
import type { Settings, ToSlots } from "./messages";
import type { Tickets } from "./tickets";
export declare class Watchdog {
    #private;
    private readonly settings;
    private readonly ledger;
    private readonly tickets;
    private readonly send;
    /** Why the worker must be restarted, if it must. */
    failure?: string;
    /** Why the worker cannot start jobs now, although it may recover. */
    problem?: string;
    constructor(settings: Settings, ledger: Ledger, tickets: Tickets, send: (message: ToSlots) => void);
    /** How many handlers have not returned, although their attempts were failed. */
    get stuck(): number;
    /** How many running handlers have ignored their cancellation for the grace. */
    get defiant(): number;
    /** Stuck handlers are still extended after their failures, so that their sequences wait. */
    get stillRunning(): Held[];
    returned(outcome: LeaseRef): void;
    /** Call it at regular intervals. */
    check(now: number): void;
    /** Releases a job without the event loop's help. Returns false if it has started or ended. */
    takeBack({ ref, lease, ended }: Held): boolean;
    /** Ends the process if the worker has failed and the application's thread cannot learn of it. */
    finish(): Promise<void>;
    kill(why: string): void;
}
