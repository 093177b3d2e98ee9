// Writes a job to the outbox table, from which `fairlead outbox` submits it after the commit.

import { randomUUID } from "node:crypto";
import type { OpenTelemetry } from "./endpoint";
import { badField, checkOptions } from "./errors";
import { type JobSpec, toMessage } from "./job";
import * as settings from "./settings";
import { findTracing } from "./tracing";
import { checkedId } from "./wire";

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
export async function insertOutbox(
  transaction: Transaction,
  tenant: string,
  job: JobSpec,
  options?: OutboxOptions,
): Promise<string> {
  if (typeof transaction?.query !== "function") {
    throw badField("transaction", "has no query method: run outboxStatement() with your driver");
  }
  if ("idleCount" in transaction) {
    const remedy = "give the client from pool.connect() that ran BEGIN";
    throw badField("transaction", `is a pool, which would commit the row by itself: ${remedy}`);
  }
  const { id, text, values } = await outboxStatement(tenant, job, options);
  await transaction.query(text, values);
  return id;
}

/** Returns the statement of `insertOutbox`, for other drivers and ORMs. */
export async function outboxStatement(
  tenant: string,
  job: JobSpec,
  options: OutboxOptions = {},
): Promise<OutboxStatement> {
  checkOptions("the outbox", options, { table: true, openTelemetry: true });
  const table = options.table ?? settings.text("FAIRLEAD_OUTBOX_TABLE") ?? "fairlead_outbox";
  if (!/^\w+(\.\w+)?$/.test(table)) {
    throw badField("table", `is "${table}": give NAME or SCHEMA.NAME in letters, digits and _`);
  }
  const { operation, idempotencyKey, payload, ...rest } = await toMessage(job);
  if (idempotencyKey) {
    throw badField("key", "cannot be used in the outbox, where the row's id is the key: remove it");
  }
  const more = JSON.stringify({
    traceparent: findTracing(options.openTelemetry)?.current(),
    payload: payload?.data === undefined ? undefined : payload,
    ...rest,
  });
  const id = randomUUID();
  // Some drivers would encode a string again if its parameter had a JSON type.
  const text =
    `INSERT INTO "${table.replace(".", '"."')}" (id, tenant, operation, payload, options) ` +
    "VALUES ($1::text::uuid, $2, $3, $4::text::json, $5::text::jsonb)";
  const values = [id, checkedId("tenant", tenant), operation, payload?.json ?? null, more];
  return { id, text, values };
}
