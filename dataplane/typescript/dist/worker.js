"use strict";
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
exports.Worker = void 0;
const node_os_1 = require("node:os");
const node_path_1 = require("node:path");
const node_worker_threads_1 = require("node:worker_threads");
const channel_1 = require("./channel");
const endpoint_1 = require("./endpoint");
const errors_1 = require("./errors");
const health_1 = require("./health");
const messages_1 = require("./messages");
const runner_1 = require("./runner");
const env = __importStar(require("./settings"));
const signals_1 = require("./signals");
const slots_1 = require("./slots");
const tickets_1 = require("./tickets");
const timers_1 = require("./timers");
const tracing_1 = require("./tracing");
const wire_1 = require("./wire");
const SLOTS_MAX = 1000;
/** With fewer, the cell has no slot to keep for short jobs while long ones run. */
const SLOTS_DEFAULT_MIN = 4;
const NAME_BYTES_MAX = 128;
const GROUPS_MAX = 64;
const HOUR = 3600000;
const OPERATIONS_LOGGED_MAX = 20;
const OPTIONS = {
    ...endpoint_1.CONNECTION_OPTIONS,
    slots: true,
    prefetch: true,
    prefetchTime: true,
    name: true,
    cell: true,
    labels: true,
    group: true,
    classes: true,
    leaseDuration: true,
    drainTimeout: true,
    stopGrace: true,
    timeoutGrace: true,
    stopAtLeaseEnd: true,
    healthListen: true,
    logger: true,
};
/** Leases jobs and runs their handlers. */
class Worker {
    #options;
    #settings;
    /** @internal */
    registry = { handlers: new Map(), middleware: [], hooks: [] };
    #stop;
    /** The options with which waits submit and read children. */
    #childOptions;
    /** The worker looks for its server when it starts, in the same way as a `Client`. */
    constructor(options = {}) {
        (0, errors_1.checkOptions)("a worker", options, OPTIONS);
        const { slots = env.count("FAIRLEAD_WORKER_SLOTS", SLOTS_MAX) || defaultSlots(), prefetch = env.count("FAIRLEAD_WORKER_PREFETCH", SLOTS_MAX), prefetchTime = env.duration("FAIRLEAD_WORKER_PREFETCH_TIME", 0, 1000) ??
            (prefetch === undefined ? 4 : 0), leaseDuration = env.duration("FAIRLEAD_WORKER_LEASE", 5000, HOUR) ?? 30000, drainTimeout = env.duration("FAIRLEAD_WORKER_DRAIN_TIMEOUT", 0, 24 * HOUR), stopAtLeaseEnd = env.flag("FAIRLEAD_WORKER_STOP_AT_LEASE_END"), classes = env.list("FAIRLEAD_WORKER_CLASS"), } = options;
        if (options.classes?.length === 0) {
            throw (0, errors_1.badField)("classes", "is empty: give at least one, or leave it out for both");
        }
        this.#options = this.#childOptions = options;
        this.#settings = {
            cell: options.cell ?? env.text("FAIRLEAD_WORKER_CELL"),
            labels: options.labels
                ? Object.entries(options.labels).map(([key, value]) => `${key}=${value}`)
                : env.list("FAIRLEAD_WORKER_LABEL") ?? [],
            prefetchTime: prefetchTime === 0 ? 0 : (0, errors_1.inRange)("prefetchTime", prefetchTime, 1, 1000),
            leaseDuration: (0, errors_1.inRange)("leaseDuration", leaseDuration, 5000, HOUR),
            drainTimeout: (0, errors_1.inRange)("drainTimeout", drainTimeout ?? 30000, 0, 24 * HOUR),
            stopGrace: (0, errors_1.inRange)("stopGrace", options.stopGrace ?? 10000, 0, HOUR),
            timeoutGrace: (0, errors_1.inRange)("timeoutGrace", options.timeoutGrace ?? 10000, 0, HOUR),
            stopAtLeaseEnd: stopAtLeaseEnd ?? false,
            health: (0, health_1.parseListen)(options.healthListen ?? env.text("FAIRLEAD_WORKER_HEALTH_LISTEN")),
            offer: {
                worker: options.name ?? env.text("FAIRLEAD_WORKER_NAME") ?? defaultName(),
                slots: (0, errors_1.inRange)("slots", slots, 1, SLOTS_MAX),
                prefetch: (0, errors_1.inRange)("prefetch", prefetch ?? 2, 0, SLOTS_MAX),
                group: options.group ?? env.count("FAIRLEAD_WORKER_GROUP", GROUPS_MAX),
                classes: classes?.map((name) => (0, wire_1.encodeEnum)("CLASS_", name)),
                leaseDuration: (0, wire_1.encodeDuration)("leaseDuration", leaseDuration),
            },
        };
    }
    /**
     * Sets the handler of an operation. A name that ends in `*`, such as `mail.*`, stands for all
     * operations with that prefix. A job goes to the handler of its own operation, or else to that of
     * the longest prefix.
     */
    on(operation, handler) {
        const { name, schema } = typeof operation === "string" ? { name: operation, schema: undefined } : operation;
        const { handlers } = this.#registryFor("on(operation, handler)", handler);
        if (handlers.has(name))
            throw (0, errors_1.badField)("operation", `${name} already has a handler`);
        handlers.set(name, { handler, schema });
        return this;
    }
    /** Adds middleware around every handler. The first one added is the outermost. */
    use(middleware) {
        this.#registryFor("use((task, next) => ...)", middleware).middleware.push(middleware);
        return this;
    }
    /**
     * Adds a function that is called after each failed attempt. The worker waits for it for up to 5
     * seconds, and only logs its errors. It is not called for a job that expires or crashes a worker.
     */
    onFailure(hook) {
        this.#registryFor("onFailure((failure) => ...)", hook).hooks.push(hook);
        return this;
    }
    #registryFor(usage, added) {
        if (typeof added !== "function")
            throw new TypeError(`call ${usage}`);
        if (this.#stop)
            throw new Error("the worker is running: add handlers before it starts");
        return this.registry;
    }
    /**
     * Works until `stop` is called. Ctrl-C and SIGTERM call it, unless you pass a signal of your own.
     * Rejects with a FairleadError if the server refuses this worker for good, and with WorkerStuck
     * if half of the slots are stuck past their timeouts. If such a handler blocks the event loop,
     * the worker kills the process instead. It also does so if the loop is still blocked at the end
     * of a signal's drain.
     */
    async run({ signal } = {}) {
        if (this.#stop)
            throw new Error("the worker is already running");
        if (this.registry.handlers.size === 0) {
            throw new Error("the worker has no handler: add one with on()");
        }
        if (signal?.aborted)
            return;
        const stop = () => this.stop();
        signal?.addEventListener("abort", stop);
        const stopListening = signal ? undefined : onStopSignal(stop);
        try {
            await this.#work(!signal);
        }
        finally {
            this.#stop = undefined;
            signal?.removeEventListener("abort", stop);
            stopListening?.();
        }
    }
    /** Takes no new job and lets running ones end. A second call stops those too. */
    stop() {
        this.#stop?.();
    }
    /** @internal Returns a worker with the same handlers for another server. */
    redirected(addr, token, childToken) {
        const copy = new Worker({ ...this.#options, addr, token, cell: "" });
        copy.registry = this.registry;
        copy.#childOptions = { ...this.#options, addr, token: childToken };
        return copy;
    }
    async #work(handlesSignals) {
        const operations = [...this.registry.handlers.keys()];
        const offer = { ...this.#settings.offer, operations };
        const endpoint = (0, endpoint_1.resolve)("worker", this.#options);
        const log = logTo(this.#options.logger);
        const tracing = (0, tracing_1.findTracing)(this.#options.openTelemetry);
        // The key is the worker's own, except under `fairlead dev`, whose worker key cannot submit.
        let channel;
        const childEndpoint = () => (0, endpoint_1.resolve)("application", this.#childOptions);
        const connect = () => (channel ??= new channel_1.Channel(childEndpoint(), channel_1.RETRY_FOR_DEFAULT, tracing));
        const runner = new runner_1.Runner(this.registry, log, { connect }, tracing);
        const tickets = new tickets_1.Tickets();
        const settings = { ...this.#settings, offer, endpoint, handlesSignals };
        const thread = startSession({ ...settings, tickets: tickets.buffer });
        const send = (message) => thread.postMessage(JSON.stringify(message));
        const hidden = operations.length - OPERATIONS_LOGGED_MAX;
        const names = operations.slice(0, OPERATIONS_LOGGED_MAX).join(",");
        const offered = hidden > 0 ? `${names} and ${hidden} more` : names;
        log.info(`worker started: operations ${offered}, ${offer.slots} slots, server ${endpoint.url}`);
        const slots = new slots_1.Slots(offer.slots, runner, tickets, send);
        const clock = (0, timers_1.setInterval)(() => {
            tickets.beat();
            slots.stopLate(timers_1.performance.now());
        }, messages_1.TICK);
        this.#stop = () => {
            send({ type: "stop" });
            slots.drain();
        };
        try {
            await relay(thread, slots, log);
        }
        finally {
            (0, timers_1.clearInterval)(clock);
            slots.drain("shutdown");
            await thread.terminate();
            await runner.concludeAll();
            channel?.close();
        }
    }
}
exports.Worker = Worker;
const defaultSlots = () => Math.max(SLOTS_DEFAULT_MIN, (0, node_os_1.cpus)().length);
/** Windows and macOS allow host names that the server would reject. */
function defaultName() {
    const name = (0, node_os_1.hostname)().replace(/[^\w.:@-]/gu, "-");
    return name.replace(/^[_.:@-]+/, "").slice(0, NAME_BYTES_MAX) || "worker";
}
function startSession(workerData) {
    // The application's loaders and flags, such as --input-type, are not meant for this thread.
    const options = { workerData, execArgv: [] };
    return typeof SESSION_PROGRAM === "string"
        ? new node_worker_threads_1.Worker(SESSION_PROGRAM, { ...options, eval: true })
        : new node_worker_threads_1.Worker((0, node_path_1.join)(__dirname, "session.js"), options);
}
/** Calls stop at each SIGINT or SIGTERM that is not an echo. The result stops listening. */
function onStopSignal(stop) {
    let [last, listening] = [-Infinity, true];
    const echoLeft = () => last + signals_1.SIGNAL_ECHO - timers_1.performance.now();
    const receive = () => {
        if (!listening || echoLeft() > 0)
            return;
        last = timers_1.performance.now();
        stop();
    };
    const remove = () => process.off("SIGINT", receive).off("SIGTERM", receive);
    process.on("SIGINT", receive).on("SIGTERM", receive);
    return () => {
        listening = false;
        // Without a listener, a late echo would kill the application during its own cleanup.
        if (echoLeft() > 0)
            (0, timers_1.setTimeout)(remove, echoLeft()).unref();
        else
            remove();
    };
}
function logTo(logger) {
    const at = (level) => (message) => {
        const line = `fairlead: ${message}`;
        try {
            if (!logger)
                console[level === "error" ? "error" : "warn"](line);
            else if (logger[level])
                logger[level]?.(line);
            else if (level === "error")
                logger.warn(line);
        }
        catch {
            console.error(line); // a logger that throws must not lose a job's outcome
        }
    };
    return { info: at("info"), warn: at("warn"), error: at("error") };
}
/** Passes the session's messages on until it ends. */
function relay(thread, slots, log) {
    return new Promise((resolve, reject) => {
        thread.on("error", reject).on("message", (text) => {
            const message = JSON.parse(text);
            switch (message.type) {
                case "add":
                    return slots.add(message.leases);
                case "confirmed":
                    return slots.confirm(message.keys);
                case "recall":
                    return slots.recall(message.keys, message.reason);
                case "yield":
                case "stored":
                    return slots.attempt(message.key)?.checkpoints?.handle(message);
                case "stuck":
                    return slots.abandon(message.key, message.error);
                case "stalled":
                    return slots.freeUnanswered(message.keys);
                case "answered":
                    return slots.conclude(message.key, message.jobFailed, message.rejected);
                case "log":
                    return log[message.level](message.message);
                case "end": {
                    const { refusal, stuck } = message;
                    if (refusal)
                        reject(new errors_1.FairleadError(refusal.code, refusal.message, refusal));
                    else if (stuck)
                        reject(new errors_1.WorkerStuck(stuck));
                    else
                        resolve();
                }
            }
        });
    });
}
