"use strict";
// Decides whether a handler's wait is over or ends its run. The server stores a record of each wait
// and sends the records with every lease, so nothing is replayed: the handler runs again from the
// top, and a call whose wait has ended returns its record.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Waits = void 0;
const errors_1 = require("./errors");
const fan_out_1 = require("./fan-out");
const job_1 = require("./job");
const task_1 = require("./task");
const waited_1 = require("./waited");
const wire_1 = require("./wire");
const NAME = /^[A-Za-z0-9][A-Za-z0-9._:-]{0,63}$/;
const TARGETS_MAX = 1000;
const TIMEOUT_MAX = 365 * 24 * 3600000;
/** What one run of a handler knows about its waits. */
class Waits {
    lease;
    family;
    /** The first that was thrown. It stands even if the handler catches it and returns. */
    ending;
    /** The calls of `waitFor` that have not settled. */
    unsettled = new Set();
    #kinds = new Map();
    #over = new AbortController();
    constructor(lease, family) {
        this.lease = lease;
        this.family = family;
    }
    wait(name, options = {}) {
        const begun = fatalIfInvalid(() => {
            (0, errors_1.checkOptions)("a wait", options, { jobs: true, batches: true, timeout: true });
            const { jobs, batches } = options;
            const given = { jobIds: ids("jobs", jobs), batchIds: ids("batches", batches) };
            const hasTargets = jobs !== undefined || batches !== undefined;
            const kind = this.#kindOf(name, given, hasTargets ? "given jobs" : "a wake-up");
            const record = this.#find(name, kind);
            if (record && record.result !== "pending")
                return this.#result(record);
            if (!record && hasTargets && given.jobIds.length + given.batchIds.length === 0) {
                return this.#result((0, job_1.decodeWait)({ name, result: "WAIT_RESULT_FINISHED" }));
            }
            return new task_1.Waiting({ wait: encodeWait(name, record ?? given, options.timeout) });
        });
        if (begun instanceof task_1.Waiting)
            throw this.#endRun(begun);
        return begun;
    }
    waitFor(name, children, options, signal) {
        const call = { name };
        this.unsettled.add(call);
        const stop = () => this.#over.abort(signal.reason);
        if (signal.aborted)
            stop();
        signal.addEventListener("abort", stop);
        const waited = this.#fanOut(name, children, options, this.#over.signal).finally(() => {
            signal.removeEventListener("abort", stop);
            this.unsettled.delete(call);
        });
        // A missing await fails the job, and must not end the process too.
        waited.catch(() => { });
        return waited;
    }
    /** Stops the submissions that outlive the run, as in Promise.all. The next run resumes them. */
    close() {
        if (this.unsettled.size > 0)
            this.#over.abort(new Error("the handler has ended"));
    }
    async #fanOut(name, children, options, signal) {
        const record = fatalIfInvalid(() => {
            (0, errors_1.checkOptions)("a wait for children", options, { timeout: true });
            if (typeof children === "function")
                return this.#find(name, "children");
            throw (0, errors_1.badField)("children", "is not a function: give one, such as () => jobs");
        });
        if (record && record.result !== "pending")
            return this.#result(record);
        const batch = this.#batchOf(name);
        const targets = { jobIds: [], batchIds: [batch] };
        const wait = fatalIfInvalid(() => encodeWait(name, targets, options.timeout));
        try {
            if (!record)
                await new fan_out_1.FanOut(this.lease, name, batch, this.family, signal).run(children);
        }
        catch (error) {
            throw error instanceof task_1.Waiting ? this.#endRun(error) : asFatal(error);
        }
        throw this.#endRun(new task_1.Waiting({ wait }));
    }
    /** The id of the batch that the server keeps for the children of a wait. */
    #batchOf(name) {
        return `wait:${this.lease.jobId}:${name}`;
    }
    #kindOf(name, { jobIds, batchIds }, ifEmpty) {
        if (batchIds.includes(this.#batchOf(name)))
            return "children";
        return jobIds.length + batchIds.length > 0 ? "given jobs" : ifEmpty;
    }
    /** Returns the record that answers a call, or nothing if the call begins a new wait. */
    #find(name, kind) {
        if (typeof name !== "string" || !NAME.test(name)) {
            const remedy = "use 1 to 64 letters, digits and . _ : -, starting with a letter or digit";
            throw (0, errors_1.badField)("wait.name", `is "${String(name).slice(0, 80)}": ${remedy}`);
        }
        const found = this.lease.waits?.find((record) => record.name === name);
        const record = found && (0, job_1.decodeWait)(found);
        const first = this.#kinds.get(name);
        const stored = record && !this.family.supplied?.has(name);
        const earlier = stored ? this.#kindOf(name, record, "a wake-up") : first ?? kind;
        if (earlier !== kind) {
            const problem = `"${name}" is used to wait both for ${earlier} and for ${kind}`;
            throw (0, errors_1.badField)("wait.name", `${problem}: give each wait its own name`);
        }
        this.#kinds.set(name, kind);
        // A repeated call means that the wake-up was not the one that the handler needs.
        return first === "a wake-up" ? undefined : record;
    }
    #result(record) {
        const { succeeded, failed, unfinished, result } = record;
        const ends = { woken: result === "woken", timedOut: result === "timed_out" };
        const jobs = () => (0, waited_1.readJobs)(this.lease.tenant, record, this.family);
        return { succeeded, failed, unfinished, ...ends, jobs };
    }
    #endRun(signal) {
        this.ending ??= signal;
        return signal;
    }
}
exports.Waits = Waits;
function ids(field, given = []) {
    if (typeof given === "string" || typeof given?.[Symbol.iterator] !== "function") {
        throw (0, errors_1.badField)(field, "is not a list: give an array of ids or handles");
    }
    return [...given].map((item) => (0, wire_1.checkedId)(field, typeof item === "string" ? item : item?.id));
}
/**
 * Only a wait that will be sent is checked: a timeout that was computed from a fixed time is
 * negative in the run after it has passed.
 */
function encodeWait(name, { jobIds, batchIds }, timeout) {
    const count = jobIds.length + batchIds.length;
    if (count > TARGETS_MAX) {
        throw (0, errors_1.badField)("wait", `names ${count} jobs and batches: put the jobs into a batch`);
    }
    if (timeout === undefined)
        return { name, jobIds, batchIds };
    if (typeof timeout !== "number" || !(timeout > 0 && timeout <= TIMEOUT_MAX)) {
        const remedy = "give positive milliseconds of at most 365 days, or leave it out for no limit";
        throw (0, errors_1.badField)("wait.timeout", `is ${timeout}: ${remedy}`);
    }
    return { name, jobIds, batchIds, timeout: (0, wire_1.encodeDuration)("timeout", Math.max(timeout, 0.001)) };
}
/** An invalid wait or child would be invalid in a retry too. */
function asFatal(error) {
    if (!(error instanceof errors_1.FairleadError))
        return error;
    const invalid = error.code === "invalid_argument" || error.reason === "BATCH_CLASS";
    return invalid ? new task_1.Fatal(error.message) : error;
}
function fatalIfInvalid(work) {
    try {
        return work();
    }
    catch (error) {
        throw asFatal(error);
    }
}
