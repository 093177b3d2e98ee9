"use strict";
// Job batches, which track a group of jobs and run follow-up jobs when those have finished.
var __createBinding = (this && this.__createBinding) || (Object.create ? (function(o, m, k, k2) {
    if (k2 === undefined) k2 = k;
    var desc = Object.getOwnPropertyDescriptor(m, k);
    if (!desc || ("get" in desc ? !m.__esModule : desc.writable || desc.configurable)) {
      desc = { enumerable: true, get: function() { return m[k]; } };
    }
    Object.defineProperty(o, k2, desc);
}) : (function(o, m, k, k2) {
    if (k2 === undefined) k2 = k;
    o[k2] = m[k];
}));
var __setModuleDefault = (this && this.__setModuleDefault) || (Object.create ? (function(o, v) {
    Object.defineProperty(o, "default", { enumerable: true, value: v });
}) : function(o, v) {
    o["default"] = v;
});
var __importStar = (this && this.__importStar) || function (mod) {
    if (mod && mod.__esModule) return mod;
    var result = {};
    if (mod != null) for (var k in mod) if (k !== "default" && Object.prototype.hasOwnProperty.call(mod, k)) __createBinding(result, mod, k);
    __setModuleDefault(result, mod);
    return result;
};
Object.defineProperty(exports, "__esModule", { value: true });
exports.Batch = exports.encodeBatch = void 0;
const errors_1 = require("./errors");
const job_1 = require("./job");
const parent_1 = require("./parent");
const webhook_1 = require("./webhook");
const wire = __importStar(require("./wire"));
const COUNTS = [
    "total",
    "waiting",
    "running",
    "succeeded",
    "failed",
    "cancelled",
    "expired",
    "quarantined",
];
function encodeBatch(batchId, options) {
    (0, errors_1.checkOptions)("a batch", options, { class: true, retention: true, webhook: true, callback: true });
    return {
        batchId,
        class: wire.encodeEnum("CLASS_", options.class),
        retention: wire.encodePositive("retention", options.retention),
        callback: (0, webhook_1.checkedWebhook)(options),
    };
}
exports.encodeBatch = encodeBatch;
function decodeBatch(batch) {
    const counts = COUNTS.map((name) => [name, Number(batch.counts?.[name] ?? 0)]);
    return {
        id: batch.id,
        class: wire.decodeEnum("CLASS_", batch.class),
        state: wire.decodeEnum("BATCH_STATE_", batch.state),
        counts: Object.fromEntries(counts),
        thenJobId: batch.thenJobId ?? "",
        onSuccessJobId: batch.onSuccessJobId ?? "",
        onFailureJobId: batch.onFailureJobId ?? "",
        timeLeft: batch.timeLeft ? 1000 * parseFloat(batch.timeLeft) : undefined,
    };
}
/** The handle of a job batch. A job joins it with the option `batchId`. */
class Batch {
    id;
    #channel;
    #tenant;
    /** @internal */
    constructor(channel, tenant, id) {
        this.id = id;
        this.#channel = channel;
        this.#tenant = tenant;
    }
    /** Closes the batch and submits its follow-up jobs in one step. It is safe to repeat. */
    async close(followUps = {}, options) {
        (0, errors_1.checkOptions)("closing a batch", followUps, { then: true, onSuccess: true, onFailure: true });
        const request = { batchId: this.id };
        for (const [kind, job] of Object.entries(followUps)) {
            if (job)
                request[kind] = { ...(await (0, job_1.toMessage)(job)), parentJobId: (0, parent_1.parentOf)(job) };
        }
        const to = "BatchService/CloseBatch";
        return decodeBatch((await this.#channel.call(this.#tenant, to, request, options)).batch);
    }
    /** Closes the batch for good. The server then cancels its unfinished jobs: see `wait`. */
    async cancel(options) {
        const [to, request] = ["BatchService/CancelBatch", { batchId: this.id }];
        return decodeBatch((await this.#channel.call(this.#tenant, to, request, options)).batch);
    }
    /** Deletes the batch and its jobs, once it and the jobs that depend on it have finished. */
    async delete(options) {
        const [to, request] = ["BatchService/DeleteBatch", { batchId: this.id }];
        await this.#channel.call(this.#tenant, to, request, options);
    }
    /** Fetches the batch with its counts and a forecast. */
    async info(options) {
        const [to, request] = ["BatchService/GetBatch", { batchId: this.id }];
        return decodeBatch((await this.#channel.call(this.#tenant, to, request, options)).batch);
    }
    /** Waits until the batch is closed and its jobs have finished. `state` has the outcome. */
    async wait(options) {
        const { waiter } = this.#channel;
        const done = (signal) => waiter.waitBatch(this.#tenant, this.id, signal);
        return decodeBatch(await this.#channel.within(options, done));
    }
}
exports.Batch = Batch;
