"use strict";
// What all tenants of a client share.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Channel = exports.RETRY_FOR_DEFAULT = void 0;
const errors_1 = require("./errors");
const retry_1 = require("./retry");
const submit_1 = require("./submit");
const timers_1 = require("./timers");
const transport_1 = require("./transport");
const turns_1 = require("./turns");
const wait_1 = require("./wait");
/** @internal */
exports.RETRY_FOR_DEFAULT = 30000;
/** The longest delay that setTimeout takes. */
const TIMEOUT_MAX = 2 ** 31 - 1;
class Channel {
    retryFor;
    tracing;
    submitter;
    waiter;
    #transport;
    #budget = new retry_1.Budget();
    #turns = new turns_1.Turns();
    #closed = false;
    constructor(endpoint, retryFor, tracing) {
        this.retryFor = retryFor;
        this.tracing = tracing;
        this.#transport = new transport_1.Transport(endpoint);
        this.submitter = new submit_1.Submitter(this.#transport, this.#budget, retryFor);
        this.waiter = new wait_1.Waiter(this.#transport);
    }
    /** Runs work until it ends or the caller gives up. Its signal aborts in both cases. */
    async within(options, work) {
        if (this.#closed)
            throw new Error("the client is closed");
        if (!options)
            return work();
        (0, errors_1.checkOptions)("a call", options, { signal: true, timeout: true });
        const { signal, timeout = Infinity } = options;
        signal?.throwIfAborted();
        (0, errors_1.inRange)("timeout", timeout, 0, Infinity);
        const over = new AbortController();
        let cancelTimeout;
        let aborted = () => { };
        try {
            return await new Promise((resolve, reject) => {
                const late = () => reject(new DOMException(`gave up after ${timeout} ms`, "TimeoutError"));
                if (timeout <= TIMEOUT_MAX)
                    cancelTimeout = (0, timers_1.startTimeout)(late, timeout);
                aborted = () => reject(signal?.reason);
                signal?.addEventListener("abort", aborted);
                work(over.signal).then(resolve, reject);
            });
        }
        finally {
            cancelTimeout?.();
            signal?.removeEventListener("abort", aborted);
            over.abort("over"); // the default reason has a stack, which costs more than the call
        }
    }
    call(tenant, to, request, options) {
        const until = timers_1.performance.now() + this.retryFor;
        const tries = async (signal) => {
            this.#budget.earn();
            for (let failures = 1, unknown = false;; failures++) {
                try {
                    const body = JSON.stringify(request);
                    const answer = await this.#transport.post(to, body, { tenant, signal });
                    return unknown ? repeated(to, answer) : answer;
                }
                catch (thrown) {
                    const error = (0, errors_1.failedCall)(thrown);
                    unknown ||= error.outcomeUnknown;
                    const delay = this.#budget.delay(timers_1.performance.now(), until, failures, error);
                    if (delay === undefined)
                        throw (0, errors_1.withOutcome)(error, unknown);
                    await (0, timers_1.sleep)(delay, undefined, { signal });
                }
            }
        };
        return this.within(options, (signal) => this.#turns.take(tenant, until, () => tries(signal)));
    }
    close() {
        this.#closed = true;
        this.#transport.close();
    }
}
exports.Channel = Channel;
/** Corrects the response to a repeat for what the try whose response was lost has done. */
function repeated(to, answer) {
    if (to !== "JobService/CancelJob")
        return answer;
    const { job } = answer;
    return job?.state === "JOB_STATE_CANCELLED" ? { ...answer, cancelled: true } : answer;
}
