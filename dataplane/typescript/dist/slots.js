"use strict";
// The half of a worker that runs handlers: see messages.ts.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Slots = void 0;
const node_async_hooks_1 = require("node:async_hooks");
const api_1 = require("./api");
const attempt_1 = require("./attempt");
const messages_1 = require("./messages");
const timers_1 = require("./timers");
/** How many waiting jobs a free slot considers. It would otherwise visit a whole prefetch. */
const LOOK_AHEAD_MAX = 64;
class Slots {
    size;
    runner;
    tickets;
    send;
    #waiting = new Map();
    /** Jobs that have a slot, and wait for the server to confirm their start. */
    #confirming = new Map();
    #running = new Map();
    /** The asynchronous context in which the worker was started. No handler runs in it. */
    #origin = new node_async_hooks_1.AsyncResource("FairleadWorker");
    #ended = [];
    #toStart = [];
    #turnBegan;
    /** The tenant and operation of the handlers started since outcomes were last sent. */
    #kind;
    #settling = false;
    #draining = false;
    constructor(size, runner, tickets, send) {
        this.size = size;
        this.runner = runner;
        this.tickets = tickets;
        this.send = send;
    }
    add(leases) {
        for (const lease of leases)
            this.#waiting.set((0, api_1.leaseKey)(lease), lease);
        if (this.#draining)
            this.drain();
        this.#fill();
    }
    /** Starts the jobs that the server has confirmed, unless they were handed back meanwhile. */
    confirm(keys) {
        const confirmed = [];
        for (const key of keys) {
            const lease = this.#confirming.get(key);
            this.#confirming.delete(key);
            if (lease)
                confirmed.push([key, { ...lease, confirmStart: false }]);
        }
        this.#waiting = new Map([...confirmed, ...this.#waiting]);
        this.#fill();
    }
    recall(keys, reason) {
        const confirming = this.#confirming.size;
        for (const key of keys) {
            const lease = this.#waiting.get(key) ?? this.#confirming.get(key);
            this.#waiting.delete(key);
            this.#confirming.delete(key);
            if (lease)
                this.#end({ jobId: lease.jobId, token: lease.token, release: {} });
            if (reason)
                this.#running.get(key)?.stop(reason);
        }
        if (this.#confirming.size < confirming)
            this.#fill();
    }
    /** Starts no more handlers. With a reason, stops those that run. */
    drain(reason) {
        this.#draining = true;
        for (const attempt of this.#running.values())
            attempt.draining = true;
        const unstarted = [...this.#waiting.keys(), ...this.#confirming.keys()];
        this.recall([...unstarted, ...this.#running.keys()], reason);
    }
    attempt(key) {
        return this.#running.get(key);
    }
    /** Reports the failure of an attempt whose handler is stuck. */
    abandon(key, error) {
        const task = this.#running.get(key);
        if (task)
            void this.#inFreshContext(() => this.runner.abandon(task, error));
    }
    /** Takes the server's answer to a failure, whose hooks may have kept a slot. */
    conclude(key, jobFailed, rejected) {
        void this.runner.conclude(key, jobFailed, rejected).then(() => this.#fill());
    }
    /** Reuses the slots of failures whose cells are slow to answer. */
    freeUnanswered(keys) {
        for (const key of keys)
            this.runner.freeSlot(key);
        this.#fill();
    }
    stopLate(now) {
        for (const attempt of this.#running.values()) {
            if (now - attempt.started > attempt.timeout)
                attempt.stop("timed_out");
        }
    }
    /** Passes the jobs of tenants that are at their limits. Each tenant's jobs keep their order. */
    #fill() {
        const passed = [];
        for (const [key, lease] of this.#waiting) {
            const occupied = this.#running.size + this.#confirming.size + this.runner.slotsKept;
            if (occupied >= this.size || this.#turnLength() > messages_1.TURN_MAX)
                return;
            if (passed.includes(lease.tenant) || this.#mustWait(lease)) {
                if (passed.push(lease.tenant) === LOOK_AHEAD_MAX)
                    return;
                continue;
            }
            if (lease.confirmStart) {
                this.#waiting.delete(key);
                if (this.tickets.waits(lease.ticket))
                    this.#askToStart(key, lease);
                continue;
            }
            const kind = lease.tenant + "\n" + lease.operation;
            if ((this.#kind ??= kind) !== kind)
                return this.#settle();
            this.#waiting.delete(key);
            if (this.tickets.start(lease.ticket))
                void this.#inFreshContext(() => this.#run(key, lease));
        }
    }
    #askToStart(key, lease) {
        this.#confirming.set(key, lease);
        if (this.#toStart.push(key) > 1)
            return;
        (0, timers_1.nextTick)(() => this.send({ type: "start", keys: this.#toStart.splice(0) }));
    }
    /** Whether the free slots are held for other tenants than the lease's. */
    #mustWait({ tenant, ticket, tenantSlotsMax = Infinity }) {
        const occupied = this.#running.size + this.#confirming.size;
        if (occupied < tenantSlotsMax || !this.tickets.waits(ticket))
            return false;
        const all = [...this.#running.values(), ...this.#confirming.values()];
        return all.filter((job) => job.tenant === tenant).length >= tenantSlotsMax;
    }
    /** Otherwise a job would inherit the AsyncLocalStorage values of the job that freed its slot. */
    #inFreshContext(work) {
        const fresh = this.#origin.runInAsyncScope(() => new node_async_hooks_1.AsyncResource("FairleadJob"));
        return fresh.runInAsyncScope(work);
    }
    /**
     * Sends the outcomes of the handlers that have returned, before another kind starts. If that one
     * blocked the event loop, it would keep their jobs from finishing.
     */
    #settle() {
        if (this.#settling)
            return;
        this.#settling = true;
        const resume = () => {
            this.#flush();
            this.#settling = false;
            this.#kind = undefined;
            this.#fill();
        };
        (0, timers_1.queueMicrotask)(() => (0, timers_1.nextTick)(resume)); // runs once no microtask is left
    }
    #turnLength() {
        if (this.#turnBegan === undefined) {
            this.#turnBegan = timers_1.performance.now();
            (0, timers_1.setImmediate)(() => {
                this.#turnBegan = undefined;
                if (this.#waiting.size > 0)
                    (0, timers_1.setImmediate)(() => this.#fill()); // after a look at I/O
            });
        }
        return timers_1.performance.now() - this.#turnBegan;
    }
    async #run(key, lease) {
        const task = new attempt_1.Attempt(lease, this.send, this.runner.log.warn);
        this.#running.set(key, task);
        const outcome = await this.runner.run(task);
        this.#running.delete(key);
        this.#end(outcome);
        this.#fill();
    }
    #end(outcome) {
        if (this.#ended.push(outcome) === 1)
            (0, timers_1.nextTick)(() => this.#flush());
    }
    #flush() {
        if (this.#ended.length > 0)
            this.send({ type: "ended", outcomes: this.#ended.splice(0) });
    }
}
exports.Slots = Slots;
