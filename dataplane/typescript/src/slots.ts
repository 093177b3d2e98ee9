// The half of a worker that runs handlers: see messages.ts.

import { AsyncResource } from "node:async_hooks";
import { leaseKey, type Outcome } from "./api";
import { Attempt } from "./attempt";
import { type Granted, type ToSession, TURN_MAX } from "./messages";
import type { Runner } from "./runner";
import type { StopReason } from "./task";
import type { Tickets } from "./tickets";
import { nextTick, performance, queueMicrotask, setImmediate } from "./timers";

/** How many waiting jobs a free slot considers. It would otherwise visit a whole prefetch. */
const LOOK_AHEAD_MAX = 64;

export class Slots {
  #waiting = new Map<string, Granted>();
  /** Jobs that have a slot, and wait for the server to confirm their start. */
  readonly #confirming = new Map<string, Granted>();
  readonly #running = new Map<string, Attempt>();
  /** The asynchronous context in which the worker was started. No handler runs in it. */
  readonly #origin = new AsyncResource("FairleadWorker");
  #ended: Outcome[] = [];
  #toStart: string[] = [];
  #turnBegan?: number;
  /** The tenant and operation of the handlers started since outcomes were last sent. */
  #kind?: string;
  #settling = false;
  #draining = false;

  constructor(
    private readonly size: number,
    private readonly runner: Runner,
    private readonly tickets: Tickets,
    private readonly send: (message: ToSession) => void,
  ) {}

  add(leases: Granted[]): void {
    for (const lease of leases) this.#waiting.set(leaseKey(lease), lease);
    if (this.#draining) this.drain();
    this.#fill();
  }

  /** Starts the jobs that the server has confirmed, unless they were handed back meanwhile. */
  confirm(keys: string[]): void {
    const confirmed: [string, Granted][] = [];
    for (const key of keys) {
      const lease = this.#confirming.get(key);
      this.#confirming.delete(key);
      if (lease) confirmed.push([key, { ...lease, confirmStart: false }]);
    }
    this.#waiting = new Map([...confirmed, ...this.#waiting]);
    this.#fill();
  }

  recall(keys: Iterable<string>, reason?: StopReason): void {
    const confirming = this.#confirming.size;
    for (const key of keys) {
      const lease = this.#waiting.get(key) ?? this.#confirming.get(key);
      this.#waiting.delete(key);
      this.#confirming.delete(key);
      if (lease) this.#end({ jobId: lease.jobId, token: lease.token, release: {} });
      if (reason) this.#running.get(key)?.stop(reason);
    }
    if (this.#confirming.size < confirming) this.#fill();
  }

  /** Starts no more handlers. With a reason, stops those that run. */
  drain(reason?: StopReason): void {
    this.#draining = true;
    for (const attempt of this.#running.values()) attempt.draining = true;
    const unstarted = [...this.#waiting.keys(), ...this.#confirming.keys()];
    this.recall([...unstarted, ...this.#running.keys()], reason);
  }

  attempt(key: string): Attempt | undefined {
    return this.#running.get(key);
  }

  /** Reports the failure of an attempt whose handler is stuck. */
  abandon(key: string, error: string): void {
    const task = this.#running.get(key);
    if (task) void this.#inFreshContext(() => this.runner.abandon(task, error));
  }

  /** Takes the server's answer to a failure, whose hooks may have kept a slot. */
  conclude(key: string, jobFailed: boolean, rejected: boolean): void {
    void this.runner.conclude(key, jobFailed, rejected).then(() => this.#fill());
  }

  /** Reuses the slots of failures whose cells are slow to answer. */
  freeUnanswered(keys: string[]): void {
    for (const key of keys) this.runner.freeSlot(key);
    this.#fill();
  }

  stopLate(now: number): void {
    for (const attempt of this.#running.values()) {
      if (now - attempt.started > attempt.timeout) attempt.stop("timed_out");
    }
  }

  /** Passes the jobs of tenants that are at their limits. Each tenant's jobs keep their order. */
  #fill(): void {
    const passed: string[] = [];
    for (const [key, lease] of this.#waiting) {
      const occupied = this.#running.size + this.#confirming.size + this.runner.slotsKept;
      if (occupied >= this.size || this.#turnLength() > TURN_MAX) return;
      if (passed.includes(lease.tenant) || this.#mustWait(lease)) {
        if (passed.push(lease.tenant) === LOOK_AHEAD_MAX) return;
        continue;
      }

      if (lease.confirmStart) {
        this.#waiting.delete(key);
        if (this.tickets.waits(lease.ticket)) this.#askToStart(key, lease);
        continue;
      }

      const kind = lease.tenant + "\n" + lease.operation;
      if ((this.#kind ??= kind) !== kind) return this.#settle();
      this.#waiting.delete(key);
      if (this.tickets.start(lease.ticket)) void this.#inFreshContext(() => this.#run(key, lease));
    }
  }

  #askToStart(key: string, lease: Granted): void {
    this.#confirming.set(key, lease);
    if (this.#toStart.push(key) > 1) return;
    nextTick(() => this.send({ type: "start", keys: this.#toStart.splice(0) }));
  }

  /** Whether the free slots are held for other tenants than the lease's. */
  #mustWait({ tenant, ticket, tenantSlotsMax = Infinity }: Granted): boolean {
    const occupied = this.#running.size + this.#confirming.size;
    if (occupied < tenantSlotsMax || !this.tickets.waits(ticket)) return false;
    const all = [...this.#running.values(), ...this.#confirming.values()];
    return all.filter((job) => job.tenant === tenant).length >= tenantSlotsMax;
  }

  /** Otherwise a job would inherit the AsyncLocalStorage values of the job that freed its slot. */
  #inFreshContext<T>(work: () => T): T {
    const fresh = this.#origin.runInAsyncScope(() => new AsyncResource("FairleadJob"));
    return fresh.runInAsyncScope(work);
  }

  /**
   * Sends the outcomes of the handlers that have returned, before another kind starts. If that one
   * blocked the event loop, it would keep their jobs from finishing.
   */
  #settle(): void {
    if (this.#settling) return;
    this.#settling = true;
    const resume = () => {
      this.#flush();
      this.#settling = false;
      this.#kind = undefined;
      this.#fill();
    };
    queueMicrotask(() => nextTick(resume)); // runs once no microtask is left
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

  async #run(key: string, lease: Granted): Promise<void> {
    const task = new Attempt(lease, this.send, this.runner.log.warn);
    this.#running.set(key, task);
    const outcome = await this.runner.run(task);
    this.#running.delete(key);
    this.#end(outcome);
    this.#fill();
  }

  #end(outcome: Outcome): void {
    if (this.#ended.push(outcome) === 1) nextTick(() => this.#flush());
  }

  #flush(): void {
    if (this.#ended.length > 0) this.send({ type: "ended", outcomes: this.#ended.splice(0) });
  }
}
