// A worker that names no cell. It serves all cells, or else the one that it is assigned.

import { setTimeout as sleep } from "node:timers/promises";
import type { Assignment, WorkerAnswer } from "./api";
import { failedCall } from "./errors";
import type { Ledger } from "./ledger";
import { FOREIGN, type Transport, type TryOptions } from "./transport";
import { Visit } from "./visit";

/** Applies until the server names an interval. */
const INTERVAL_DEFAULT = 10_000;
const INTERVAL_MIN = 100;
/** Limits a call that only says goodbye. The cell may have been left because it is down. */
const FAREWELL_TIMEOUT = 1000;

export interface LeaseRequest {
  slots: number;
  prefetch: number;
  sequence: number;
  wait?: string;
  leaving?: boolean;
}

/** What a floating worker needs of its session. */
export interface Host {
  /** The fields of an AssignRequest that never change. */
  request: { session: string; slots: number; labels: string[]; [field: string]: unknown };
  ledger: Ledger;
  /** Replaces the open Lease, after the assignment has changed. */
  announce(): void;
  warn(message: string): void;
}

const millisecondsOf = (duration = "0s"): number => 1000 * parseFloat(duration);

/** Follows the server's assignments, and addresses each Lease to the current one. */
export class Floating {
  #visits = 0;
  #interval = INTERVAL_DEFAULT;
  #lastLease?: LeaseRequest;
  #leaving = false;

  constructor(private readonly transport: Transport, private readonly host: Host) {}

  async lease(request: LeaseRequest, options: TryOptions): Promise<WorkerAnswer> {
    if (this.#visits === 0) await this.#start(options.signal);

    const { visit, accepting, draining } = this.host.ledger;
    const { cell, group, unassigned } = visit.assignment;
    if (unassigned || request.slots < 1) {
      return sleep(millisecondsOf(request.wait), {}, { signal: options.signal });
    }

    const { labels } = this.host.request;
    const busy = !accepting && !draining;
    const sharing = visit.shared ? { shared: true, labels, leaving: !accepting, busy } : {};
    const lease = { ...request, ...sharing, floating: Boolean(cell), group };
    this.#lastLease = lease;
    return this.#send(visit, lease, options);
  }

  /** Tells the control plane of a shutdown. Otherwise the worker counts as lost. */
  async leave(): Promise<void> {
    this.#leaving = true;
    const { cell, unassigned, mayShare } = this.host.ledger.visit.assignment;
    if (!cell && !unassigned && !mayShare) return;

    const body = JSON.stringify({ ...this.host.request, leaving: true });
    await this.transport
      .post("FleetService/Assign", body, { timeout: FAREWELL_TIMEOUT })
      .catch(failedCall);
  }

  async #start(signal?: AbortSignal): Promise<void> {
    try {
      await this.#assign(signal);
    } catch (thrown) {
      signal?.throwIfAborted();
      const { code, message, outcomeUnknown } = failedCall(thrown);
      const blocked = message.includes(FOREIGN) && !outcomeUnknown;
      if (!blocked && code !== "permission_denied" && code !== "unimplemented") throw thrown;
      this.#move({}); // a proxy blocks the call
    }
  }

  async #followAssignments(): Promise<void> {
    for (await sleep(this.#interval); !this.#leaving; await sleep(this.#interval)) {
      await this.#assign().catch(failedCall); // the worker stays where it is
    }
  }

  async #assign(signal?: AbortSignal): Promise<void> {
    const { request, ledger } = this.host;
    const slotsBusy = Math.min(request.slots, ledger.occupied);
    const { cell, group, mayShare: shared } = ledger.visit.assignment;
    const body = JSON.stringify({ ...request, slotsBusy, cell, group, shared });
    const answer = await this.transport.post("FleetService/Assign", body, { signal });

    // Until the next call, the control plane counts a newly shared worker in one cell.
    const interval = millisecondsOf(answer.interval) || INTERVAL_DEFAULT;
    const mayShare = answer.mayShare || Boolean(answer.sharedGroup);
    this.#interval = Math.max(INTERVAL_MIN, mayShare && !shared ? 0 : interval);
    this.#move(mayShare ? { mayShare, group: answer.sharedGroup || undefined } : answer);
  }

  #move(to: Assignment): void {
    const { ledger, request } = this.host;
    const [old, first] = [ledger.visit, this.#visits === 0];
    const fields = ["cell", "group", "unassigned", "mayShare"] as const;
    const unchanged = fields.every((field) => to[field] === old.assignment[field]);
    if (!first && (unchanged || ledger.draining)) return;

    if (to.unassigned) this.host.warn(`no cell is assigned to this worker; waiting: ${to.reason}`);
    this.#visits++;
    ledger.visit = new Visit(request.session + (first ? "" : `-${this.#visits}`), to);
    if (first) return void this.#followAssignments();

    void this.#farewell(old);
    this.host.announce();
  }

  /** The cell stops counting the free slots, and releases grants that never arrived. */
  async #farewell(visit: Visit): Promise<void> {
    const last = this.#lastLease;
    this.#lastLease = undefined;
    if (!last) return;

    const leases = this.host.ledger.describe(visit);
    const request = { ...last, ...leases, sequence: last.sequence + 1, wait: "0s", leaving: true };
    // After a failure, it does so when the session and the leases expire.
    await this.#send(visit, request, { timeout: FAREWELL_TIMEOUT }).catch(failedCall);
  }

  #send({ session, assignment }: Visit, lease: object, options: TryOptions): Promise<WorkerAnswer> {
    const body = JSON.stringify({ ...lease, session });
    return this.transport.post("WorkerService/Lease", body, { ...options, cell: assignment.cell });
  }
}
