"use strict";
// Shares long polls among callers, so that thousands of waits need few connections.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Waiter = void 0;
const errors_1 = require("./errors");
const retry_1 = require("./retry");
const timers_1 = require("./timers");
const wire_1 = require("./wire");
const IDS_MAX = 1000;
/** A wait outlasts restarts and elections, and fails when the server stays away this long. */
const SILENCE_MAX = 300000;
/** Polls count against the tenant's request rate. */
const POLL_PAUSE = 20;
/** New waits gather for this long per open poll, which keeps the number of polls small. */
const GATHER_PER_POLL = 2;
/** How often a poll checks that somebody still waits for it. It keeps the process alive. */
const ABANDON_CHECK = 250;
class Waiter {
    transport;
    #length = new retry_1.PollLength();
    #gathering = new Map();
    #polls = new Map();
    constructor(transport) {
        this.transport = transport;
    }
    /** Resolves when the job has ended. After an abort it may never settle. */
    wait(tenant, id, signal) {
        return new Promise((resolve, reject) => this.#add(tenant, { id, signal, resolve, reject }));
    }
    /** Resolves when the batch is done. */
    async waitBatch(tenant, batchId, signal) {
        const ask = (timeout, options) => this.transport.post("BatchService/WaitBatch", JSON.stringify({ batchId, timeout }), options);
        for (;;) {
            const { batch, done } = await this.#poll(tenant, signal, ask);
            if (done)
                return batch;
            await (0, timers_1.sleep)(POLL_PAUSE, undefined, { signal });
        }
    }
    #add(tenant, wait) {
        if (wait.signal?.aborted || this.#gathering.get(tenant)?.push(wait))
            return;
        const waits = [wait];
        this.#gathering.set(tenant, waits);
        (0, timers_1.setTimeout)(() => {
            this.#gathering.delete(tenant);
            while (waits.length > 0)
                void this.#serve(tenant, waits.splice(0, IDS_MAX));
        }, GATHER_PER_POLL * (this.#polls.get(tenant) ?? 0));
    }
    async #serve(tenant, waits) {
        const poll = new AbortController();
        const check = () => waits.every((wait) => wait.signal?.aborted) && poll.abort();
        const checking = (0, timers_1.setInterval)(check, ABANDON_CHECK);
        this.#count(tenant, +1);
        try {
            const ids = [...new Set(waits.map((wait) => wait.id))];
            const ended = await this.#poll(tenant, poll.signal, (...call) => this.#ask(ids, ...call));
            const rest = [];
            for (const wait of waits) {
                const end = ended.get(wait.id);
                if (end instanceof errors_1.FairleadError)
                    wait.reject(end);
                else if (end)
                    wait.resolve(end);
                else
                    rest.push(wait);
            }
            if (rest.length > 0)
                await (0, timers_1.sleep)(POLL_PAUSE);
            for (const wait of rest)
                this.#add(tenant, wait);
        }
        catch (error) {
            for (const wait of waits)
                wait.reject(error);
        }
        finally {
            (0, timers_1.clearInterval)(checking);
            this.#count(tenant, -1);
        }
    }
    #count(tenant, change) {
        const polls = (this.#polls.get(tenant) ?? 0) + change;
        if (polls > 0)
            this.#polls.set(tenant, polls);
        else
            this.#polls.delete(tenant);
    }
    async #poll(tenant, signal, ask) {
        const until = timers_1.performance.now() + SILENCE_MAX;
        for (let failures = 0;;) {
            const began = timers_1.performance.now();
            try {
                const options = { tenant, signal, timeout: this.#length.ms + retry_1.TRY_TIMEOUT };
                const answer = await ask((0, wire_1.encodeDuration)("timeout", this.#length.ms), options);
                this.#length.answered(timers_1.performance.now() - began);
                return answer;
            }
            catch (thrown) {
                const error = (0, errors_1.failedCall)(thrown);
                if (!(0, retry_1.worthRetrying)(error, until - timers_1.performance.now()))
                    throw (0, errors_1.withOutcome)(error, false);
                if (this.#length.wasCut(timers_1.performance.now() - began, error))
                    continue;
                await (0, timers_1.sleep)((0, retry_1.backoff)(++failures, error.retryAfter), undefined, { signal });
            }
        }
    }
    async #ask(ids, timeout, options) {
        const ended = new Map();
        if (ids.length === 1) {
            // Cheaper for the server.
            const body = JSON.stringify({ jobId: ids[0], timeout });
            const { job, done } = await this.transport.post("JobService/WaitJob", body, options);
            return done ? ended.set(ids[0], { ...job, payload: undefined }) : ended;
        }
        const body = JSON.stringify({ jobIds: ids, timeout });
        const answer = await this.transport.post("JobService/WaitJobs", body, options);
        for (const job of answer.jobs ?? [])
            ended.set(job.id, job);
        for (const [id, rejection] of Object.entries(answer.rejections ?? {})) {
            const error = (0, errors_1.fromRejection)(rejection);
            if (!error.transient)
                ended.set(id, error);
        }
        return ended;
    }
}
exports.Waiter = Waiter;
