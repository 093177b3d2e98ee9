"use strict";
// What a handler gets, and what it may throw.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Snooze = exports.RetryAfter = exports.Fatal = exports.Waiting = exports.Yield = exports.Stopped = void 0;
const brand_1 = require("./brand");
const retry_after_1 = require("./retry-after");
const wire_1 = require("./wire");
/** Why a task's signal aborted. */
class Stopped extends Error {
    reason;
    name = "Stopped";
    constructor(reason) {
        super(reason);
        this.reason = reason;
    }
}
exports.Stopped = Stopped;
/** Throw it to give the slot back and resume from the last checkpoint. No attempt is spent. */
class Yield extends Error {
    name = "Yield";
}
exports.Yield = Yield;
/** Ends the run of a handler that waits. It is no failure: a `catch` should throw it again. */
class Waiting extends Error {
    name = "Waiting";
    /** @internal */
    verdict;
    /** @internal */
    constructor(verdict) {
        super(`the job waits for ${verdict.wait ? `"${verdict.wait.name}"` : "capacity"}`);
        this.verdict = verdict;
    }
}
exports.Waiting = Waiting;
/** Throw it to fail the job now: no retry can help. */
class Fatal extends Error {
    name = "Fatal";
}
exports.Fatal = Fatal;
/**
 * Throw it to retry the job after at least this many milliseconds, as for HTTP 429. It normally
 * uses an attempt and affects no other job. If several jobs are refused and few succeed, the server
 * pauses their rate budgets, or else the tenant's operation, and attempts are free during that
 * pause. To wait without using an attempt, throw `Snooze`.
 *
 * A string is the text of a Retry-After header, with seconds or a date, which gives 1 second to 1
 * day. A header that is absent or unreadable gives 1 second.
 */
class RetryAfter extends Error {
    name = "RetryAfter";
    delay;
    constructor(delay, message = "the handler asked for a retry", options) {
        super(message, options);
        delay ??= "";
        this.delay = typeof delay === "string" ? (0, retry_after_1.headerDelay)(delay, Date.now()) : bounded(delay);
    }
}
exports.RetryAfter = RetryAfter;
/** Throw it to hand the job back for some milliseconds. No attempt is spent. */
class Snooze extends Error {
    name = "Snooze";
    delay;
    constructor(delay) {
        super(`snoozed for ${delay} ms`);
        this.delay = bounded(delay);
    }
}
exports.Snooze = Snooze;
const DELAY_MAX = 365 * 24 * 3600000;
// The server reads a delay of 0 as "use the back-off".
const bounded = (delay) => Math.min(Math.max(1, (0, wire_1.milliseconds)("delay", delay)), DELAY_MAX);
(0, brand_1.brand)(Stopped, "Stopped");
(0, brand_1.brand)(Yield, "Yield");
(0, brand_1.brand)(Waiting, "Waiting");
(0, brand_1.brand)(Fatal, "Fatal");
(0, brand_1.brand)(RetryAfter, "RetryAfter", ({ delay }) => Number.isFinite(delay));
(0, brand_1.brand)(Snooze, "Snooze", ({ delay }) => Number.isFinite(delay));
