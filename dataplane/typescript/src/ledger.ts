// The account of a worker's leases. It decides which call to make next, and does no I/O.

import { BATCH_BYTES_MAX, leaseKey, type LeaseRef, type Outcome, type Payload } from "./api";
import type { Progress } from "./job";
import type { Tail } from "./log";
import type { Granted } from "./messages";

/** While the server writes one Report to disk, the handlers fill the next. */
const REPORTS_MAX = 2;
/** A cell grants this many jobs at a time. Smaller Reports cost more than their overlap saves. */
const REPORT_SIZE = 64;
const ASK_MAX = 1000;

export interface Held {
  ref: LeaseRef;
  expires: number;
  /** Absent if the lease never went to the slots. */
  lease?: Granted;
  /** When its handler was first seen to run. */
  started?: number;
  progress?: Progress;
  /** What its handler has used so far. */
  used?: Record<string, number>;
  /** The checkpoint that the server does not have yet. */
  checkpoint?: { state: Payload; version: number; awaited: boolean };
  /** What its handler has logged. */
  log?: Tail;
  /** A step of the iteration helper has completed, and the server accepts that field. */
  stepped?: boolean;
  canYield?: boolean;
  asked?: boolean;
  /** When the server took it back. */
  cancelled?: number;
  ended?: boolean;
}

export interface Report {
  sequence: number;
  outcomes: Outcome[];
  maxJobs: number;
}

export class Ledger {
  /** A lease is held until the server has taken its outcome. */
  readonly held = new Map<string, Held>();
  /** How many jobs run or wait for a slot. */
  active = 0;
  draining = false;
  /** A handler blocks the event loop, so no job could start. */
  blocked = false;
  /** A slot has a handler that is stuck or ignores its cancellation. */
  degraded = false;
  readonly #ended: Outcome[] = [];
  readonly #inFlight = new Set<number>();
  #sequence = 0;
  #starved = false; // the last Report brought no job

  constructor(public capacity: number) {}

  grant({ jobId, token }: LeaseRef, expires: number, lease?: Granted): void {
    const ref = { jobId, token };
    this.held.set(leaseKey(ref), { ref, expires, lease });
    this.active++;
  }

  /** Ignores the outcome of a handler that was abandoned. */
  end(outcome: Outcome): void {
    const held = this.held.get(leaseKey(outcome));
    if (!held || held.ended) return;
    held.ended = true;
    this.active--;
    if (!outcome.success && held.lease?.acceptsProgress) {
      outcome = { ...outcome, progress: held.progress, stepped: held.stepped };
    }
    this.#ended.push(held.log ? { ...outcome, ...held.log.fields } : outcome);
  }

  get accepting(): boolean {
    return !this.draining && !this.blocked;
  }

  get room(): number {
    return Math.max(0, this.capacity - this.held.size);
  }

  /** The cell may believe that a cancelled handler's slot is free. */
  get leaseSize(): number {
    return Math.min(ASK_MAX, this.degraded ? Math.max(1, this.room) : this.capacity);
  }

  /** The leases that the server has not taken back. */
  get live(): Held[] {
    return [...this.held.values()].filter((held) => !held.cancelled);
  }

  /** Under a backlog Reports fetch the jobs, and no Lease is needed. */
  get wantsLease(): boolean {
    return this.room > 0 && (this.#starved || this.active === this.held.size);
  }

  get canReport(): boolean {
    return this.#ended.length > 0 && this.#inFlight.size < REPORTS_MAX;
  }

  get reportIsFull(): boolean {
    return this.#ended.length >= REPORT_SIZE || this.active === 0;
  }

  openReport(): Report {
    let [count, size] = [0, 0];
    for (const outcome of this.#ended) {
      size += sizeOf(outcome);
      if (count === REPORT_SIZE || (count > 0 && size > BATCH_BYTES_MAX)) break;
      count++;
    }
    this.#inFlight.add(++this.#sequence);
    const free = Math.max(0, this.capacity - this.held.size + count);
    const maxJobs = this.accepting ? Math.min(ASK_MAX, free) : 0;
    return { sequence: this.#sequence, outcomes: this.#ended.splice(0, count), maxJobs };
  }

  closeReport(report: Report, granted: number): void {
    this.#inFlight.delete(report.sequence);
    this.#starved = granted === 0;
    for (const outcome of report.outcomes) this.held.delete(leaseKey(outcome));
  }

  overtaken(report: Report): boolean {
    return report.sequence < this.#sequence;
  }

  /** Every Report up to this one is answered, so `held` has all the jobs that they brought. */
  get answeredSequence(): number {
    return Math.min(this.#sequence + 1, ...this.#inFlight) - 1;
  }
}

/** At least a third of the encoded size. The server takes requests of 4 times the bound. */
function sizeOf({ success, failure, checkpoint, log = "" }: Outcome): number {
  const payload = success?.result ?? checkpoint;
  const texts = log.length + (failure?.error.length ?? 0);
  return 2 * texts + (payload?.json ?? payload?.data ?? "").length;
}
