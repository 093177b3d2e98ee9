// Job batches, which track a group of jobs and run follow-up jobs when those have finished.

import type * as api from "./api";
import type { CallOptions, Channel } from "./channel";
import { checkOptions } from "./errors";
import { type JobClass, type JobSpec, toMessage } from "./job";
import { parentOf } from "./parent";
import { checkedWebhook, type Webhook } from "./webhook";
import * as wire from "./wire";

export interface BatchOptions {
  /** The class that all of its jobs must have; "interactive" by default. */
  class?: JobClass;
  /** How many milliseconds it is kept once it has no unfinished job; a day by default. */
  retention?: number;
  /** A webhook for the end of the batch. */
  webhook?: Webhook;
  /** The API's name for `webhook`. */
  callback?: Webhook;
}

/** A follow-up job without a payload gets `{ batch: id }`. */
export interface FollowUps {
  /** Runs when all jobs have finished, with any outcome. */
  then?: JobSpec;
  /** Runs when all jobs have succeeded. */
  onSuccess?: JobSpec;
  /** Runs as soon as one job has finished without success. */
  onFailure?: JobSpec;
}

const COUNTS = [
  "total",
  "waiting",
  "running",
  "succeeded",
  "failed",
  "cancelled",
  "expired",
  "quarantined",
] as const;

/** A batch as it stood when the server answered. */
export interface BatchInfo {
  id: string;
  class: JobClass;
  state: "open" | "closed" | "succeeded" | "failed" | "cancelled";
  counts: Record<typeof COUNTS[number], number>;
  /** The ids of the follow-up jobs, or empty. */
  thenJobId: string;
  onSuccessJobId: string;
  onFailureJobId: string;
  /** The estimated milliseconds until its jobs have finished, if known. */
  timeLeft: number | undefined;
}

export function encodeBatch(batchId: string, options: BatchOptions): object {
  checkOptions("a batch", options, { class: true, retention: true, webhook: true, callback: true });
  return {
    batchId,
    class: wire.encodeEnum("CLASS_", options.class),
    retention: wire.encodePositive("retention", options.retention),
    callback: checkedWebhook(options),
  };
}

function decodeBatch(batch: api.Batch): BatchInfo {
  const counts = COUNTS.map((name) => [name, Number(batch.counts?.[name] ?? 0)]);
  return {
    id: batch.id,
    class: wire.decodeEnum("CLASS_", batch.class),
    state: wire.decodeEnum("BATCH_STATE_", batch.state),
    counts: Object.fromEntries(counts),
    thenJobId: batch.thenJobId ?? "",
    onSuccessJobId: batch.onSuccessJobId ?? "",
    onFailureJobId: batch.onFailureJobId ?? "",
    timeLeft: batch.timeLeft ? 1000 * parseFloat(batch.timeLeft) : undefined,
  };
}

/** The handle of a job batch. A job joins it with the option `batchId`. */
export class Batch {
  readonly #channel: Channel;
  readonly #tenant: string;

  /** @internal */
  constructor(channel: Channel, tenant: string, readonly id: string) {
    this.#channel = channel;
    this.#tenant = tenant;
  }

  /** Closes the batch and submits its follow-up jobs in one step. It is safe to repeat. */
  async close(followUps: FollowUps = {}, options?: CallOptions): Promise<BatchInfo> {
    checkOptions("closing a batch", followUps, { then: true, onSuccess: true, onFailure: true });
    const request: Record<string, unknown> = { batchId: this.id };
    for (const [kind, job] of Object.entries(followUps)) {
      if (job) request[kind] = { ...(await toMessage(job)), parentJobId: parentOf(job) };
    }
    const to = "BatchService/CloseBatch";
    return decodeBatch((await this.#channel.call(this.#tenant, to, request, options)).batch);
  }

  /** Closes the batch for good. The server then cancels its unfinished jobs: see `wait`. */
  async cancel(options?: CallOptions): Promise<BatchInfo> {
    const [to, request] = ["BatchService/CancelBatch", { batchId: this.id }] as const;
    return decodeBatch((await this.#channel.call(this.#tenant, to, request, options)).batch);
  }

  /** Deletes the batch and its jobs, once it and the jobs that depend on it have finished. */
  async delete(options?: CallOptions): Promise<void> {
    const [to, request] = ["BatchService/DeleteBatch", { batchId: this.id }] as const;
    await this.#channel.call(this.#tenant, to, request, options);
  }

  /** Fetches the batch with its counts and a forecast. */
  async info(options?: CallOptions): Promise<BatchInfo> {
    const [to, request] = ["BatchService/GetBatch", { batchId: this.id }] as const;
    return decodeBatch((await this.#channel.call(this.#tenant, to, request, options)).batch);
  }

  /** Waits until the batch is closed and its jobs have finished. `state` has the outcome. */
  async wait(options?: CallOptions): Promise<BatchInfo> {
    const { waiter } = this.#channel;
    const done = (signal?: AbortSignal) => waiter.waitBatch(this.#tenant, this.id, signal);
    return decodeBatch(await this.#channel.within(options, done));
  }
}
