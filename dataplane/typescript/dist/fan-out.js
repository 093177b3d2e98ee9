"use strict";
// Submits the children of a wait, once however often their parent runs.
Object.defineProperty(exports, "__esModule", { value: true });
exports.explained = exports.FanOut = void 0;
const node_crypto_1 = require("node:crypto");
const errors_1 = require("./errors");
const job_1 = require("./job");
const submit_1 = require("./submit");
const task_1 = require("./task");
const timers_1 = require("./timers");
const wire_1 = require("./wire");
/** A fan-out holds at most this many unsent children, and about this many bytes of them. */
const [HELD_MAX, HELD_BYTES] = [2000, 4 << 20];
/** The shortest. The server keeps the batch while its parent may run. */
const BATCH_RETENTION = "60s";
/** A parent snoozes if a limit rejects a child for at most this long. */
const [CAPACITY_DELAY_MIN, CAPACITY_DELAY_MAX] = [1000, 60000];
/** How many children are made before the event loop gets a turn. */
const CHILDREN_PER_TURN = 500;
class FanOut {
    parent;
    name;
    batchId;
    family;
    signal;
    /** How many equal children there were. */
    #seen = new Map();
    #held = [];
    #heldBytes = 0;
    constructor(parent, name, batchId, family, signal) {
        this.parent = parent;
        this.name = name;
        this.batchId = batchId;
        this.family = family;
        this.signal = signal;
    }
    /** Rejects with Waiting if the parent must snooze. */
    async run(children) {
        const { parent, batchId, signal } = this;
        const channel = this.family.connect?.();
        const batch = { batchId, class: parent.class, retention: BATCH_RETENTION };
        await channel
            ?.call(parent.tenant, "BatchService/CreateBatch", batch, { signal })
            .catch((error) => this.#reject((0, errors_1.failedCall)(error)));
        const jobs = await children();
        if (!(Symbol.iterator in Object(jobs) || Symbol.asyncIterator in Object(jobs))) {
            throw (0, errors_1.badField)("children", "returned no jobs: return an array or a generator");
        }
        for await (const job of jobs) {
            signal.throwIfAborted();
            const count = this.#hold(job);
            if (count >= HELD_MAX || this.#heldBytes >= HELD_BYTES)
                await this.#flush(channel);
            else if (count % CHILDREN_PER_TURN === 0)
                await (0, timers_1.nextTurn)();
        }
        await this.#flush(channel);
    }
    /** Adds a child, and returns how many are held. */
    #hold(own) {
        const message = JSON.parse(`{${(0, job_1.checkedSpec)(own).fields}}`);
        if (message.batchId) {
            const remedy = "leave it out, because the children of a wait have their own batch";
            throw (0, errors_1.badField)("job.batchId", `is "${message.batchId}": ${remedy}`);
        }
        const key = own.key || this.#deriveKey(message);
        const jobClass = message.class ?? this.parent.class;
        const job = (0, job_1.withFields)(own, { idempotencyKey: key, batchId: this.batchId, class: jobClass });
        this.#heldBytes += job.fields.length;
        return this.#held.push({ job: { ...job, key, parent: this.parent.jobId }, derived: !own.key });
    }
    /**
     * Returns an idempotency key that does not depend on the order of the children. A job's runs may
     * span a deployment, so the derivation must not change.
     */
    #deriveKey({ operation, payload }) {
        const text = `${this.batchId}\n${operation}\n${payload?.json ?? payload?.data ?? ""}`;
        const digest = (0, node_crypto_1.createHash)("sha256").update(text).digest("hex").slice(0, 32);
        const count = (this.#seen.get(digest) ?? 0) + 1;
        this.#seen.set(digest, count);
        return `wait:${digest}:${count}`;
    }
    async #flush(channel) {
        while (channel && this.#held.length > 0)
            this.#settle(await this.#send(channel));
        for (const { job } of this.#held.splice(0)) {
            const invalid = await job.invalid;
            if (invalid)
                this.#reject(invalid);
            this.family.collected?.push(job);
        }
        this.#heldBytes = 0;
    }
    async #send(channel) {
        const [{ tenant }, jobs] = [this.parent, this.#held.map(({ job }) => job)];
        const span = channel.tracing?.send(tenant, undefined, undefined);
        const caller = { traceparent: span?.traceparent, stopsAtLimit: true };
        try {
            const results = await channel.within({ signal: this.signal }, (signal) => channel.submitter.submit(tenant, jobs, { ...caller, signal }));
            span?.end(results.flatMap((r) => (r instanceof errors_1.FairleadError ? [] : r.jobId)), results.find((r) => r instanceof errors_1.FairleadError));
            return results;
        }
        catch (error) {
            span?.end([], error);
            throw error;
        }
    }
    /** Ends the run, or keeps the children behind one of their sequence that already exists. */
    #settle(results) {
        let limited;
        const again = [];
        for (const [i, result] of results.entries()) {
            if (!(result instanceof errors_1.FairleadError))
                continue;
            // An earlier run submitted it with other options, such as a label.
            if (this.#held[i].derived && result.reason === "KEY_TAKEN")
                continue;
            if (capacityDelay(result))
                limited ??= result;
            else if (result.reason === submit_1.EARLIER_JOB_REJECTED && i > 0)
                again.push(this.#held[i]);
            else
                this.#reject(result);
        }
        if (limited)
            this.#reject(limited);
        this.#held = again;
    }
    #reject(error) {
        // The parent's slot may be the only one in which the backlog can drain.
        const delay = capacityDelay(error);
        if (delay)
            throw new task_1.Waiting({ release: { delay: (0, wire_1.encodeDuration)("delay", delay) } });
        throw explained(`submit the children of "${this.name}"`, error);
    }
}
exports.FanOut = FanOut;
/** Returns how long to snooze, or 0 if the error is no limit that passes soon. */
function capacityDelay({ limit, retryAfter }) {
    const passes = limit && retryAfter > 0 && retryAfter <= CAPACITY_DELAY_MAX;
    return passes ? Math.max(retryAfter, CAPACITY_DELAY_MIN) : 0;
}
/** Returns a copy with its context. A worker's API key often has only the scope work. */
function explained(doing, error) {
    const scopes = "the scope submit to submit children, and read to read their results";
    const advice = error.code === "permission_denied" ? `; the worker's API key needs ${scopes}` : "";
    const message = `cannot ${doing}: ${error.message}${advice}`;
    return new errors_1.FairleadError(error.code, message, { ...error, cause: error.cause });
}
exports.explained = explained;
