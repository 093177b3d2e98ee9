"use strict";
// The half of a worker that runs handlers: see messages.ts.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Slots = void 0;
const api_1 = require("./api");
const attempt_1 = require("./attempt");
/**
 * How many milliseconds handlers may be started in a row. Then the event loop gets a turn, so that
 * outcomes, cancellations and signals pass between handlers that never await.
 */
const TURN_MAX = 5;
class Slots {
    size;
    handlers;
    send;
    warn;
    #waiting = new Map();
    #running = new Map();
    #ended = [];
    #turnBegan;
    #draining = false;
    constructor(size, handlers, send, warn) {
        this.size = size;
        this.handlers = handlers;
        this.send = send;
        this.warn = warn;
    }
    add(leases) {
        for (const lease of leases)
            this.#waiting.set((0, api_1.leaseKey)(lease), lease);
        if (this.#draining)
            this.drain();
        this.#fill();
    }
    recall(keys, reason) {
        for (const key of keys) {
            const lease = this.#waiting.get(key);
            this.#waiting.delete(key);
            if (lease)
                this.#end({ jobId: lease.jobId, token: lease.token, release: {} });
            if (reason)
                this.#running.get(key)?.stop(reason);
        }
    }
    /** Starts no more handlers. With a reason, stops those that run. */
    drain(reason) {
        this.#draining = true;
        this.recall([...this.#waiting.keys(), ...this.#running.keys()], reason);
    }
    stopLate(now) {
        for (const attempt of this.#running.values()) {
            if (now - attempt.started > attempt.timeout)
                attempt.stop("timed_out");
        }
    }
    #fill() {
        for (const [key, lease] of this.#waiting) {
            if (this.#running.size >= this.size || this.#turnLength() > TURN_MAX)
                return;
            this.#waiting.delete(key);
            void this.#run(key, lease);
        }
    }
    #turnLength() {
        if (this.#turnBegan === undefined) {
            this.#turnBegan = performance.now();
            setImmediate(() => {
                this.#turnBegan = undefined;
                if (this.#waiting.size > 0)
                    setImmediate(() => this.#fill()); // after a look at I/O
            });
        }
        return performance.now() - this.#turnBegan;
    }
    async #run(key, lease) {
        const task = new attempt_1.Attempt(lease, (progress) => this.send({ type: "progress", key, progress }));
        this.#running.set(key, task);
        const outcome = await task.run(this.handlers.get(lease.operation));
        this.#running.delete(key);
        this.#end(outcome);
        if (outcome.failure) {
            const job = `${task.id} (${task.operation}, tenant ${task.tenant})`;
            this.warn(`attempt ${task.attempt} of ${job} failed: ${outcome.failure.error}`);
        }
        this.#fill();
    }
    #end(outcome) {
        if (this.#ended.push(outcome) > 1)
            return;
        process.nextTick(() => this.send({ type: "ended", outcomes: this.#ended.splice(0) }));
    }
}
exports.Slots = Slots;
