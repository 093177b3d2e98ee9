import type { OpenTelemetry } from "./endpoint";
import { type JobSpec } from "./job";
export interface OutboxOptions {
    /** NAME or SCHEMA.NAME. By default FAIRLEAD_OUTBOX_TABLE, or fairlead_outbox. */
    table?: string;
    /** See `ConnectionOptions`. */
    openTelemetry?: OpenTelemetry | false;
}
/** A PostgreSQL statement with the parameters $1 to $5. */
export interface OutboxStatement {
    /** The row's id, which becomes the job's idempotency key. */
    id: string;
    text: string;
    values: (string | null)[];
}
/** A connection inside a transaction, such as a client of node-postgres. */
export interface Transaction {
    query(text: string, values: any[]): PromiseLike<unknown>;
}
/** Adds a job that exists only if the transaction commits. Resolves with the row's id. */
export declare function insertOutbox(transaction: Transaction, tenant: string, job: JobSpec, options?: OutboxOptions): Promise<string>;
/** Returns the statement of `insertOutbox`, for other drivers and ORMs. */
export declare function outboxStatement(tenant: string, job: JobSpec, options?: OutboxOptions): Promise<OutboxStatement>;
