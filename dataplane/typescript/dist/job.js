"use strict";
// Operations, the jobs made from them, and what the server says about a job.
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
exports.decodeJob = exports.decodeWait = exports.toMessage = exports.checkedSpec = exports.withFields = exports.operation = void 0;
const errors_1 = require("./errors");
const intact_1 = require("./intact");
const schema_1 = require("./schema");
const webhook_1 = require("./webhook");
const wire = __importStar(require("./wire"));
/** Sent with atMostOnce. Stored idempotency keys cover this value, so it must not change. */
const ATTEMPTS_ONCE = -1;
const OPTIONS = {
    key: true,
    class: true,
    rank: true,
    priority: true,
    delay: true,
    notBefore: true,
    deadline: true,
    timeout: true,
    attemptsMax: true,
    atMostOnce: true,
    backoff: true,
    labels: true,
    concurrency: true,
    retention: true,
    cost: true,
    resources: true,
    preemptible: true,
    budgets: true,
    batchId: true,
    after: true,
    webhook: true,
    callback: true,
    sequence: true,
    uniqueKey: true,
    uniquePolicy: true,
    delayMax: true,
    keepLog: true,
    traceparent: true,
    contentType: true,
};
/** The options that describe one job, and so cannot be an operation's defaults. */
const PER_JOB = [
    "key",
    "delay",
    "notBefore",
    "batchId",
    "after",
    "traceparent",
    "sequence",
    "uniqueKey",
    "uniquePolicy",
    "delayMax",
];
/** A job's value for one of these is merged into the default by name. */
const MERGED = ["backoff", "labels", "concurrency", "resources"];
const OPERATION_OPTIONS = { schema: true, ...OPTIONS };
for (const name of PER_JOB)
    delete OPERATION_OPTIONS[name];
/**
 * Names a kind of job, with the types of its payload and result: JSON values or a Uint8Array.
 * Applications and workers share it, so an application does not import the handler.
 */
