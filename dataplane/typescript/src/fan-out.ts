// Submits the children of a wait, once however often their parent runs.

import { createHash } from "node:crypto";
import type * as api from "./api";
import type { Channel } from "./channel";
import { badField, failedCall, FairleadError } from "./errors";
import { checkedSpec, type JobSpec, withFields } from "./job";
import { EARLIER_JOB_REJECTED, type Result } from "./submit";
import { type Children, Waiting } from "./task";
import { nextTurn } from "./timers";
import { encodeDuration } from "./wire";

/** A fan-out holds at most this many unsent children, and about this many bytes of them. */
const [HELD_MAX, HELD_BYTES] = [2000, 4 << 20];
/** The shortest. The server keeps the batch while its parent may run. */
const BATCH_RETENTION = "60s";
/** A parent snoozes if a limit rejects a child for at most this long. */
const [CAPACITY_DELAY_MIN, CAPACITY_DELAY_MAX] = [1000, 60_000];
/** How many children are made before the event loop gets a turn. */
const CHILDREN_PER_TURN = 500;

/** Where children go and come from: a server, or else a test. */
export interface Family {
  connect?: () => Channel;
  /** Gets the children that a test's handler would have submitted. */
  collected?: JobSpec[];
  /** The jobs of the waits that a test has finished. */
  supplied?: Map<string, api.Job[]>;
}

interface Held {
  job: JobSpec;
  /** Its idempotency key is not its own. */
  derived: boolean;
}

export class FanOut {
  /** How many equal children there were. */
  readonly #seen = new Map<string, number>();
  #held: Held[] = [];
  #heldBytes = 0;

  constructor(
    private readonly parent: api.Lease,
    private readonly name: string,
    private readonly batchId: string,
    private readonly family: Family,
    private readonly signal: AbortSignal,
  ) {}

  /** Rejects with Waiting if the parent must snooze. */
  async run(children: Children): Promise<void> {
    const { parent, batchId, signal } = this;
    const channel = this.family.connect?.();
    const batch = { batchId, class: parent.class, retention: BATCH_RETENTION };
    await channel
      ?.call(parent.tenant, "BatchService/CreateBatch", batch, { signal })
      .catch((error) => this.#reject(failedCall(error)));

    const jobs = await children();
    if (!(Symbol.iterator in Object(jobs) || Symbol.asyncIterator in Object(jobs))) {
      throw badField("children", "returned no jobs: return an array or a generator");
    }
    for await (const job of jobs) {
      signal.throwIfAborted();
      const count = this.#hold(job);
      if (count >= HELD_MAX || this.#heldBytes >= HELD_BYTES) await this.#flush(channel);
      else if (count % CHILDREN_PER_TURN === 0) await nextTurn();
    }
    await this.#flush(channel);
  }

  /** Adds a child, and returns how many are held. */
  #hold(own: JobSpec): number {
    const message: api.JobSpec = JSON.parse(`{${checkedSpec(own).fields}}`);
    if (message.batchId) {
      const remedy = "leave it out, because the children of a wait have their own batch";
      throw badField("job.batchId", `is "${message.batchId}": ${remedy}`);
    }

    const key = own.key || this.#deriveKey(message);
    const jobClass = message.class ?? this.parent.class;
    const job = withFields(own, { idempotencyKey: key, batchId: this.batchId, class: jobClass });
    this.#heldBytes += job.fields.length;
    return this.#held.push({ job: { ...job, key, parent: this.parent.jobId }, derived: !own.key });
  }

  /**
   * Returns an idempotency key that does not depend on the order of the children. A job's runs may
   * span a deployment, so the derivation must not change.
   */
  #deriveKey({ operation, payload }: api.JobSpec): string {
    const text = `${this.batchId}\n${operation}\n${payload?.json ?? payload?.data ?? ""}`;
    const digest = createHash("sha256").update(text).digest("hex").slice(0, 32);
    const count = (this.#seen.get(digest) ?? 0) + 1;
    this.#seen.set(digest, count);
    return `wait:${digest}:${count}`;
  }

  async #flush(channel?: Channel): Promise<void> {
    while (channel && this.#held.length > 0) this.#settle(await this.#send(channel));

    for (const { job } of this.#held.splice(0)) {
      const invalid = await job.invalid;
      if (invalid) this.#reject(invalid);
      this.family.collected?.push(job);
    }
    this.#heldBytes = 0;
  }

  async #send(channel: Channel): Promise<Result[]> {
    const [{ tenant }, jobs] = [this.parent, this.#held.map(({ job }) => job)];
    const span = channel.tracing?.send(tenant, undefined, undefined);
    const caller = { traceparent: span?.traceparent, stopsAtLimit: true };
    try {
      const results = await channel.within({ signal: this.signal }, (signal) =>
        channel.submitter.submit(tenant, jobs, { ...caller, signal }),
      );
      span?.end(
        results.flatMap((r) => (r instanceof FairleadError ? [] : r.jobId)),
        results.find((r) => r instanceof FairleadError),
      );
      return results;
    } catch (error) {
      span?.end([], error);
      throw error;
    }
  }

  /** Ends the run, or keeps the children behind one of their sequence that already exists. */
  #settle(results: Result[]): void {
    let limited: FairleadError | undefined;
    const again: Held[] = [];
    for (const [i, result] of results.entries()) {
      if (!(result instanceof FairleadError)) continue;
      // An earlier run submitted it with other options, such as a label.
      if (this.#held[i].derived && result.reason === "KEY_TAKEN") continue;

      if (capacityDelay(result)) limited ??= result;
      else if (result.reason === EARLIER_JOB_REJECTED && i > 0) again.push(this.#held[i]);
      else this.#reject(result);
    }

    if (limited) this.#reject(limited);
    this.#held = again;
  }

  #reject(error: FairleadError): never {
    // The parent's slot may be the only one in which the backlog can drain.
    const delay = capacityDelay(error);
    if (delay) throw new Waiting({ release: { delay: encodeDuration("delay", delay) } });
    throw explained(`submit the children of "${this.name}"`, error);
  }
}

/** Returns how long to snooze, or 0 if the error is no limit that passes soon. */
function capacityDelay({ limit, retryAfter }: FairleadError): number {
  const passes = limit && retryAfter > 0 && retryAfter <= CAPACITY_DELAY_MAX;
  return passes ? Math.max(retryAfter, CAPACITY_DELAY_MIN) : 0;
}

/** Returns a copy with its context. A worker's API key often has only the scope work. */
export function explained(doing: string, error: FairleadError): FairleadError {
  const scopes = "the scope submit to submit children, and read to read their results";
  const advice = error.code === "permission_denied" ? `; the worker's API key needs ${scopes}` : "";
  const message = `cannot ${doing}: ${error.message}${advice}`;
  return new FairleadError(error.code, message, { ...error, cause: error.cause });
}
