"use strict";
// Finds the job whose handler submits another. The server keeps the submission's idempotency key
// for as long as that job can be retried.
Object.defineProperty(exports, "__esModule", { value: true });
exports.parentOf = exports.runningJob = void 0;
const node_async_hooks_1 = require("node:async_hooks");
const JOB_ID = /^job_[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;
/** A worker and a client may come from different copies of this package. */
const shared = globalThis;
exports.runningJob = (shared[Symbol.for("fairlead.runningJob")] ??= new node_async_hooks_1.AsyncLocalStorage());
/**
 * Returns the id, unless the job has no key or the server would reject it. `fairlead worker --exec`
 * sets the variable.
 */
function parentOf(job) {
    if (!job.key)
        return undefined;
    const id = job.parent ?? exports.runningJob.getStore() ?? process.env.FAIRLEAD_JOB_ID;
    return id && JOB_ID.test(id) ? id : undefined;
}
exports.parentOf = parentOf;