function operation(name, definition = {}) {
    const prefix = `"operation":${JSON.stringify(wire.checkedId("operation", name))}`;
    if (typeof definition === "number")
        definition = {}; // an index, as in names.map(operation)
    (0, errors_1.checkOptions)("an operation", definition, OPERATION_OPTIONS);
    const { schema, ...defaults } = definition;
    if (schema !== undefined && typeof schema?.["~standard"]?.validate !== "function") {
        throw (0, errors_1.badField)("schema", "is not a Standard Schema: give one from Zod, Valibot or the like");
    }
    const usual = members(defaults);
    const make = (value, options) => {
        // In payloads.map(operation), the second argument is an index.
        if (typeof options === "number")
            options = undefined;
        const type = options?.contentType ?? defaults.contentType;
        const judge = (change, json) => (0, intact_1.findLoss)(value, json) ?? warnOnce(name, change);
        const payload = wire.encodePayload("job.payload", value, type, judge);
        const more = options ? members(usual ? withDefaults(options, defaults) : options) : usual;
        const fields = payload ? `${prefix},"payload":${JSON.stringify(payload)}` : prefix;
        return {
            key: options?.key,
            fields: more ? `${fields},${more}` : fields,
            operation: made,
            traceparent: options?.traceparent,
            order: options?.sequence || options?.uniqueKey ? orderOf(name, parsed(more)) : undefined,
            invalid: schema && check(schema, wire.decodePayload(payload)),
        };
    };
    const made = Object.defineProperties(make, { name: { value: name }, schema: { value: schema } });
    return made;
}
exports.operation = operation;
/** The operations whose changed payloads have caused a warning. */
const warned = new Set();
function warnOnce(name, change) {
    if (warned.has(name))
        return undefined;
    warned.add(name);
    process.emitWarning(`the payload of ${name} ${(0, intact_1.explain)(change)}`, "FairleadWarning");
    return undefined;
}
const parsed = (members) => JSON.parse(`{${members}}`);
function orderOf(operation, job) {
    const jobClass = job.class ?? "CLASS_INTERACTIVE";
    if (job.sequence)
        return JSON.stringify([jobClass, job.sequence]);
    if (job.uniquePolicy !== "UNIQUE_POLICY_REPLACE")
        return undefined;
    return JSON.stringify([jobClass, operation, job.uniqueKey]);
}
/** Returns a copy of a job with other values for some members of its message. */
function withFields(job, fields) {
    const message = { ...parsed(checkedSpec(job).fields), ...fields };
    const order = orderOf(message.operation, message);
    return { ...job, fields: JSON.stringify(message).slice(1, -1), order };
}
exports.withFields = withFields;
/** Throws at once if it can. */
function check(schema, payload) {
    const checked = (0, schema_1.validate)(schema, payload);
    if ("error" in checked)
        throw checked.error;
    if ("value" in checked)
        return undefined;
    return checked.then((result) => ("error" in result ? result.error : undefined), (cause) => Object.assign((0, errors_1.badField)("job.payload", "made its schema throw"), { cause }));
}
function checkedSpec(job) {
    if (typeof job?.fields === "string")
        return job;
    throw new TypeError("that is not a job: call an operation with a payload");
}
exports.checkedSpec = checkedSpec;
/** Returns a valid job in the API's JSON form. */
async function toMessage(job) {
    const error = await checkedSpec(job).invalid;
    if (error)
        throw error;
    return parsed(job.fields);
}
exports.toMessage = toMessage;
function withDefaults(options, defaults) {
    (0, errors_1.checkOptions)("a job", options, OPTIONS);
    const all = { ...defaults };
    if (options.atMostOnce)
        delete all.attemptsMax;
    if (options.webhook)
        delete all.callback;
    if (options.callback)
        delete all.webhook;
    for (const [name, value] of Object.entries(options))
        if (value !== undefined)
            all[name] = value;
    for (const name of MERGED) {
        if (defaults[name] && options[name])
            all[name] = { ...defaults[name], ...options[name] };
    }
    if (defaults.budgets && options.budgets) {
        all.budgets = mergedBudgets(options.budgets, defaults.budgets);
    }
    return all;
}
/** A job names each budget once, so its `shops/outlet` replaces the default `shops`. */
function mergedBudgets(own, defaults) {
    const budgetOf = (name) => name.split("/")[0];
    const named = new Set(Object.keys(own).map(budgetOf));
    const kept = Object.entries(defaults).filter(([name]) => !named.has(budgetOf(name)));
    return { ...Object.fromEntries(kept), ...own };
}
const members = (options) => JSON.stringify(encodeOptions(options)).slice(1, -1);
function encodeOptions(options) {
    (0, errors_1.checkOptions)("a job", options, OPTIONS);
    const { key, class: jobClass, rank, priority, delay, notBefore, deadline, ...rest } = options;
    const { attemptsMax, atMostOnce, backoff, ...others } = rest;
    const { timeout, concurrency, retention, contentType, webhook, ...verbatim } = others;
    if (typeof (key ?? "") !== "string")
        throw (0, errors_1.badField)("key", `is ${key}: give a string`);
    for (const name of ["attemptsMax", "cost", "backoff", "concurrency"]) {
        // The server would use its default. Null stands for that, as undefined does.
        if (!(options[name] ?? true)) {
            throw (0, errors_1.badField)(name, `is ${options[name]}: give a value above 0, or leave it out`);
        }
    }
    if (backoff)
        (0, errors_1.checkOptions)("backoff", backoff, { min: true, max: true });
    if (rest.after) {
        (0, errors_1.checkOptions)("after", rest.after, { jobIds: true, batchIds: true, runOnFailure: true });
    }
    if (priority && priority % 1000 !== 0) {
        throw (0, errors_1.badField)("priority", `is ${priority}: give a head start in steps of 1000 ms`);
    }
    const retry = {
        attemptsMax: atMostOnce && (attemptsMax || 1) === 1 ? ATTEMPTS_ONCE : attemptsMax,
        atMostOnce: atMostOnce || undefined,
        delayMin: wire.encodePositive("backoff.min", backoff?.min),
        delayMax: wire.encodePositive("backoff.max", backoff?.max),
    };
    const relative = typeof deadline === "number";
    return {
        idempotencyKey: key || undefined,
        class: wire.encodeEnum("CLASS_", jobClass),
        rank: wire.encodeEnum("RANK_", rank),
        priority: priority && priority / 1000,
        delay: wire.encodeDuration("delay", delay && Math.max(0, wire.milliseconds("delay", delay))),
        notBefore: wire.encodeTime("notBefore", notBefore),
        deadline: relative ? undefined : wire.encodeTime("deadline", deadline),
        deadlineAfter: relative ? wire.encodeDuration("deadline", notZero(deadline)) : undefined,
        executionTimeout: wire.encodePositive("timeout", timeout),
        retry: attemptsMax || atMostOnce || backoff ? retry : undefined,
        concurrencyKeys: concurrency && Object.entries(concurrency).map(([key, max]) => ({ key, max })),
        retention: wire.encodePositive("retention", retention),
        ...verbatim,
        callback: (0, webhook_1.checkedWebhook)(options),
        keepLog: options.keepLog || undefined,
        ...encodeOrdering(options),
    };
}
function encodeOrdering({ sequence, uniqueKey, uniquePolicy, delayMax }) {
    if (![undefined, "keep", "replace"].includes(uniquePolicy)) {
        throw (0, errors_1.badField)("uniquePolicy", `is ${uniquePolicy}: give "keep" or "replace"`);
    }
    // An empty one would silently lose the guarantee.
    if (sequence !== undefined)
        wire.checkedId("sequence", sequence);
    if (uniqueKey !== undefined)
        wire.checkedId("uniqueKey", uniqueKey);
    return {
        uniquePolicy: wire.encodeEnum("UNIQUE_POLICY_", uniquePolicy),
        delayMax: wire.encodePositive("delayMax", delayMax),
    };
}
/** The server would read 0 as "no deadline". */
const notZero = (ms) => (Math.abs(ms) < 0.001 ? 0.001 : ms);
function decodeAttempt(attempt) {
    return {
        number: attempt.number ?? 0,
        worker: attempt.worker ?? "",
        startTime: wire.decodeTime(attempt.startTime),
        duration: 1000 * parseFloat(attempt.duration ?? "0s"),
        outcome: wire.decodeEnum("ATTEMPT_OUTCOME_", attempt.outcome),
        error: attempt.error ?? "",
        log: attempt.log ?? "",
        logBytes: attempt.logBytes ?? 0,
        logTruncated: attempt.logTruncated ?? false,
        logDropped: attempt.logDropped ?? false,
    };
}
function decodeWait(record) {
    return {
        name: record.name ?? "",
        jobIds: record.jobIds ?? [],
        batchIds: record.batchIds ?? [],
        result: wire.decodeEnum("WAIT_RESULT_", record.result ?? "WAIT_RESULT_PENDING"),
        startTime: wire.decodeTime(record.startTime),
        timeoutTime: wire.decodeTime(record.timeoutTime),
        succeeded: Number(record.succeeded ?? 0),
        failed: Number(record.failed ?? 0),
        unfinished: Number(record.unfinished ?? 0),
    };
}
exports.decodeWait = decodeWait;
function decodeJob(job) {
    return {
        id: job.id,
        operation: job.operation ?? "",
        class: wire.decodeEnum("CLASS_", job.class),
        state: wire.decodeEnum("JOB_STATE_", job.state),
        key: job.idempotencyKey ?? "",
        labels: job.labels ?? {},
        payload: wire.decodePayload(job.payload),
        ...wire.decodeResult(job),
        resultExpired: job.resultExpired ?? false,
        error: job.error ?? "",
        progress: job.progress && { fraction: 0, text: "", ...job.progress },
        attempt: job.attempt ?? 0,
        failedAttempts: job.failedAttempts ?? 0,
        lostAttempts: job.lostAttempts ?? 0,
        worker: job.worker ?? "",
        createTime: wire.decodeTime(job.createTime),
        finishTime: wire.decodeTime(job.finishTime),
        attempts: (job.attempts ?? []).map(decodeAttempt),
        sequence: job.sequence ?? "",
        uniqueKey: job.uniqueKey ?? "",
        replacedById: job.replacedByJobId ?? "",
        waits: (job.waits ?? []).map(decodeWait),
        wakeUpPending: job.wakeUpPending ?? false,
    };
}
exports.decodeJob = decodeJob;
