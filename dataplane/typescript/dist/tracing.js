"use strict";
// OpenTelemetry spans with the messaging conventions, if the application has @opentelemetry/api.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Tracing = exports.findTracing = void 0;
const node_module_1 = require("node:module");
const node_path_1 = require("node:path");
const errors_1 = require("./errors");
const [KIND_PRODUCER, KIND_CONSUMER, STATUS_ERROR] = [3, 4, 2];
const STATUS_LENGTH_MAX = 256;
let installed;
/** Also looks beside the application, because this package may be linked or bundled. */
function findInstalled() {
    const own = typeof __filename === "string" ? __filename : undefined;
    for (const from of [own, process.argv[1], (0, node_path_1.join)(".", "index.js")]) {
        try {
            if (from)
                return (0, node_module_1.createRequire)((0, node_path_1.resolve)(from))("@opentelemetry/api");
        }
        catch {
            // It is optional.
        }
    }
    return false;
}
function findTracing(given) {
    if (given && typeof given.trace?.getTracer !== "function") {
        throw (0, errors_1.badField)("openTelemetry", "is not the module @opentelemetry/api: give that, or false");
    }
    if (process.env.OTEL_SDK_DISABLED?.trim().toLowerCase() === "true")
        return undefined;
    const api = given ?? (installed ??= findInstalled());
    return api ? new Tracing(api) : undefined;
}
exports.findTracing = findTracing;
/** A tracer that throws fails no submission and no job. */
function safely(work) {
    try {
        return work();
    }
    catch {
        return undefined;
    }
}
function format(span) {
    if (!span || !/[^0]/.test(span.traceId))
        return undefined;
    return `00-${span.traceId}-${span.spanId}-0${span.traceFlags & 1}`;
}
class Tracing {
    api;
    constructor(api) {
        this.api = api;
    }
    /** The trace context of the caller's active span. */
    current() {
        return safely(() => format(this.api.trace.getSpanContext(this.api.context.active())));
    }
    /** `operation` is known only for a single job. */
    send(tenant, operation, parent) {
        return safely(() => {
            const context = this.#under(this.api.context.active(), parent);
            const about = tenant ? { "fairlead.tenant": tenant } : {};
            const span = this.#start("send", operation, context, about);
            const end = (ids, error) => {
                const count = { "messaging.batch.message_count": ids.length };
                span.setAttributes(operation ? identify(ids[0]) : count);
                if (error)
                    fail(span, error, String(error));
                span.end();
            };
            const traceparent = format(span.spanContext());
            return { traceparent, end: (ids, error) => safely(() => end(ids, error)) };
        });
    }
    /** Runs an attempt in a span below its submission's span. */
    async process(task, run) {
        const started = safely(() => {
            const parent = this.#under(this.api.ROOT_CONTEXT, task.traceparent);
            const span = this.#start("process", task.operation, parent, {
                ...identify(task.id),
                "fairlead.tenant": task.tenant,
                "fairlead.class": task.class,
                "fairlead.attempt": task.attempt,
            });
            task.traceparent = format(span.spanContext()) ?? task.traceparent;
            return { span, context: this.api.trace.setSpan(parent, span) };
        });
        if (!started)
            return run();
        const { span, context } = started;
        // The context manager may throw before or after it has started the attempt.
        let running;
        const runOnce = () => (running ??= run());
        safely(() => this.api.context.with(context, runOnce).catch(() => { }));
        const outcome = await runOnce();
        safely(() => {
            const { success, failure, wait } = outcome;
            const verdict = success ? "success" : failure ? "failure" : wait ? "wait" : "release";
            span.setAttributes({ "fairlead.outcome": verdict });
            if (failure)
                fail(span, task.error, failure.error);
            span.end();
        });
        return outcome;
    }
    #under(context, traceparent = "") {
        const [, traceId, spanId, flags] = /^\w\w-(\w{32})-(\w{16})-(\w\w)/.exec(traceparent) ?? [];
        if (!traceId)
            return context;
        const remote = { traceId, spanId, traceFlags: parseInt(flags, 16), isRemote: true };
        return this.api.trace.setSpanContext(context, remote);
    }
    #start(type, operation = "", context, more) {
        const named = { "messaging.destination.name": operation, "fairlead.operation": operation };
        const attributes = {
            "messaging.system": "fairlead",
            "messaging.operation.name": type,
            "messaging.operation.type": type,
            ...(operation && named),
            ...more,
        };
        const kind = type === "send" ? KIND_PRODUCER : KIND_CONSUMER;
        // The application may register its provider after it has created a client.
        const tracer = this.api.trace.getTracer("fairlead");
        return tracer.startSpan(`${type} ${operation}`.trim(), { kind, attributes }, context);
    }
}
exports.Tracing = Tracing;
const identify = (id) => (id ? { "messaging.message.id": id, "fairlead.job": id } : {});
function fail(span, error, message) {
    span.setAttributes({ "error.type": error?.name ?? "_OTHER" });
    if (error instanceof Error)
        span.recordException(error);
    span.setStatus({ code: STATUS_ERROR, message: message.slice(0, STATUS_LENGTH_MAX) });
}
