"use strict";
// The waits that a test sees and supplies.
Object.defineProperty(exports, "__esModule", { value: true });
exports.supply = exports.decodeChild = exports.decodeWait = void 0;
const errors_1 = require("./errors");
const job_1 = require("./job");
const wire_1 = require("./wire");
function decodeWait({ timeout, ...rest }) {
    return { ...rest, timeout: timeout ? Math.round(1000 * parseFloat(timeout)) : undefined };
}
exports.decodeWait = decodeWait;
async function decodeChild(job) {
    const { operation, payload } = await (0, job_1.toMessage)(job);
    return { job, operation, payload: (0, wire_1.decodePayload)(payload) };
}
exports.decodeChild = decodeChild;
/** Returns the records for a lease, and the jobs of each. */
async function supply(ended = {}) {
    const [records, supplied] = [[], new Map()];
    for (const [name, end] of Object.entries(ended)) {
        if (Array.isArray(end)) {
            const jobs = await Promise.all(end.map((c, i) => encodeChild(`job_test_${name}_${i}`, c)));
            supplied.set(name, jobs);
            records.push(recordOf(name, jobs));
        }
        else if (end === "woken" || end === "timed_out") {
            supplied.set(name, []);
            records.push({ name, result: (0, wire_1.encodeEnum)("WAIT_RESULT_", end) });
        }
        else {
            throw (0, errors_1.badField)("waits", `has ${end}: give "woken", "timed_out" or an array of children`);
        }
    }
    return { records, supplied };
}
exports.supply = supply;
function recordOf(name, jobs) {
    const count = (state) => `${jobs.filter((job) => job.state === state).length}`;
    const unfinished = count("JOB_STATE_READY");
    return {
        name,
        result: unfinished === "0" ? "WAIT_RESULT_FINISHED" : "WAIT_RESULT_TIMED_OUT",
        succeeded: count("JOB_STATE_SUCCEEDED"),
        failed: count("JOB_STATE_FAILED"),
        unfinished,
    };
}
async function encodeChild(id, child) {
    const state = child.unfinished ? "READY" : child.error ? "FAILED" : "SUCCEEDED";
    return {
        class: "CLASS_INTERACTIVE",
        ...(await (0, job_1.toMessage)(child.job)),
        id,
        state: `JOB_STATE_${state}`,
        result: (0, wire_1.encodePayload)("result", child.result),
        error: child.error,
    };
}
