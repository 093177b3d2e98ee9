// Passes an attempt's checkpoints to the session, and requests to yield the other way.

import { type Lease, leaseKey, type Payload } from "./api";
import { badField, failedCall } from "./errors";
import { TICK, type ToSession, type ToSlots } from "./messages";
import { Fatal } from "./task";
import { clearTimeout, performance, setTimeout } from "./timers";
import { encodePayload } from "./wire";

const BYTES_MAX = 16 << 10;
/** How long `store` waits for the server, so that an outage slows a job but does not stop it. */
const WAIT_MAX = 10_000;
/**
 * A job that makes progress yields when this share of its timeout is left, or time for fewer than
 * this many of its longest steps.
 */
const [MARGIN_SHARE, MARGIN_STEPS] = [0.2, 2];

export class Checkpoints {
  /** The last checkpoint sent was not stored. */
  rejected = false;
  readonly #key: string;
  #latest?: Payload;
  #version = 0;
  #stored = 0;
  #passedAt = -Infinity;
  #passing?: NodeJS.Timeout;
  #waiters: { version: number; resolve(): void }[] = [];
  #polledAt = 0;
  #stepMax = 0;
  #asked = false;
  #stepped = false;
  #reported: Record<string, number> = {};

  constructor(
    private readonly lease: Lease,
    private readonly send: (message: ToSession) => void,
    private readonly warn: (message: string) => void,
  ) {
    this.#key = leaseKey(lease);
    this.#latest = lease.checkpoint;
  }

  /** Whether the attempt has recorded a new checkpoint. */
  get advanced(): boolean {
    return this.#version > 0;
  }

  /** Makes state the checkpoint to send with the next extension, and returns its stored form. */
  record(state: unknown): Payload {
    const payload = encode(state);
    if (payload.json === this.#latest?.json && payload.data === this.#latest?.data) return payload;
    this.#latest = payload;
    this.#version++;
    // A message for every step of a fast loop would cost more than the steps.
    if (performance.now() - this.#passedAt >= TICK) this.#pass();
    else this.#passing ??= setTimeout(() => this.#pass(), TICK);
    return payload;
  }

  /** Like record, for the cursor that a step of the iteration helper has returned. */
  recordStep(cursor: unknown): Payload {
    const payload = this.record(cursor);
    if (!this.#stepped) {
      this.#stepped = true;
      this.send({ type: "stepped", key: this.#key });
    }
    return payload;
  }

  /** Like record, but sends it now and waits for the response. */
  async store(state: unknown): Promise<void> {
    this.record(state);
    await this.flush();
  }

  /** Sends the latest checkpoint, unless the server has it, and waits for the response. */
  async flush(): Promise<void> {
    if (this.#stored === this.#version) return;
    let timer: NodeJS.Timeout | undefined;
    await new Promise<void>((resolve) => {
      this.#waiters.push({ version: this.#version, resolve });
      this.#pass();
      timer = setTimeout(() => resolve(this.#reject(`no response in ${WAIT_MAX} ms`)), WAIT_MAX);
    });
    clearTimeout(timer);
  }

  /**
   * Whether the usage has grown enough, since this was last true, to have spent a budget. It is
   * false while checkpoints are not stored, because the job could not yield.
   */
  takeUsageDue(used: Record<string, number> = {}): boolean {
    const due = Object.entries(this.lease.reportUsageEvery ?? {}).some(
      ([resource, amount]) => (used[resource] ?? 0) - (this.#reported[resource] ?? 0) >= amount,
    );
    if (!due || this.rejected) return false;
    this.#reported = { ...used };
    return true;
  }

  /** Returns whether the server asks the job to yield, and tells it that the job listens. */
  poll(): boolean {
    if (!this.#polledAt) this.send({ type: "canYield", key: this.#key });
    const now = performance.now(); // the time between two calls is one step
    this.#stepMax = Math.max(this.#stepMax, now - (this.#polledAt || now));
    this.#polledAt = now;
    return this.#asked;
  }

  /** Without progress this is false, so that the timeout still ends the job. */
  nearTimeout(started: number, timeout: number): boolean {
    const left = started + timeout - this.#polledAt;
    const margin = Math.max(MARGIN_SHARE * timeout, MARGIN_STEPS * this.#stepMax);
    return this.advanced && left > 0 && left < margin;
  }

  handle(message: Extract<ToSlots, { type: "yield" | "stored" }>): void {
    if (message.type === "yield") return void (this.#asked = message.asked);
    const { version, error, again } = message;
    if (error) this.#reject(error);
    else [this.#stored, this.rejected] = [version, false];
    if (!again) this.#release(version);
  }

  /** Returns the checkpoint for the attempt's outcome, if it needs one. */
  finish(succeeded: boolean): Payload | undefined {
    clearTimeout(this.#passing);
    this.#release(Infinity);
    return succeeded || this.#stored === this.#version ? undefined : this.#latest;
  }

  #pass(): void {
    clearTimeout(this.#passing);
    [this.#passing, this.#passedAt] = [undefined, performance.now()];
    const [state, version, awaited] = [this.#latest!, this.#version, this.#waiters.length > 0];
    this.send({ type: "checkpoint", key: this.#key, state, version, awaited });
  }

  #release(upTo: number): void {
    for (const { version, resolve } of this.#waiters) if (version <= upTo) resolve();
    this.#waiters = this.#waiters.filter(({ version }) => version > upTo);
  }

  /** Logs the first of a series of checkpoints that were not stored. */
  #reject(why: string): void {
    const message = `a checkpoint of ${this.lease.jobId} was not stored; the job continues: ${why}`;
    if (!this.rejected) this.warn(message);
    this.rejected = true;
  }
}

/** Its error fails the job unless the handler catches it. */
function encode(state: unknown): Payload {
  try {
    const payload = encodePayload("checkpoint", state);
    if (!payload) throw badField("checkpoint", "is undefined: give a JSON value or a Uint8Array");
    const size = Buffer.byteLength(payload.json ?? payload.data!, payload.json ? "utf8" : "base64");
    if (size > BYTES_MAX) {
      const remedy = "store the data elsewhere and checkpoint a reference";
      throw badField("checkpoint", `has ${size} bytes, but the limit is ${BYTES_MAX}: ${remedy}`);
    }
    return payload;
  } catch (error) {
    const cause = new Fatal("a retry would produce the same checkpoint");
    throw Object.assign(failedCall(error), { cause });
  }
}
