// The half of a worker that runs handlers: see messages.ts.

import { type Lease, leaseKey, type Outcome } from "./api";
import { Attempt } from "./attempt";
import type { ToSession } from "./messages";
import type { Handler, StopReason } from "./task";

/**
 * How many milliseconds handlers may be started in a row. Then the event loop gets a turn, so that
 * outcomes, cancellations and signals pass between handlers that never await.
 */
const TURN_MAX = 5;

export class Slots {
  readonly #waiting = new Map<string, Lease>();
  readonly #running = new Map<string, Attempt>();
  #ended: Outcome[] = [];
  #turnBegan?: number;
  #draining = false;

  constructor(
    private readonly size: number,
    private readonly handlers: ReadonlyMap<string, Handler<unknown, unknown>>,
    private readonly send: (message: ToSession) => void,
    private readonly warn: (message: string) => void,
  ) {}

  add(leases: Lease[]): void {
    for (const lease of leases) this.#waiting.set(leaseKey(lease), lease);
    if (this.#draining) this.drain();
    this.#fill();
  }

  recall(keys: Iterable<string>, reason?: StopReason): void {
    for (const key of keys) {
      const lease = this.#waiting.get(key);
      this.#waiting.delete(key);
      if (lease) this.#end({ jobId: lease.jobId, token: lease.token, release: {} });
      if (reason) this.#running.get(key)?.stop(reason);
    }
  }

  /** Starts no more handlers. With a reason, stops those that run. */
  drain(reason?: StopReason): void {
    this.#draining = true;
    this.recall([...this.#waiting.keys(), ...this.#running.keys()], reason);
  }

  stopLate(now: number): void {
    for (const attempt of this.#running.values()) {
      if (now - attempt.started > attempt.timeout) attempt.stop("timed_out");
    }
  }

  #fill(): void {
    for (const [key, lease] of this.#waiting) {
      if (this.#running.size >= this.size || this.#turnLength() > TURN_MAX) return;
      this.#waiting.delete(key);
      void this.#run(key, lease);
    }
  }

  #turnLength(): number {
    if (this.#turnBegan === undefined) {
      this.#turnBegan = performance.now();
      setImmediate(() => {
        this.#turnBegan = undefined;
        if (this.#waiting.size > 0) setImmediate(() => this.#fill()); // after a look at I/O
      });
    }
    return performance.now() - this.#turnBegan;
  }

  async #run(key: string, lease: Lease): Promise<void> {
    const task = new Attempt(lease, (progress) => this.send({ type: "progress", key, progress }));
    this.#running.set(key, task);
    const outcome = await task.run(this.handlers.get(lease.operation)!);
    this.#running.delete(key);
    this.#end(outcome);
    if (outcome.failure) {
      const job = `${task.id} (${task.operation}, tenant ${task.tenant})`;
      this.warn(`attempt ${task.attempt} of ${job} failed: ${outcome.failure.error}`);
    }
    this.#fill();
  }

  #end(outcome: Outcome): void {
    if (this.#ended.push(outcome) > 1) return;
    process.nextTick(() => this.send({ type: "ended", outcomes: this.#ended.splice(0) }));
  }
}
