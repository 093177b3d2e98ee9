// The account of a worker's leases. It decides which call to make next, and does no I/O.

import { BATCH_BYTES_MAX, leaseKey, type LeaseRef, type Outcome, type Payload } from "./api";
import type { Progress } from "./job";
import type { Tail } from "./log";
import type { Granted } from "./messages";
import type { Route, Visit } from "./visit";

/** While the server writes one Report to disk, the handlers fill the next. */
const REPORTS_MAX = 2;
/** A cell grants this many jobs at a time. Smaller Reports cost more than their overlap saves. */
const REPORT_SIZE = 64;
const ASK_MAX = 1000;
/** How long an outcome keeps its slot, unless the worker leases only from that outcome's cell. */
const STALL_AFTER = 250;
/** Limits the memory for stalled outcomes. Further ones keep their slots. */
const STALLED_MAX = 1000;
/**
 * A shared worker prefetches only for PREFETCH_FOR after a job shorter than SHORT_JOB_MAX, because
 * no cell knows what its slots are running.
 */
const SHORT_JOB_MAX = 250;
export const PREFETCH_FOR = 250;
/** How long a job may wait to start before it is released. Another worker may have a slot. */
export const QUEUED_MAX = 1000;
/**
 * How many jobs must finish within QUEUED_MAX, for each job that was released, before the worker
 * prefetches again. A blocked worker thus does not get the same jobs back, and a prefetch that is
 * too large wastes about one lease in ten.
 */
const SHORT_JOBS_PER_RELEASE = 10;

export interface Held {
  ref: LeaseRef;
  route: Route;
  expires: number;
  /** Absent if the lease never went to the slots. */
  lease?: Granted;
  /** Set while it has a slot and waits for its confirmation: how many requests have failed. */
  startTries?: number;
  /** When its handler was first seen to run. */
  started?: number;
  progress?: Progress;
  /** What its handler has used so far. */
  used?: Record<string, number>;
  /** The checkpoint that the server does not have yet. */
  checkpoint?: { state: Payload; version: number; awaited: boolean };
  /** What its handler has logged. */
  log?: Tail;
  /** A step of the iteration helper has completed. */
  stepped?: boolean;
  canYield?: boolean;
  asked?: boolean;
  /** When the server took it back. */
  cancelled?: number;
  ended?: boolean;
  /** When it was first seen to wait for a slot, and to have ended. */
  queuedAt?: number;
  endedAt?: number;
  /** Its cell is slow to take the outcome, so it has given up its slot. */
  stalled?: boolean;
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
  /** Jobs were released because the event loop did not start them, and it has not run since. */
  heldUp = false;
  /** A slot has a handler that is stuck or ignores its cancellation. */
  slotLost = false;
  /** Counts the leases that have stopped taking up capacity. */
  freed = 0;
  /** The value of `freed` at which a shared worker was refused jobs to prefetch. */
  refusedAt?: number;
  readonly #due = new Set<Route>();
  #stalled = 0;
  /** For each Report in flight, the leases that it ends and does not replace. */
  readonly #givenUp = new Map<Report, number>();
  #prefetchUntil = 0;
  #shortJobsOwed = 0;
  #starved = false; // the last Report brought no job

  constructor(public capacity: number, public visit: Visit) {}

  grant({ jobId, token }: LeaseRef, route: Route, expires: number, lease?: Granted): void {
    const ref = { jobId, token };
    this.held.set(leaseKey(ref), { ref, route, expires, lease });
    this.active++;
  }

  /** Ignores the outcome of a handler that was abandoned. */
  end(outcome: Outcome): void {
    const held = this.held.get(leaseKey(outcome));
    if (!held || held.ended) return;
    held.ended = true;
    this.active--;
    if (this.#shortJobsOwed > 0 && 1000 * parseFloat(outcome.runTime ?? "") < QUEUED_MAX) {
      this.#shortJobsOwed--;
    }
    if (!outcome.success && held.lease) {
      outcome = { ...outcome, progress: held.progress, stepped: held.stepped };
    }
    held.route.ended.push(held.log ? { ...outcome, ...held.log.fields } : outcome);
    this.#due.add(held.route);
  }

  /** Takes the run time of the latest job. */
  noteRunTime(now: number, runTime: string): void {
    this.#prefetchUntil = 1000 * parseFloat(runTime) < SHORT_JOB_MAX ? now + PREFETCH_FOR : 0;
  }

