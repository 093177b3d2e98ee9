"use strict";
// What surrounds each handler: tracing, middleware, validation, the log and the failure hooks.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Runner = exports.findHandler = exports.isLikelyFinal = void 0;
const node_async_hooks_1 = require("node:async_hooks");
const causes_1 = require("./causes");
const parent_1 = require("./parent");
const schema_1 = require("./schema");
const task_1 = require("./task");
const timers_1 = require("./timers");
/** How long an outcome waits for the failure hooks. */
const HOOKS_TIMEOUT = 5000;
/** The log line and the hooks of such a failure wait for the server, which alone decides. */
function isLikelyFinal(task, { fatal, retryAfter }) {
    return fatal === true || task.atMostOnce || (task.lastAttempt && !retryAfter);
}
exports.isLikelyFinal = isLikelyFinal;
/** Returns the handler of an operation, or else that of its longest prefix. */
function findHandler(handlers, operation) {
    let handler = handlers.get(operation);
    for (let size = operation.length; !handler && size > 0; size--) {
        handler = handlers.get(`${operation.slice(0, size)}*`);
    }
    return handler;
}
exports.findHandler = findHandler;
class Runner {
    log;
    family;
    tracing;
    #handlers = new Map();
    #hooks;
    /** The operations whose changed results have been logged. */
    #changed = new Set();
    #unanswered = new Map();
    #announcing = new Set();
    #keepingSlots = new Set();
    #hasEnded = false;
    constructor(registry, log, family, tracing) {
        this.log = log;
        this.family = family;
        this.tracing = tracing;
        this.#hooks = registry.hooks;
        for (const [name, { handler, schema }] of registry.handlers) {
            const inner = schema ? validating(schema, handler) : handler;
            this.#handlers.set(name, registry.middleware.reduceRight(around, inner));
        }
    }
    /** Never rejects. */
    run(task) {
        task.family = this.family;
        const run = () => parent_1.runningJob.run(task.id, () => this.#run(task));
        return this.tracing ? this.tracing.process(task, run) : run();
    }
    abandon(task, error) {
        task.abandoned = true;
        return this.#failed(task, new Error(error), { error });
    }
    /** A failure keeps its slot until its hooks have run, which limits how many run at once. */
    get slotsKept() {
        return this.#keepingSlots.size;
    }
    freeSlot(key) {
        this.#keepingSlots.delete(key);
    }
    /** Calls the hooks that wait for the server's answer to a failure, or that it surprises. */
    async conclude(key, jobFailed, rejected = false) {
        const failure = this.#unanswered.get(key);
        this.#unanswered.delete(key);
        // The server rejects the outcome of a last attempt that it has timed out itself.
        if (failure && (failure.likelyFinal || (jobFailed && !rejected))) {
            const announced = failure.announce(jobFailed);
            this.#announcing.add(announced);
            await announced;
            this.#announcing.delete(announced);
        }
        this.#keepingSlots.delete(key);
    }
    /** Waits for the last hooks, once no more answers can arrive. */
    async concludeAll() {
        this.#hasEnded = true;
        for (const key of this.#unanswered.keys())
            void this.conclude(key, false);
        await Promise.all(this.#announcing);
    }
    async #run(task) {
        const { operation } = task;
        const handler = findHandler(this.#handlers, operation);
        const outcome = await task.run(handler);
        if (outcome.failure) {
            if (!task.abandoned)
                await this.#failed(task, task.error, outcome.failure);
        }
        else if (task.resultWarning && !this.#changed.has(operation)) {
            this.#changed.add(operation);
            this.log.warn(`the result of ${operation} ${task.resultWarning}`);
        }
        return outcome;
    }
    async #failed(task, error, failure) {
        const context = new node_async_hooks_1.AsyncResource("FairleadFailure");
        const announce = (final) => context.runInAsyncScope(() => this.#announce(task, error, failure, final));
        const likelyFinal = isLikelyFinal(task, failure);
        this.#unanswered.set(task.leaseKey, { likelyFinal, announce });
        if (!likelyFinal || this.#hasEnded)
            await announce(false);
        else if (this.#hooks.length > 0 && !task.abandoned)
            this.#keepingSlots.add(task.leaseKey);
    }
    async #announce(task, error, failure, final) {
        const job = `${task.id} (${task.operation}, tenant ${task.tenant})`;
        const failed = `attempt ${task.attempt} of ${job} failed`;
        if (final)
            this.log.error(`${failed} permanently: ${failure.error}`);
        else
            this.log.warn(`${failed}: ${failure.error}`);
        if (this.#hooks.length === 0)
            return;
        const problem = (what) => this.log.warn(`a failure hook for ${job} ${what}`);
        const calls = this.#hooks.map(async (hook) => hook({ task, error, final }));
        const ends = calls.map((call) => call.catch((thrown) => problem(`threw ${(0, causes_1.describe)(thrown)}`)));
        await new Promise((resolve) => {
            const late = () => resolve(problem(`takes over ${HOOKS_TIMEOUT} ms`));
            const cancel = (0, timers_1.startTimeout)(late, HOOKS_TIMEOUT);
            void Promise.allSettled(ends).then(cancel).then(resolve);
        });
    }
}
exports.Runner = Runner;
function around(inner, middleware) {
    return (task) => middleware(task, async () => inner(task));
}
function validating(schema, handler) {
    return async (task) => {
        const checked = await (0, schema_1.validate)(schema, task.payload);
        if ("error" in checked)
            throw new task_1.Fatal(checked.error.message);
        task.payload = checked.value;
        return handler(task);
    };
}
