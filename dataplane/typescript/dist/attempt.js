"use strict";
// Runs one handler, and turns what it returns or throws into an outcome.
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
exports.Attempt = void 0;
const api_1 = require("./api");
const causes_1 = require("./causes");
const checkpoints_1 = require("./checkpoints");
const errors_1 = require("./errors");
const intact_1 = require("./intact");
const job_1 = require("./job");
const log_1 = require("./log");
const messages_1 = require("./messages");
const task_1 = require("./task");
const timers_1 = require("./timers");
const unfinished_1 = require("./unfinished");
const waits_1 = require("./waits");
const wire = __importStar(require("./wire"));
/** How many milliseconds of usage share one message to the thread that extends leases. */
const USAGE_DELAY = 200;
/** The most of each resource in one attempt. The server rejects an outcome with more. */
const USAGE_MAX = 1e9;
const RESOURCES = "cpu_ms tokens memory_byte_ms read_bytes write_bytes network_bytes calls".split(" ");
const PROGRESS_LENGTH_MAX = 256;
/** More than any server takes. A larger result could spoil the Report that others share. */
const RESULT_BYTES_MAX = 1 << 20;
class Attempt {
    id;
    tenant;
    operation;
    class;
    contentType;
    attempt;
    attemptsMax;
    atMostOnce;
    lastAttempt;
    labels;
    deadline;
    timeout;
    started = timers_1.performance.now();
    traceparent;
    payload;
    /** Why the attempt failed, once it has. */
    error;
    /** Why the result was changed or left out, if it was. */
    resultWarning;
    /** The session has already failed the attempt, because its handler was stuck. */
    abandoned = false;
    draining = false;
    checkpoints; // made on demand: most jobs have none
    /** The runner sets it before the handler starts. */
    family;
    #lease;
    #send;
    #warn;
    #controller; // made on demand: it costs more than a short job
    #waits; // made on demand: most jobs have none
    #stopped;
    #used;
    #logger;
    #logged = false;
    #keepsLog = false;
    #usageDue = false;
    #warnedOfUsage = false;
    constructor(lease, send, warn) {
        this.id = lease.jobId;
        this.tenant = lease.tenant;
        this.operation = lease.operation;
        this.class = lease.class === "CLASS_BATCH" ? "batch" : "interactive";
        this.contentType = lease.payload?.contentType ?? "";
        this.attempt = lease.attempt;
        this.attemptsMax = lease.attemptsMax ?? Infinity;
        this.atMostOnce = lease.atMostOnce ?? false;
        this.lastAttempt = (lease.attemptsFailed ?? 0) + 1 >= this.attemptsMax;
        this.labels = lease.labels ?? {};
        this.traceparent = lease.traceparent ?? "";
        this.deadline = wire.decodeTime(lease.deadline);
        this.timeout = 1000 * parseFloat(lease.executionTimeout ?? "Infinity");
        this.#lease = lease;
        this.#send = send;
        this.#warn = warn;
    }
    get signal() {
        return (this.#controller ??= new AbortController()).signal;
    }
    get leaseKey() {
        return (0, api_1.leaseKey)(this.#lease);
    }
    get sequence() {
        return this.#lease.sequence ?? "";
    }
    get fireTime() {
        const time = new Date(this.labels["fairlead.fire-time"]);
        return Number.isNaN(time.getTime()) ? undefined : time;
    }
    get batchId() {
        return this.labels["fairlead.batch"] ?? "";
    }
    get logger() {
        return (this.#logger ??= (0, log_1.createLogger)((line) => {
            const { logBytesMax } = this.#lease;
            if (!logBytesMax)
                return;
            this.#logged = true;
            // One more than fits, so that the session sees that the log is truncated.
            const end = line.slice(-logBytesMax - 1);
            this.#send({ type: "logged", key: (0, api_1.leaseKey)(this.#lease), line: end });
        }));
    }
    // These are properties, so that a handler can destructure its task.
    progress = (fraction, text = "") => {
        const bounded = fraction > 0 ? Math.min(fraction, 1) : 0;
        const progress = { fraction: bounded, text: wire.clip(text, PROGRESS_LENGTH_MAX) };
        this.#send({ type: "progress", key: (0, api_1.leaseKey)(this.#lease), progress });
    };
    keepLog = () => void (this.#keepsLog = true);
    child = (job) => {
        if (!this.batchId)
            return job?.key ? { ...job, parent: this.id } : job;
        const batchParent = `${this.id}:${this.#lease.token}`;
        return (0, job_1.withFields)(job, { batchId: this.batchId, batchParent, class: this.#lease.class });
    };
    use = (resources) => {
        const used = (this.#used ??= Object.create(null));
        for (const [name, amount] of Object.entries(resources)) {
            if (RESOURCES.includes(name)) {
                const total = (used[name] ?? 0) + (0, errors_1.inRange)(name, amount, 0, USAGE_MAX);
                if (total > USAGE_MAX) {
                    throw (0, errors_1.badField)(name, `would total ${total}: report at most ${USAGE_MAX}`);
                }
                used[name] = total;
            }
            else if (!this.#warnedOfUsage) {
                // The server would reject the whole outcome.
                this.#warnedOfUsage = true;
                const problem = `${JSON.stringify(name.slice(0, 64))}, which is not a resource`;
                this.#warn(`${this.id} reported ${problem} and is ignored: use ${RESOURCES.join(", ")}`);
            }
        }
        if (this.#usageDue)
            return;
        this.#usageDue = true;
        (0, timers_1.setTimeout)(() => {
            this.#usageDue = false;
            this.#sendUsage();
        }, USAGE_DELAY).unref();
    };
    #sendUsage() {
        if (this.#used)
            this.#send({ type: "used", key: this.leaseKey, resources: this.#used });
    }
    checkpoint = async (state) => {
        await this.#ownCheckpoints().store(state);
        this.#controller?.signal.throwIfAborted();
    };
    shouldYield = () => {
        const checkpoints = this.#ownCheckpoints();
        const asked = checkpoints.poll();
        // Below feature level 16, a job past its deadline would expire instead of resuming.
        const inTime = !this.deadline || Date.now() < this.deadline.getTime();
        const outOfTime = this.draining || checkpoints.nearTimeout(this.started, this.timeout);
        return (outOfTime ? inTime : asked) && !checkpoints.rejected;
    };
    iterate = async (first, step) => {
        this.#controller?.signal.throwIfAborted();
        const checkpoints = this.#ownCheckpoints();
        const resumed = checkpoints.record(this.lastCheckpoint ?? first ?? null);
        let cursor = wire.decodePayload(resumed) ?? first;
        checkpoints.poll();
        for (let turnBegan = timers_1.performance.now();;) {
            const next = await step(cursor);
            if (next === undefined || next === null)
                return;
            // The usage goes with the checkpoint, and the response says whether the budget is spent.
            const usageDue = checkpoints.takeUsageDue(this.#used);
            if (usageDue)
                this.#sendUsage();
            cursor = wire.decodePayload(checkpoints.recordStep(next));
            if (usageDue)
                await checkpoints.flush();
            // Steps that never wait for I/O would keep requests from reaching this thread.
            if (timers_1.performance.now() - turnBegan > messages_1.TURN_MAX)
                turnBegan = await (0, timers_1.nextTurn)().then(now);
            this.#controller?.signal.throwIfAborted();
            if (this.shouldYield())
                throw new task_1.Yield();
        }
    };
    waitFor = (name, children, options = {}) => this.#ownWaits().waitFor(name, children, options, this.signal);
    wait = (name, options) => this.#ownWaits().wait(name, options);
    #ownWaits() {
        return (this.#waits ??= new waits_1.Waits(this.#lease, this.family));
    }
    get lastCheckpoint() {
        return wire.decodePayload(this.#lease.checkpoint);
    }
    #ownCheckpoints() {
        return (this.checkpoints ??= new checkpoints_1.Checkpoints(this.#lease, this.#send, this.#warn));
    }
    stop(reason) {
        this.#stopped ??= reason;
        (this.#controller ??= new AbortController()).abort(new task_1.Stopped(reason));
    }
    /** Never rejects. A result counts even after a stop: the work is done. */
    async run(handler) {
        let verdict;
        try {
            this.payload = wire.decodePayload(this.#lease.payload);
            verdict = this.#returned(await handler(this));
        }
        catch (error) {
            this.error = error;
            try {
                verdict = this.#threw(error);
            }
            catch {
                verdict = failure("the handler threw a value that cannot be read");
            }
        }
        this.#waits?.close();
        if (this.#logged && !this.#reportsLog(verdict)) {
            this.#send({ type: "logged", key: (0, api_1.leaseKey)(this.#lease) });
        }
        const runTime = wire.encodeDuration("runTime", timers_1.performance.now() - this.started);
        const outcome = { jobId: this.id, token: this.#lease.token, runTime, resources: this.#used };
        return { ...outcome, ...verdict, checkpoint: this.checkpoints?.finish(!!verdict.success) };
    }
    /** A handler that ended as it chose to sends its log only on request. */
    #reportsLog({ failure, release, wait }) {
        const wanted = this.#keepsLog || "fairlead.keep-log" in this.labels;
        return wanted || !!failure || !!((release || wait) && this.#stopped);
    }
    #threw(error) {
        const control = (0, causes_1.findControl)(error);
        if (control instanceof task_1.Waiting)
            return control.verdict;
        if (control instanceof task_1.Snooze || control instanceof task_1.RetryAfter) {
            const delay = wire.encodeDuration("delay", control.delay);
            if (control instanceof task_1.Snooze)
                return { release: { delay } };
            return failure((0, causes_1.describe)(error), { retryAfter: delay });
        }
        if (control instanceof task_1.Yield) {
            // Without progress, the job would yield in a busy loop.
            if (!this.checkpoints?.advanced && !this.shouldYield())
                return { release: { delay: "1s" } };
            // Without a delay, a job that runs at most once would count as interrupted.
            return { release: this.atMostOnce ? { delay: "0s" } : {} };
        }
        if (control)
            return failure((0, causes_1.describe)(error), { fatal: true });
        if (this.#stopped === "timed_out") {
            return failure(`execution time-out of ${this.timeout / 1000}s`, { timedOut: true });
        }
        // The error most likely comes from the stop, so no attempt is spent.
        return this.#stopped ? { release: {} } : failure((0, causes_1.describe)(error));
    }
    #returned(value) {
        // The job must not succeed as if its children had finished.
        if (this.#waits?.ending)
            return this.#waits.ending.verdict;
        for (const { name } of this.#waits?.unsettled ?? []) {
            const why = `the handler returned before waitFor("${name}") had settled: await it`;
            this.error = new Error(why);
            return failure(why, { fatal: true });
        }
        try {
            const result = this.#encodeResult(value);
            const size = Buffer.byteLength(value instanceof Uint8Array ? value : result?.json ?? "");
            if (size <= RESULT_BYTES_MAX)
                return { success: { result } };
            const why = "result is above 1 MiB: return a reference to it instead";
            return { success: { result: this.#withoutResult(why) } };
        }
        catch (error) {
            this.error = error;
            return failure(error.message, { fatal: true }); // a retry would end the same
        }
    }
    /** Handlers often return a library's object that nobody reads, which must not fail the job. */
    #encodeResult(value) {
        let encoded = false;
        const judge = (change) => {
            encoded = true;
            this.resultWarning = (0, intact_1.explain)(change);
            return (0, intact_1.isLoss)(change) ? change : undefined;
        };
        let result;
        try {
            result = wire.encodePayload("result", value, undefined, judge);
        }
        catch (error) {
            const rejection = (0, unfinished_1.requireFinished)(value, encoded ? "lossy" : "none");
            const why = String(error?.message ?? error);
            return this.#withoutResult(rejection ? `${why}; its first rejection was ${rejection}` : why);
        }
        (0, unfinished_1.requireFinished)(value, "stored");
        const number = encoded ? (0, intact_1.findNonFinite)(value) : undefined;
        return number ? this.#withoutResult(`result ${(0, intact_1.explain)(number)}`) : result;
    }
    #withoutResult(why) {
        this.resultWarning = `is left out: ${why}`;
        this.logger.warn(`the job succeeds without a result: ${why}`);
        this.keepLog();
        return wire.encodeResultError(why);
    }
}
exports.Attempt = Attempt;
const now = () => timers_1.performance.now();
function failure(text, more) {
    return { failure: { error: wire.clip(text, causes_1.ERROR_LENGTH_MAX), ...more } };
}
