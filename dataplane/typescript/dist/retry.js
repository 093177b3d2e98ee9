"use strict";
// When to try again. Times are milliseconds, and the numbers are the same in every SDK.
Object.defineProperty(exports, "__esModule", { value: true });
exports.PollLength = exports.Budget = exports.provesAbsence = exports.resendSize = exports.rest = exports.worthRetrying = exports.backoff = exports.DELAY_MAX = exports.TRY_TIMEOUT = void 0;
exports.TRY_TIMEOUT = 10000;
exports.DELAY_MAX = 2000;
const DELAY_MIN = 50;
const REST_PER_JOB = 1;
const POLL_MIN = 2000;
const POLL_MAX = 25000;
/** Full jitter under a bound that doubles, on top of what the server asked for. */
function backoff(failures, retryAfter = 0) {
    return retryAfter + Math.random() * Math.min(exports.DELAY_MAX, DELAY_MIN * 2 ** (failures - 1));
}
exports.backoff = backoff;
function worthRetrying(error, timeLeft) {
    return error.transient && error.retryAfter < timeLeft;
}
exports.worthRetrying = worthRetrying;
/**
 * How long a tenant sends nothing, after these refusals of jobs that it will send again. Beyond its
 * rate, the jobs behind them would be refused too. No rate is lost by resting for less time than
 * its burst takes to come back.
 */
function rest(refusals) {
    const rated = refusals.filter((error) => error.limit === "submit_rate");
    if (rated.length === 0)
        return 0;
    return Math.min(REST_PER_JOB * rated.length, rated[0].bound * rated[0].retryAfter);
}
exports.rest = rest;
const RATE_LIMITS = ["submit_rate", "submit_cost_rate"];
/**
 * How many pending jobs a call sends next. `limit` rejected some of the last ones, if any. Under a
 * limit, it sends a few more than were accepted. A rate limit applies to all jobs alike. Any other
 * may block only the first jobs, so the size grows until the later ones are tried too.
 */
function resendSize(sent, accepted, limit) {
    const paced = RATE_LIMITS.includes(limit) || (limit !== "" && accepted > 0);
    return paced ? Math.floor(1.5 * accepted) + 1 : 2 * sent;
}
exports.resendSize = resendSize;
/** Whether no earlier try created the job. These limits never reject a duplicate. */
function provesAbsence({ limit }) {
    return RATE_LIMITS.includes(limit) || limit.startsWith("backlog_");
}
exports.provesAbsence = provesAbsence;
const TOKENS_PER_CALL = 0.1;
const TOKENS_PER_MS = 10 / 1000;
const TOKENS_MAX = 100;
/** A token bucket that keeps a client's retries from multiplying the load on a weak server. */
class Budget {
    #tokens = TOKENS_MAX;
    #at = 0;
    earn() {
        this.#tokens = Math.min(TOKENS_MAX, this.#tokens + TOKENS_PER_CALL);
    }
    /** Returns how long to wait before the next try, or undefined to give up. */
    delay(now, until, failures, error) {
        this.#tokens = Math.min(TOKENS_MAX, this.#tokens + TOKENS_PER_MS * (now - this.#at));
        this.#at = now;
        // A tenant that meets its own limit is told when to come back, and leaves others the budget.
        const cost = error.code === "resource_exhausted" ? 0 : 1;
        const turn = (cost * Math.max(0, 1 - this.#tokens)) / TOKENS_PER_MS;
        const left = until - now;
        if (!worthRetrying(error, left) || turn > left)
            return undefined;
        this.#tokens -= cost;
        return Math.max(turn, Math.min(left, backoff(failures, error.retryAfter)));
    }
}
exports.Budget = Budget;
/** How long a long poll waits. It shrinks behind a proxy that cuts long requests. */
class PollLength {
    ms = POLL_MAX;
    answered(took) {
        if (took >= this.ms)
            this.ms = Math.min(POLL_MAX, (this.ms * 17) / 16);
    }
    wasCut(took, error) {
        const cut = !error.reason && took > POLL_MIN && took < this.ms;
        if (cut)
            this.ms = Math.max(POLL_MIN, (took * 3) / 4);
        return cut;
    }
}
exports.PollLength = PollLength;
