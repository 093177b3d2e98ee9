"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.WorkerStuck = exports.failedCall = exports.withOutcome = exports.checkOptions = exports.inRange = exports.badField = exports.fromRejection = exports.FairleadError = void 0;
const brand_1 = require("./brand");
/** A call was refused, or it got no answer. */
class FairleadError extends Error {
    code;
    name = "FairleadError";
    /** A stable word such as BACKLOG_JOBS_MAX. Empty when Fairlead itself did not answer. */
    reason = "";
    /** The field of the request that is at fault. */
    field = "";
    /** The limit that was met. `scope`, `value` and `bound` describe it. */
    limit = "";
    scope = "";
    value = 0;
    bound = 0;
    /** Milliseconds until another try makes sense, or 0. */
    retryAfter = 0;
    /** The job that already has the idempotency key. */
    existingJobId = "";
    /** The call may have been applied. Submitting again with the same key is safe. */
    outcomeUnknown = false;
    constructor(code, message, details = {}) {
        const { cause, ...fields } = details;
        super(message, cause === undefined ? undefined : { cause });
        this.code = code;
        Object.assign(this, fields);
    }
    /** Whether the same call may succeed soon. */
    get transient() {
        if (this.code === "resource_exhausted" || this.code === "aborted") {
            return this.retryAfter > 0 && this.reason !== "QUOTA";
        }
        return this.code === "unavailable" || this.code === "deadline_exceeded";
    }
}
exports.FairleadError = FairleadError;
function fromRejection(rejection) {
    // The caller never saw the request in which its job travelled, so an index would mislead.
    const own = (text = "") => text.replace(/^jobs\[\d+\]/, "job");
    return new FairleadError(rejection.code, own(rejection.message), {
        reason: rejection.reason ?? "",
        field: own(rejection.field),
        limit: rejection.limit ?? "",
        scope: rejection.scope ?? "",
        value: Number(rejection.value ?? 0),
        bound: Number(rejection.bound ?? 0),
        retryAfter: 1000 * parseFloat(rejection.retryAfter ?? "0s"),
        existingJobId: rejection.existingJobId ?? "",
        outcomeUnknown: rejection.reason === "OUTCOME_UNKNOWN",
    });
}
exports.fromRejection = fromRejection;
function badField(field, problem) {
    const details = { reason: "BAD_FIELD", field };
    return new FairleadError("invalid_argument", `${field} ${problem}`, details);
}
exports.badField = badField;
function inRange(field, value, low, high) {
    if (typeof value === "number" && value >= low && value <= high)
        return value;
    const shown = typeof value === "string" ? `the string "${value}"` : value;
    throw badField(field, `is ${shown}: give a number from ${low} to ${high}`);
}
exports.inRange = inRange;
/** JavaScript has no compiler to find a misspelt or misplaced option. */
function checkOptions(of, options, known) {
    const refuse = (problem) => badField("options", `of ${of} ${problem}: give { ${Object.keys(known).join(", ")} }`);
    if (typeof options !== "object")
        throw refuse(`are a ${typeof options}`);
    for (const name in options)
        if (!known[name])
            throw refuse(`have no "${name}"`);
}
exports.checkOptions = checkOptions;
/** Returns a copy, since the callers who share a request each get their own error. */
function withOutcome(error, outcomeUnknown) {
    const { code, message, cause } = error;
    return new FairleadError(code, message, { ...error, cause, outcomeUnknown });
}
exports.withOutcome = withOutcome;
/** For a `catch` that handles failed calls only. Anything else is thrown again. */
function failedCall(error) {
    if (error instanceof FairleadError)
        return error;
    throw error;
}
exports.failedCall = failedCall;
/** Handlers outlasted their timeouts, and only a restart of the process frees their slots. */
class WorkerStuck extends Error {
    name = "WorkerStuck";
}
exports.WorkerStuck = WorkerStuck;
(0, brand_1.brand)(FairleadError, "FairleadError");
(0, brand_1.brand)(WorkerStuck, "WorkerStuck");
