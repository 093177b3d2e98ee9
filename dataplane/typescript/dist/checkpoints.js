"use strict";
// Passes an attempt's checkpoints to the session, and requests to yield the other way.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Checkpoints = void 0;
const api_1 = require("./api");
const errors_1 = require("./errors");
const messages_1 = require("./messages");
const task_1 = require("./task");
const timers_1 = require("./timers");
const wire_1 = require("./wire");
const BYTES_MAX = 16 << 10;
/** How long `store` waits for the server, so that an outage slows a job but does not stop it. */
const WAIT_MAX = 10000;
/**
 * A job that makes progress yields when this share of its timeout is left, or time for fewer than
 * this many of its longest steps.
 */
const [MARGIN_SHARE, MARGIN_STEPS] = [0.2, 2];
class Checkpoints {
    lease;
    send;
    warn;
    /** The last checkpoint sent was not stored. */
    rejected = false;
    #key;
    #latest;
    #version = 0;
    #stored = 0;
    #passedAt = -Infinity;
    #passing;
    #waiters = [];
    #polledAt = 0;
    #stepMax = 0;
    #asked = false;
    #stepped = false;
    #reported = {};
    constructor(lease, send, warn) {
        this.lease = lease;
        this.send = send;
        this.warn = warn;
        this.#key = (0, api_1.leaseKey)(lease);
        this.#latest = lease.checkpoint;
    }
    /** Whether the attempt has recorded a new checkpoint. */
    get advanced() {
        return this.#version > 0;
    }
    /** Makes state the checkpoint to send with the next extension, and returns its stored form. */
    record(state) {
        const payload = encode(state);
        if (payload.json === this.#latest?.json && payload.data === this.#latest?.data)
            return payload;
        this.#latest = payload;
        this.#version++;
        // A message for every step of a fast loop would cost more than the steps.
        if (timers_1.performance.now() - this.#passedAt >= messages_1.TICK)
            this.#pass();
        else
            this.#passing ??= (0, timers_1.setTimeout)(() => this.#pass(), messages_1.TICK);
        return payload;
    }
    /** Like record, for the cursor that a step of the iteration helper has returned. */
    recordStep(cursor) {
        const payload = this.record(cursor);
        if (!this.#stepped) {
            this.#stepped = true;
            this.send({ type: "stepped", key: this.#key });
        }
        return payload;
    }
    /** Like record, but sends it now and waits for the response. */
    async store(state) {
        this.record(state);
        await this.flush();
    }
    /** Sends the latest checkpoint, unless the server has it, and waits for the response. */
    async flush() {
        if (this.#stored === this.#version)
            return;
        let timer;
        await new Promise((resolve) => {
            this.#waiters.push({ version: this.#version, resolve });
            this.#pass();
            timer = (0, timers_1.setTimeout)(() => resolve(this.#reject(`no response in ${WAIT_MAX} ms`)), WAIT_MAX);
        });
        (0, timers_1.clearTimeout)(timer);
    }
    /**
     * Whether the usage has grown enough, since this was last true, to have spent a budget. It is
     * false while checkpoints are not stored, because the job could not yield.
     */
    takeUsageDue(used = {}) {
        const due = Object.entries(this.lease.reportUsageEvery ?? {}).some(([resource, amount]) => (used[resource] ?? 0) - (this.#reported[resource] ?? 0) >= amount);
        if (!due || this.rejected)
            return false;
        this.#reported = { ...used };
        return true;
    }
    /** Returns whether the server asks the job to yield, and tells it that the job listens. */
    poll() {
        if (!this.#polledAt)
            this.send({ type: "canYield", key: this.#key });
        const now = timers_1.performance.now(); // the time between two calls is one step
        this.#stepMax = Math.max(this.#stepMax, now - (this.#polledAt || now));
        this.#polledAt = now;
        return this.#asked;
    }
    /** Without progress this is false, so that the timeout still ends the job. */
    nearTimeout(started, timeout) {
        const left = started + timeout - this.#polledAt;
        const margin = Math.max(MARGIN_SHARE * timeout, MARGIN_STEPS * this.#stepMax);
        return this.advanced && left > 0 && left < margin;
    }
    handle(message) {
        if (message.type === "yield")
            return void (this.#asked = message.asked);
        const { version, error, again } = message;
        if (error)
            this.#reject(error);
        else
            [this.#stored, this.rejected] = [version, false];
        if (!again)
            this.#release(version);
    }
    /** Returns the checkpoint for the attempt's outcome, if it needs one. */
    finish(succeeded) {
        (0, timers_1.clearTimeout)(this.#passing);
        this.#release(Infinity);
        return succeeded || this.#stored === this.#version ? undefined : this.#latest;
    }
    #pass() {
        (0, timers_1.clearTimeout)(this.#passing);
        [this.#passing, this.#passedAt] = [undefined, timers_1.performance.now()];
        const [state, version, awaited] = [this.#latest, this.#version, this.#waiters.length > 0];
        this.send({ type: "checkpoint", key: this.#key, state, version, awaited });
    }
    #release(upTo) {
        for (const { version, resolve } of this.#waiters)
            if (version <= upTo)
                resolve();
        this.#waiters = this.#waiters.filter(({ version }) => version > upTo);
    }
    /** Logs the first of a series of checkpoints that were not stored. */
    #reject(why) {
        const message = `a checkpoint of ${this.lease.jobId} was not stored; the job continues: ${why}`;
        if (!this.rejected)
            this.warn(message);
        this.rejected = true;
    }
}
exports.Checkpoints = Checkpoints;
/** Its error fails the job unless the handler catches it. */
function encode(state) {
    try {
        const payload = (0, wire_1.encodePayload)("checkpoint", state);
        if (!payload)
            throw (0, errors_1.badField)("checkpoint", "is undefined: give a JSON value or a Uint8Array");
        const size = Buffer.byteLength(payload.json ?? payload.data, payload.json ? "utf8" : "base64");
        if (size > BYTES_MAX) {
            const remedy = "store the data elsewhere and checkpoint a reference";
            throw (0, errors_1.badField)("checkpoint", `has ${size} bytes, but the limit is ${BYTES_MAX}: ${remedy}`);
        }
        return payload;
    }
    catch (error) {
        const cause = new task_1.Fatal("a retry would produce the same checkpoint");
        throw Object.assign((0, errors_1.failedCall)(error), { cause });
    }
}
