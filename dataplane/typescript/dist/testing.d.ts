import { Client } from "./client";
import type { Worker } from "./worker";
export { run } from "./rehearse";
export type { RunOptions, RunResult } from "./rehearse";
export type { Child, EndedChild, EndedWaits, Wait } from "./supplied-waits";
/** A running `fairlead dev --ephemeral`. */
export interface Server {
    readonly addr: string;
    /** Secrets by name: application, worker, admin, and each sample tenant. */
    readonly keys: Readonly<Record<string, string>>;
    /** The variables with which your application's own `new Client()` finds this server. */
    readonly env: Readonly<Record<string, string>>;
    /** Returns a client, for "acme" by default. A tenant is created by its first job. */
    client(tenant?: string): Client;
    /** Runs the worker's handlers against this server during `body`, whatever address it has. */
    working<T>(worker: Worker, body: () => Promise<T>): Promise<T>;
    /** Stops the server and removes its data. */
    close(): Promise<void>;
}
export interface ServerOptions {
    /** More arguments for `fairlead dev`, such as `["--policy", "policy.yaml"]`. */
    args?: string[];
    /** The program. By default FAIRLEAD_BINARY, or `fairlead` in the PATH. */
    binary?: string;
}
/** Starts a server on a free port. */
export declare function server({ args, binary }?: ServerOptions): Promise<Server>;