  mayPrefetch(now: number): boolean {
    return !this.degraded && (!this.visit.shared || now < this.#prefetchUntil);
  }

  pausePrefetch(released: number): void {
    this.#shortJobsOwed = Math.max(this.#shortJobsOwed, SHORT_JOBS_PER_RELEASE * released);
  }

  /** Whether the route leads to the only cell that the worker leases from. */
  isHome(route: Route): boolean {
    return route.visit === this.visit && !this.visit.shared;
  }

  /** Frees the slots of outcomes that a cell is slow to take, and returns their keys. */
  markStalled(now: number): string[] {
    const keys = [];
    for (const [key, held] of this.held) {
      if (!held.ended || held.stalled || this.isHome(held.route)) continue;
      if (now - (held.endedAt ??= now) < STALL_AFTER || this.#stalled >= STALLED_MAX) continue;
      held.stalled = true;
      this.#stalled++;
      this.freed++;
      keys.push(key);
    }
    return keys;
  }

  /** Returns the fields of a Lease that list the leases of a visit. */
  describe(visit: Visit): { held: LeaseRef[]; reportSequence: number } {
    const held = [...this.held.values()]
      .filter(({ route }) => route.visit === visit)
      .map(({ ref, route: { cell }, stalled }) => (visit.shared ? { ...ref, cell, stalled } : ref));
    return { held, reportSequence: visit.route().answeredSequence };
  }

  get occupied(): number {
    return this.held.size - this.#stalled;
  }

  /** How many slots hold the jobs of earlier visits. */
  get away(): number {
    const all = [...this.held.values()];
    return all.filter(({ route, stalled }) => route.visit !== this.visit && !stalled).length;
  }

  /** Whether a job without a free slot could wait for long. */
  get degraded(): boolean {
    return this.slotLost || this.#shortJobsOwed > 0;
  }

  get accepting(): boolean {
    return !this.draining && !this.blocked && !this.heldUp;
  }

  /** Whether the cell must hear of the drain, so that a kill does not make jobs suspects. */
  get announcesDrain(): boolean {
    return this.draining && this.active > 0;
  }

  get room(): number {
    return Math.max(0, this.capacity - this.occupied);
  }

  /** The cell may believe that a cancelled handler's slot is free. */
  get leaseSize(): number {
    return Math.min(ASK_MAX, this.degraded ? Math.max(1, this.room) : this.capacity);
  }

  /** The leases that the server has not taken back. */
  get live(): Held[] {
    return [...this.held.values()].filter((held) => !held.cancelled);
  }

  /** Under a backlog, one cell's Reports fetch the jobs, and no Lease is needed. */
  get wantsLease(): boolean {
    if (this.visit.shared) return this.room > 0 && this.refusedAt !== this.freed;
    return this.room > 0 && (this.#starved || this.active === this.occupied);
  }

  /** Returns a route that may begin a Report, if that would be full or need not be. */
  nextRoute(evenIfSmall: boolean): Route | undefined {
    for (const route of this.#due) {
      const worthwhile = evenIfSmall || route.ended.length >= REPORT_SIZE || this.active === 0;
      if (worthwhile && route.inFlight.size < REPORTS_MAX) return route;
    }
    return undefined;
  }

  openReport(route: Route): Report {
    let [count, size] = [0, 0];
    for (const outcome of route.ended) {
      size += sizeOf(outcome);
      if (count === REPORT_SIZE || (count > 0 && size > BATCH_BYTES_MAX)) break;
      count++;
    }
    const outcomes = route.ended.splice(0, count);
    if (route.ended.length === 0) this.#due.delete(route);

    route.inFlight.add(++route.sequence);
    const maxJobs = this.#refill(route, outcomes);
    const report: Report = { sequence: route.sequence, outcomes, maxJobs };
    this.#givenUp.set(report, Math.max(0, outcomes.length - maxJobs));
    return report;
  }

  /** A shared worker refills only what a Report frees, because a Lease may fill the rest. */
  #refill(route: Route, outcomes: Outcome[]): number {
    if (!this.accepting || route.visit !== this.visit) return 0;
    const freed = outcomes.filter((outcome) => !this.#isStalled(outcome)).length;
    let free = this.capacity - this.occupied + freed;
    // If each Report gave up the same excess, a smaller window would empty the worker. Stalled
    // outcomes would count twice here, because they no longer occupy anything.
    if (this.visit.shared && this.#stalled === 0) {
      for (const leases of this.#givenUp.values()) free += leases;
    }
    return Math.max(0, Math.min(free, this.visit.shared ? freed : ASK_MAX));
  }

  #isStalled(ref: LeaseRef): boolean {
    return this.#stalled > 0 && this.held.get(leaseKey(ref))?.stalled === true;
  }

  closeReport(route: Route, report: Report, granted: number): void {
    route.inFlight.delete(report.sequence);
    this.#givenUp.delete(report);
    this.#starved = granted === 0;
    this.freed += report.outcomes.length;
    for (const outcome of report.outcomes) {
      if (this.#isStalled(outcome)) this.#stalled--;
      this.held.delete(leaseKey(outcome));
    }
  }
}

/** At least a third of the encoded size. The server takes requests of 4 times the bound. */
function sizeOf({ success, failure, checkpoint, log = "" }: Outcome): number {
  const payload = success?.result ?? checkpoint;
  const texts = log.length + (failure?.error.length ?? 0);
  return 2 * texts + (payload?.json ?? payload?.data ?? "").length;
}
