"use strict";
// Runs a handler without a server.
Object.defineProperty(exports, "__esModule", { value: true });
exports.run = void 0;
const api_1 = require("./api");
const attempt_1 = require("./attempt");
const errors_1 = require("./errors");
const job_1 = require("./job");
const log_1 = require("./log");
const supplied_waits_1 = require("./supplied-waits");
const runner_1 = require("./runner");
const timers_1 = require("./timers");
const wire_1 = require("./wire");
const worker_1 = require("./worker");
const OPTIONS = {
    tenant: true,
    attempt: true,
    lastCheckpoint: true,
    shouldYield: true,
    signal: true,
    waits: true,
};
const ATTEMPTS_DEFAULT = 25;
const TIMEOUT_DEFAULT = "3600s";
const LOG_BYTES_DEFAULT = 8 << 10;
const ignore = () => { };
/**
 * Runs one attempt of a job in this process, with a worker's middleware and failure hooks or with a
 * single handler. The payload and the result are encoded and validated as they are in production.
 * A failure in the last attempt is final here, although a server may forgive it.
 */
async function run(target, job, options = {}) {
    (0, errors_1.checkOptions)("a test run", options, OPTIONS);
    const { records, supplied } = await (0, supplied_waits_1.supply)(options.waits);
    const family = { supplied, collected: [] };
    const lease = { ...(await leaseOf(job, options)), waits: records };
    const { registry } = typeof target === "function" ? new worker_1.Worker().on(job.operation, target) : target;
    if (!(0, runner_1.findHandler)(registry.handlers, lease.operation)) {
        throw (0, errors_1.badField)("operation", `${lease.operation} has no handler: add one with on()`);
    }
    const [key, progress] = [(0, api_1.leaseKey)(lease), []];
    let checkpoint = lease.checkpoint;
    const log = new log_1.Tail(LOG_BYTES_DEFAULT);
    const receive = (message) => {
        if (message.type === "logged")
            log.add(message.line ?? "");
        if (message.type === "progress")
            progress.push(message.progress);
        if (message.type === "canYield") {
            task.checkpoints?.handle({ type: "yield", key, asked: options.shouldYield ?? false });
        }
        if (message.type !== "checkpoint")
            return;
        checkpoint = message.state;
        task.checkpoints?.handle({ type: "stored", key, version: message.version });
    };
    const task = new attempt_1.Attempt(lease, receive, ignore);
    const cancel = () => task.stop("cancelled");
    const cancelTimeout = (0, timers_1.startTimeout)(() => task.stop("timed_out"), task.timeout);
    if (options.signal?.aborted)
        cancel();
    options.signal?.addEventListener("abort", cancel);
    const runner = new runner_1.Runner(registry, { info: ignore, warn: ignore, error: ignore }, family);
    const { success, failure, release, wait, ...rest } = await runner.run(task);
    cancelTimeout();
    options.signal?.removeEventListener("abort", cancel);
    const failed = failure && (0, runner_1.isLikelyFinal)(task, failure) ? "failed" : "retry";
    await runner.conclude(key, failed === "failed");
    const delay = failure?.retryAfter ?? release?.delay;
    return {
        outcome: success ? "succeeded" : release ? "released" : wait ? "waiting" : failed,
        ...(0, wire_1.decodeResult)(success),
        error: task.error,
        delay: delay ? Math.round(1000 * parseFloat(delay)) : undefined,
        progress,
        checkpoint: (0, wire_1.decodePayload)(rest.checkpoint ?? checkpoint),
        resources: { ...rest.resources },
        log: log.fields.log,
        wait: wait && (0, supplied_waits_1.decodeWait)(wait),
        children: await Promise.all(family.collected.map(supplied_waits_1.decodeChild)),
    };
}
exports.run = run;
async function leaseOf(job, options) {
    const message = await (0, job_1.toMessage)(job);
    const attempt = (0, errors_1.inRange)("attempt", options.attempt ?? 1, 1, Infinity);
    return {
        ...message,
        jobId: "job_test",
        token: "",
        tenant: options.tenant ?? "acme",
        class: message.class ?? "CLASS_INTERACTIVE",
        attempt,
        attemptsMax: message.retry?.atMostOnce ? 1 : message.retry?.attemptsMax ?? ATTEMPTS_DEFAULT,
        atMostOnce: message.retry?.atMostOnce,
        attemptsFailed: attempt - 1,
        executionTimeout: message.executionTimeout ?? TIMEOUT_DEFAULT,
        checkpoint: (0, wire_1.encodePayload)("lastCheckpoint", options.lastCheckpoint),
        logBytesMax: LOG_BYTES_DEFAULT,
        labels: { ...message.labels, ...(message.batchId && { "fairlead.batch": message.batchId }) },
    };
}
