// Takes a blocked event loop and stuck handlers out of service. It runs on the session's thread.

import { writeSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { leaseKey, type LeaseRef } from "./api";
import { type Held, type Ledger, QUEUED_MAX } from "./ledger";
import type { Granted, Settings, ToSlots } from "./messages";
import type { Tickets } from "./tickets";

/**
 * The event loop is blocked if it misses this many checks in a row. Counting checks instead of time
 * ignores a pause of the whole process.
 */
const CHECKS_MISSED_MAX = 50;
/** It lags if it misses more than this many. */
const CHECKS_MISSED_USUAL = 2;
/** How long to wait for the stack of a blocked thread. One in a system call never gives it. */
const STACK_TIMEOUT = 1000;
/** How long jobs may wait for the slot of a cancelled handler before they go back. */
const CANCEL_GRACE = 1000;

export class Watchdog {
  /** Why the worker must be restarted, if it must. */
  failure?: string;
  /** Why the worker cannot start jobs now, although it may recover. */
  problem?: string;
  readonly #slots: number;
  readonly #stuck = new Map<string, Held>();
  /** Stuck handlers that have returned, until the server is told. */
  readonly #returned = new Set<Held>();
  /**
   * Running handlers that are stuck after their cancellation. They get no outcome until they
   * return, because the cell would then free their concurrency keys.
   */
  readonly #defiant = new Set<Held>();
  #excusedAt = 0;
  #beats = 0;
  #missed = 0;
  #logging: Promise<void> = Promise.resolve();

  constructor(
    private readonly settings: Settings,
    private readonly ledger: Ledger,
    private readonly tickets: Tickets,
    private readonly send: (message: ToSlots) => void,
  ) {
    this.#slots = settings.offer.slots;
  }

  /** How many handlers have not returned, although their attempts were failed. */
  get stuck(): number {
    return this.#stuck.size;
  }

  /** How many running handlers have ignored their cancellation for the grace. */
  get defiant(): number {
    for (const held of this.#defiant) if (held.ended) this.#defiant.delete(held);
    return this.#defiant.size;
  }

  /** Stuck handlers are still extended after their failures, so that their sequences wait. */
  get stillRunning(): Held[] {
    const reported = [...this.#stuck].filter(([key]) => !this.ledger.held.has(key));
    return reported.map(([, held]) => held);
  }

  returned(outcome: LeaseRef): void {
    const held = this.#stuck.size > 0 && this.#stuck.get(leaseKey(outcome));
    if (!held) return;
    this.#stuck.delete(leaseKey(outcome));
    this.#returned.add(held);
  }

  /** Call it at regular intervals. */
  check(now: number): void {
    const { ledger, tickets } = this;
    const { beats } = tickets;
    [this.#missed, this.#beats] = [beats === this.#beats ? this.#missed + 1 : 0, beats];
    ledger.blocked = this.#missed >= CHECKS_MISSED_MAX;
    if (this.#missed === CHECKS_MISSED_MAX) {
      print("the event loop is blocked; leasing no jobs until it runs again");
    }
    for (const held of ledger.held.values()) {
      const { lease } = held;
      if (!lease || held.ended) continue;
      if (tickets.hasStarted(lease.ticket)) {
        this.#time(held, lease, now);
      } else if (this.#isFull()) {
        this.takeBack(held);
      }
    }
    this.#releaseOverdue(now);
    this.#releaseReturned();
    this.#assess(now);
    this.#failIfUnusable();
  }

  /** Only timeouts count, or a tenant could end the process by cancelling its jobs. */
  #failIfUnusable(): void {
    const { stuck } = this;
    if (stuck > 0 && (this.ledger.blocked || 2 * stuck >= this.#slots)) {
      this.failure ??= `${stuck} of ${this.#slots} slots are stuck: restart the worker`;
    }
  }

  /** Releases a job without the event loop's help. Returns false if it has started or ended. */
  takeBack({ ref, lease, ended }: Held): boolean {
    if (!lease || ended || !this.tickets.takeBack(lease.ticket)) return false;
    this.ledger.end({ ...ref, release: {} });
    return true;
  }

  /** Ends the process if the worker has failed and the application's thread cannot learn of it. */
  async finish(): Promise<void> {
    await this.#logging;
    if (this.failure && this.ledger.blocked) this.kill(this.failure);
  }

  kill(why: string): void {
    print(`${why}; killing the process, because its event loop is blocked`);
    process.kill(process.pid, "SIGKILL");
  }

  #releaseReturned(): void {
    for (const held of this.#returned) {
      const { ref, route } = held;
      if (this.ledger.held.has(leaseKey(ref))) continue; // its failure must arrive first
      this.#returned.delete(held);
      this.ledger.grant(ref, route, Infinity);
      this.ledger.end({ ...ref, release: {} });
    }
  }

  #assess(now: number): void {
    const { ledger } = this;
    const running = [...ledger.held.values()].filter((held) => held.started && !held.ended);
    const lingers = ({ cancelled = Infinity }: Held) => now - cancelled >= CANCEL_GRACE;
    ledger.slotLost = this.stuck > 0 || running.some(lingers);
    this.#findDefiant(running, now);

    // A worker whose slots are all busy may block its event loop.
    const wasted = ledger.blocked && running.length < this.#slots;
    if (this.stuck + this.defiant >= this.#slots) this.problem = "all slots are stuck";
    else this.problem = wasted ? "the event loop is blocked" : undefined;
  }

  #findDefiant(running: Held[], now: number): void {
    const { blocked } = this.ledger;
    if (this.#lags && !blocked) return; // first learn whether the loop is blocked
    // Another job may keep the cancelled ones from stopping.
    if (blocked && running.some((held) => !held.cancelled)) this.#excusedAt = now;

    for (const held of running) {
      const { lease, cancelled = Infinity } = held;
      const ignoredFor = now - Math.max(cancelled, this.#excusedAt);
      if (!lease || this.#defiant.has(held) || ignoredFor <= this.settings.timeoutGrace) continue;
      this.#defiant.add(held);
      this.#logStuck(lease, "is stuck after its cancellation");
    }
  }

  /** Whether a job that has not started would wait behind a handler that may never return. */
  #isFull(): boolean {
    const { active, blocked, degraded } = this.ledger;
    return blocked || (degraded && active + this.stuck > this.#slots);
  }

  /** Releases all unstarted jobs once one is overdue, so that they keep their order. */
  #releaseOverdue(now: number): void {
    const { ledger } = this;
    const waiting = [...ledger.held.values()].filter(
      (held) => !held.started && !held.ended && held.startTries === undefined,
    );
    for (const held of waiting) held.queuedAt ??= now;
    const overdue = waiting.some(({ queuedAt = now }) => now - queuedAt > QUEUED_MAX);

    ledger.heldUp = this.#lags && (overdue || ledger.heldUp);
    if (!overdue && !ledger.heldUp) return;
    ledger.pausePrefetch(waiting.filter((held) => this.takeBack(held)).length);
  }

  /** Whether the event loop has missed its latest checks. It may not count as blocked yet. */
  get #lags(): boolean {
    return this.#missed > CHECKS_MISSED_USUAL;
  }

  #time(held: Held, lease: Granted, now: number): void {
    const timeout = parseFloat(lease.executionTimeout ?? "Infinity");
    if (now - (held.started ??= now) < 1000 * timeout + this.settings.timeoutGrace) return;
    if (this.#lags && !this.ledger.blocked) return; // first learn whether the loop is blocked
    // The cell reads the last words as "the handler is still running".
    const error = `execution time-out of ${timeout}s: the handler did not stop`;
    const failure = { error, timedOut: true };
    this.ledger.end({ ...held.ref, failure, checkpoint: held.checkpoint?.state });
    this.#stuck.set(leaseKey(lease), { ref: held.ref, route: held.route, expires: Infinity });
    this.send({ type: "stuck", key: leaseKey(lease), error });
    this.#logStuck(lease, "is stuck");
  }

  #logStuck(lease: Granted, problem: string): void {
    const job = `${lease.jobId} (${lease.operation}, tenant ${lease.tenant})`;
    const message = `the handler of ${job} ${problem}; its slot is out of service`;
    if (!this.ledger.blocked) {
      const why = "It awaits a promise, for which Node keeps no stack";
      return this.send({ type: "log", level: "warn", message: `${message}. ${why}` });
    }
    const log = (stack: string) => print(`${message}:\n${stack}`);
    this.#logging = this.#logging.then(blockedStack).then(log);
  }
}

/** The application's logger and console need its event loop. */
function print(message: string): void {
  try {
    writeSync(2, `fairlead: ${message}\n`);
  } catch {
    // standard error is closed or full
  }
}

/** Interrupts the main thread to read its stack. */
async function blockedStack(): Promise<string> {
  const unknown = "    its stack is not available, as when it waits in native code";
  try {
    const session = new (await import("node:inspector")).Session();
    (session as unknown as { connectToMainThread(): void }).connectToMainThread();
    const files = new Map<string, string>();
    session.on("Debugger.scriptParsed", ({ params }) => files.set(params.scriptId, params.url));
    const paused = new Promise<string>((resolve) =>
      session.once("Debugger.paused", ({ params }) => {
        const lines = params.callFrames.slice(0, 30).map(({ functionName, location }) => {
          const place = `${files.get(location.scriptId)}:${location.lineNumber + 1}`;
          return `    at ${functionName || "<anonymous>"} (${place})`;
        });
        resolve(lines.join("\n"));
      }),
    );
    session.post("Debugger.enable");
    session.post("Debugger.pause");
    return await Promise.race([paused, sleep(STACK_TIMEOUT, unknown)]).finally(() => {
      session.disconnect(); // which resumes the thread
    });
  } catch {
    return unknown;
  }
}
