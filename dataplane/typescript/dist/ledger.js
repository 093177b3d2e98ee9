"use strict";
// The account of a worker's leases. It decides which call to make next, and does no I/O.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Ledger = void 0;
const api_1 = require("./api");
/** While the server writes one Report to disk, the handlers fill the next. */
const REPORTS_MAX = 2;
/** A cell grants this many jobs at a time. Smaller Reports cost more than their overlap saves. */
const REPORT_SIZE = 64;
const ASK_MAX = 1000;
class Ledger {
    capacity;
    /** A lease is held until the server has taken its outcome. */
    held = new Map();
    /** How many jobs run or wait for a slot. */
    active = 0;
    draining = false;
    /** A handler blocks the event loop, so no job could start. */
    blocked = false;
    /** A slot has a handler that is stuck or ignores its cancellation. */
    degraded = false;
    #ended = [];
    #inFlight = new Set();
    #sequence = 0;
    #starved = false; // the last Report brought no job
    constructor(capacity) {
        this.capacity = capacity;
    }
    grant({ jobId, token }, expires, lease) {
        const ref = { jobId, token };
        this.held.set((0, api_1.leaseKey)(ref), { ref, expires, lease });
        this.active++;
    }
    /** Ignores the outcome of a handler that was abandoned. */
    end(outcome) {
        const held = this.held.get((0, api_1.leaseKey)(outcome));
        if (!held || held.ended)
            return;
        held.ended = true;
        this.active--;
        if (!outcome.success && held.lease?.acceptsProgress) {
            outcome = { ...outcome, progress: held.progress, stepped: held.stepped };
        }
        this.#ended.push(held.log ? { ...outcome, ...held.log.fields } : outcome);
    }
    get accepting() {
        return !this.draining && !this.blocked;
    }
    get room() {
        return Math.max(0, this.capacity - this.held.size);
    }
    /** The cell may believe that a cancelled handler's slot is free. */
    get leaseSize() {
        return Math.min(ASK_MAX, this.degraded ? Math.max(1, this.room) : this.capacity);
    }
    /** The leases that the server has not taken back. */
    get live() {
        return [...this.held.values()].filter((held) => !held.cancelled);
    }
    /** Under a backlog Reports fetch the jobs, and no Lease is needed. */
    get wantsLease() {
        return this.room > 0 && (this.#starved || this.active === this.held.size);
    }
    get canReport() {
        return this.#ended.length > 0 && this.#inFlight.size < REPORTS_MAX;
    }
    get reportIsFull() {
        return this.#ended.length >= REPORT_SIZE || this.active === 0;
    }
    openReport() {
        let [count, size] = [0, 0];
        for (const outcome of this.#ended) {
            size += sizeOf(outcome);
            if (count === REPORT_SIZE || (count > 0 && size > api_1.BATCH_BYTES_MAX))
                break;
            count++;
        }
        this.#inFlight.add(++this.#sequence);
        const free = Math.max(0, this.capacity - this.held.size + count);
        const maxJobs = this.accepting ? Math.min(ASK_MAX, free) : 0;
        return { sequence: this.#sequence, outcomes: this.#ended.splice(0, count), maxJobs };
    }
    closeReport(report, granted) {
        this.#inFlight.delete(report.sequence);
        this.#starved = granted === 0;
        for (const outcome of report.outcomes)
            this.held.delete((0, api_1.leaseKey)(outcome));
    }
    overtaken(report) {
        return report.sequence < this.#sequence;
    }
    /** Every Report up to this one is answered, so `held` has all the jobs that they brought. */
    get answeredSequence() {
        return Math.min(this.#sequence + 1, ...this.#inFlight) - 1;
    }
}
exports.Ledger = Ledger;
/** At least a third of the encoded size. The server takes requests of 4 times the bound. */
function sizeOf({ success, failure, checkpoint, log = "" }) {
    const payload = success?.result ?? checkpoint;
    const texts = log.length + (failure?.error.length ?? 0);
    return 2 * texts + (payload?.json ?? payload?.data ?? "").length;
}
