var __defProp = Object.defineProperty;
var __export = (target, all) => {
  for (var name in all)
    __defProp(target, name, { get: all[name], enumerable: true });
};

// src/index.ts
var src_exports = {};
__export(src_exports, {
  Batch: () => Batch,
  BatchError: () => BatchError,
  Client: () => Client,
  FairleadError: () => FairleadError,
  Fatal: () => Fatal,
  InvalidWebhook: () => InvalidWebhook,
  Job: () => Job,
  JobFailed: () => JobFailed,
  RetryAfter: () => RetryAfter,
  Schedule: () => Schedule,
  Snooze: () => Snooze,
  Stopped: () => Stopped,
  Waiting: () => Waiting,
  Worker: () => Worker,
  WorkerStuck: () => WorkerStuck,
  Yield: () => Yield,
  insertOutbox: () => insertOutbox,
  operation: () => operation,
  outboxStatement: () => outboxStatement,
  testing: () => testing_exports,
  verifyWebhook: () => verifyWebhook
});

// src/brand.ts
function brand(kind, name, resembles) {
  const mark = Symbol.for(`fairlead.${name}`);
  Object.defineProperty(kind.prototype, mark, { value: true });
  Object.defineProperty(kind, Symbol.hasInstance, {
    value(value) {
      if (this !== kind)
        return Function.prototype[Symbol.hasInstance].call(this, value);
      return value?.[mark] === true || !!resembles && value?.name === name && resembles(value);
    }
  });
}

// src/errors.ts
var FairleadError = class extends Error {
  constructor(code, message, details = {}) {
    const { cause, ...fields } = details;
    super(message, cause === void 0 ? void 0 : { cause });
    this.code = code;
    Object.assign(this, fields);
  }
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
  /** Whether the same call may succeed soon. */
  get transient() {
    if (this.code === "resource_exhausted" || this.code === "aborted") {
      return this.retryAfter > 0 && this.reason !== "QUOTA";
    }
    return this.code === "unavailable" || this.code === "deadline_exceeded";
  }
};
function fromRejection(rejection) {
  const own = (text2 = "") => text2.replace(/^jobs\[\d+\]/, "job");
  return new FairleadError(rejection.code, own(rejection.message), {
    reason: rejection.reason ?? "",
    field: own(rejection.field),
    limit: rejection.limit ?? "",
    scope: rejection.scope ?? "",
    value: Number(rejection.value ?? 0),
    bound: Number(rejection.bound ?? 0),
    retryAfter: 1e3 * parseFloat(rejection.retryAfter ?? "0s"),
    existingJobId: rejection.existingJobId ?? "",
    outcomeUnknown: rejection.reason === "OUTCOME_UNKNOWN"
  });
}
function badField(field, problem) {
  const details = { reason: "BAD_FIELD", field };
  return new FairleadError("invalid_argument", `${field} ${problem}`, details);
}
function inRange(field, value, low, high) {
  if (typeof value === "number" && value >= low && value <= high)
    return value;
  const shown = typeof value === "string" ? `the string "${value}"` : value;
  throw badField(field, `is ${shown}: give a number from ${low} to ${high}`);
}
function checkOptions(of, options, known) {
  const refuse = (problem) => badField("options", `of ${of} ${problem}: give { ${Object.keys(known).join(", ")} }`);
  if (typeof options !== "object")
    throw refuse(`are a ${typeof options}`);
  for (const name in options)
    if (!known[name])
      throw refuse(`have no "${name}"`);
}
function withOutcome(error, outcomeUnknown) {
  const { code, message, cause } = error;
  return new FairleadError(code, message, { ...error, cause, outcomeUnknown });
}
function failedCall(error) {
  if (error instanceof FairleadError)
    return error;
  throw error;
}
var WorkerStuck = class extends Error {
  name = "WorkerStuck";
};
brand(FairleadError, "FairleadError");
brand(WorkerStuck, "WorkerStuck");

// src/intact.ts
var change = (what, remedy) => ({ path: "", what, remedy });
var { hasOwnProperty } = Object.prototype;
var LOST_KINDS = /^(Map|Set|Promise|ArrayBuffer|Blob)$/;
var PLAIN = "convert it to an array, a plain object or a string";
function findChange(value) {
  switch (typeof value) {
    case "number":
      return Number.isFinite(value) ? void 0 : change(`${value}`, "send null or a string");
    case "function":
    case "symbol":
      return change(typeof value, "leave it out");
    case "object":
      if (value === null)
        return void 0;
      if (ArrayBuffer.isView(value)) {
        const kind = Buffer.isBuffer(value) ? "Buffer" : tagOf(value);
        return change(kind, "encode it in base64, or send a Uint8Array as the whole value");
      }
      if (typeof value.toJSON !== "function")
        return inMembers(value);
      return inOwnForm(value, value.toJSON(""));
    default:
      return void 0;
  }
}
function inOwnForm(value, form) {
  if (form === null && tagOf(value) === "Date")
    return change("invalid Date", "give a valid one");
  return form === value ? inMembers(value) : findChange(form);
}
function inMembers(value) {
  if (Array.isArray(value)) {
    for (let i = 0; i < value.length; i++) {
      const item = value[i];
      if (typeof item === "string")
        continue;
      const found = item === void 0 ? change("undefined", "use null") : findChange(item);
      if (found)
        return { ...found, path: `[${i}]${found.path}` };
    }
    return void 0;
  }
  if (value.constructor !== Object || typeof value.next === "function") {
    const kind = tagOf(value);
    const empty = kind !== "Object" && Object.keys(value).length === 0;
    if (empty || /^(Error|Map|Set|Promise)$/.test(kind)) {
      return change(kind, kind === "Promise" ? "await it" : PLAIN);
    }
  }
  for (const key in value) {
    if (!hasOwnProperty.call(value, key))
      continue;
    const member = value[key];
    const found = typeof member === "string" ? void 0 : findChange(member);
    if (found)
      return { ...found, path: `.${key}${found.path}` };
  }
  return void 0;
}
var isLoss = ({ what }) => LOST_KINDS.test(what);
function findLoss(value, json) {
  if (!json.includes("{}"))
    return void 0;
  const first = findChange(value);
  if (first && isLoss(first))
    return first;
  let loss;
  JSON.stringify(value, (key, member) => {
    if (typeof member !== "object")
      return null;
    if (LOST_KINDS.test(tagOf(member)))
      loss ??= { ...change(tagOf(member), PLAIN), path: key };
    return member;
  });
  return loss;
}
function findNonFinite(value) {
  let found;
  JSON.stringify(value, (path, member) => {
    if (typeof member === "number" && !Number.isFinite(member)) {
      found ??= { ...change(`${member}`, "send null or a string"), path };
    }
    return typeof member === "object" ? member : null;
  });
  return found;
}
var tagOf = (value) => Object.prototype.toString.call(value).slice("[object ".length, -1);
function explain({ path, what, remedy }) {
  const place = path && ` in "${path.replace(/^\./, "")}"`;
  return `would not arrive intact, because JSON changes the ${what}${place}: ${remedy}`;
}

// src/schema.ts
var ISSUES_SHOWN_MAX = 5;
function validate(schema, payload) {
  const result = schema["~standard"].validate(payload);
  return "then" in result ? Promise.resolve(result).then(interpret) : interpret(result);
}
function interpret(result) {
  if (!result.issues)
    return { value: result.value };
  const shown = Array.from(result.issues, ({ message, path = [] }) => {
    const keys = Array.from(path, (part) => String(typeof part === "object" ? part.key : part));
    return keys.length > 0 ? `${keys.join(".")}: ${message}` : message;
  });
  const hidden = shown.splice(ISSUES_SHOWN_MAX).length;
  if (hidden > 0)
    shown.push(`and ${hidden} more`);
  return { error: badField("job.payload", `does not match its schema: ${shown.join("; ")}`) };
}

// src/webhook.ts
import { createHmac, timingSafeEqual } from "node:crypto";
var OPTIONS = {
  url: true,
  secret: true,
  secondSecret: true,
  authorization: true
};
var TOLERANCE = 3e5;
var InvalidWebhook = class extends Error {
  name = "InvalidWebhook";
};
function checkedWebhook(options) {
  const { webhook, callback } = options;
  if (webhook && callback)
    throw badField("callback", "is another name for webhook: give only one");
  const given = webhook ?? callback;
  if (given)
    checkOptions(webhook ? "webhook" : "callback", given, OPTIONS);
  return given;
}
function verifyWebhook(headers, body, secrets) {
  if (typeof body !== "string" && !ArrayBuffer.isView(body)) {
    throw badField("body", "is already parsed: give the request's text or bytes");
  }
  const keys = [secrets].flat().map(keyOf);
  const at = header(headers, "webhook-timestamp");
  const prefix = `${header(headers, "webhook-id")}.${at}.`;
  const signatures = header(headers, "webhook-signature").split(" ");
  const isSigned = (key) => {
    const digest = createHmac("sha256", key).update(prefix).update(body).digest("base64");
    const want = Buffer.from(`v1,${digest}`);
    const matches = (got) => got.length === want.length && timingSafeEqual(got, want);
    return signatures.some((signature) => matches(Buffer.from(signature)));
  };
  if (!keys.some(isSigned))
    throw new InvalidWebhook("the webhook is not signed with this secret");
  if (!(Math.abs(Date.now() - 1e3 * Number(at)) <= TOLERANCE)) {
    throw new InvalidWebhook("the webhook's timestamp is over 5 minutes from the current time");
  }
  return JSON.parse(Buffer.from(body).toString());
}
function header(headers, name) {
  if (typeof headers.get === "function")
    return headers.get(name) ?? "";
  return String(Object.entries(headers).find(([key]) => key.toLowerCase() === name)?.[1] ?? "");
}
function keyOf(secret = "") {
  const encoded = secret.startsWith("whsec_");
  const key = encoded ? Buffer.from(secret.slice("whsec_".length), "base64") : Buffer.from(secret);
  if (key.length >= 16 && key.length <= 256)
    return key;
  throw badField("secret", `has ${key.length} bytes: give 16 to 256`);
}
brand(InvalidWebhook, "InvalidWebhook");

// src/json.ts
import { randomUUID } from "node:crypto";
var MARK = randomUUID();
var MARKED = new RegExp(`"${MARK}(-?\\d+)"`, "g");
var STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;
function stringify(value) {
  if (!("toJSON" in BigInt.prototype)) {
    try {
      return JSON.stringify(value);
    } catch {
    }
  }
  return JSON.stringify(value, markBigint)?.replace(MARKED, "$1");
}
function markBigint(key, value) {
  const exact = typeof value === "bigint" ? value : this[key];
  return typeof exact === "bigint" ? MARK + exact : value;
}
function parse(text2) {
  if (!/\d{16}/.test(text2))
    return JSON.parse(text2);
  const marked = text2.replace(
    STRING_OR_NUMBER,
    (token) => /^-?\d+$/.test(token) && !Number.isSafeInteger(Number(token)) ? `"${MARK}${token}"` : token
  );
  return JSON.parse(
    marked,
    (_, value) => typeof value === "string" && value.startsWith(MARK) ? BigInt(value.slice(MARK.length)) : value
  );
}

// src/wire.ts
var MILLISECONDS_MAX = 1e12;
var RESULT_ERROR_TYPE = "application/vnd.fairlead.result-error";
var RESULT_ERROR_BYTES_MAX = 512;
function encodePayload(field, value, type, judge = (change2, _json) => change2) {
  if (value === void 0)
    return void 0;
  if (value instanceof Uint8Array || Buffer.isBuffer(value)) {
    return { data: Buffer.from(value).toString("base64"), contentType: type };
  }
  let problem = `it is a ${typeof value}`;
  let json;
  try {
    json = stringify(value);
  } catch (error) {
    problem = String(error);
  }
  if (json === void 0) {
    throw badField(field, `has no JSON form (${problem}): give JSON values or a Uint8Array`);
  }
  const change2 = findChange(value);
  const rejected = change2 && judge(change2, json);
  if (rejected)
    throw badField(field, explain(rejected));
  return { json };
}
function decodePayload(payload) {
  if (payload?.json !== void 0)
    return parse(payload.json);
  return payload?.data === void 0 ? void 0 : Buffer.from(payload.data, "base64");
}
function encodeResultError(why) {
  const text2 = Buffer.alloc(RESULT_ERROR_BYTES_MAX);
  const length = text2.write(why);
  return { data: text2.toString("base64", 0, length), contentType: RESULT_ERROR_TYPE };
}
function decodeResult(from) {
  const value = decodePayload(from?.result);
  if (from?.result?.contentType === RESULT_ERROR_TYPE) {
    return { result: void 0, resultError: String(value) };
  }
  return { result: value, resultError: from?.resultError ?? "" };
}
function milliseconds(field, value) {
  if (!Number.isFinite(value))
    throw badField(field, `is ${value}: give milliseconds`);
  return value;
}
function encodeDuration(field, value) {
  if (value === void 0)
    return void 0;
  if (milliseconds(field, value) <= MILLISECONDS_MAX)
    return `${(value / 1e3).toFixed(9)}s`;
  throw badField(field, `is ${value}, which looks like a timestamp: give milliseconds from now`);
}
function encodePositive(field, value) {
  const text2 = encodeDuration(field, value);
  if (text2 === void 0 || parseFloat(text2) > 0)
    return text2;
  throw badField(field, `is ${value}: give a positive duration, or leave it out for the default`);
}
function encodeTime(field, value) {
  if (value === void 0)
    return void 0;
  const text2 = value.toJSON?.();
  if (!text2)
    throw badField(field, `is ${value}: give a valid Date`);
  return text2;
}
var decodeTime = (text2) => text2 ? new Date(text2) : void 0;
var encodeEnum = (prefix, name) => name && prefix + name.toUpperCase();
function decodeEnum(prefix, name = "") {
  return name.slice(prefix.length).toLowerCase();
}
function clip(text2, lengthMax) {
  return Buffer.from(text2.slice(0, lengthMax)).toString();
}
function checkedId(field, id) {
  if (typeof id === "string" && id && clip(id, 1024) === id)
    return id;
  throw badField(field, `is ${stringify(id)?.slice(0, 60)}: give a string of 1 to 128 bytes`);
}

// src/job.ts
var ATTEMPTS_ONCE = -1;
var OPTIONS2 = {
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
  contentType: true
};
var PER_JOB = [
  "key",
  "delay",
  "notBefore",
  "batchId",
  "after",
  "traceparent",
  "sequence",
  "uniqueKey",
  "uniquePolicy",
  "delayMax"
];
var MERGED = ["backoff", "labels", "concurrency", "resources"];
var OPERATION_OPTIONS = { schema: true, ...OPTIONS2 };
for (const name of PER_JOB)
  delete OPERATION_OPTIONS[name];
function operation(name, definition = {}) {
  const prefix = `"operation":${JSON.stringify(checkedId("operation", name))}`;
  if (typeof definition === "number")
    definition = {};
  checkOptions("an operation", definition, OPERATION_OPTIONS);
  const { schema, ...defaults } = definition;
  if (schema !== void 0 && typeof schema?.["~standard"]?.validate !== "function") {
    throw badField("schema", "is not a Standard Schema: give one from Zod, Valibot or the like");
  }
  const usual = members(defaults);
  const make = (value, options) => {
    if (typeof options === "number")
      options = void 0;
    const type = options?.contentType ?? defaults.contentType;
    const judge = (change2, json) => findLoss(value, json) ?? warnOnce(name, change2);
    const payload = encodePayload("job.payload", value, type, judge);
    const more = options ? members(usual ? withDefaults(options, defaults) : options) : usual;
    const fields = payload ? `${prefix},"payload":${JSON.stringify(payload)}` : prefix;
    return {
      key: options?.key,
      fields: more ? `${fields},${more}` : fields,
      operation: made,
      traceparent: options?.traceparent,
      order: options?.sequence || options?.uniqueKey ? orderOf(name, parsed(more)) : void 0,
      invalid: schema && check(schema, decodePayload(payload))
    };
  };
  const made = Object.defineProperties(make, { name: { value: name }, schema: { value: schema } });
  return made;
}
var warned = /* @__PURE__ */ new Set();
function warnOnce(name, change2) {
  if (warned.has(name))
    return void 0;
  warned.add(name);
  process.emitWarning(`the payload of ${name} ${explain(change2)}`, "FairleadWarning");
  return void 0;
}
var parsed = (members2) => JSON.parse(`{${members2}}`);
function orderOf(operation2, job) {
  const jobClass = job.class ?? "CLASS_INTERACTIVE";
  if (job.sequence)
    return JSON.stringify([jobClass, job.sequence]);
  if (job.uniquePolicy !== "UNIQUE_POLICY_REPLACE")
    return void 0;
  return JSON.stringify([jobClass, operation2, job.uniqueKey]);
}
function withFields(job, fields) {
  const message = { ...parsed(checkedSpec(job).fields), ...fields };
  const order = orderOf(message.operation, message);
  return { ...job, fields: JSON.stringify(message).slice(1, -1), order };
}
function check(schema, payload) {
  const checked = validate(schema, payload);
  if ("error" in checked)
    throw checked.error;
  if ("value" in checked)
    return void 0;
  return checked.then(
    (result) => "error" in result ? result.error : void 0,
    (cause) => Object.assign(badField("job.payload", "made its schema throw"), { cause })
  );
}
function checkedSpec(job) {
  if (typeof job?.fields === "string")
    return job;
  throw new TypeError("that is not a job: call an operation with a payload");
}
async function toMessage(job) {
  const error = await checkedSpec(job).invalid;
  if (error)
    throw error;
  return parsed(job.fields);
}
function withDefaults(options, defaults) {
  checkOptions("a job", options, OPTIONS2);
  const all = { ...defaults };
  if (options.atMostOnce)
    delete all.attemptsMax;
  if (options.webhook)
    delete all.callback;
  if (options.callback)
    delete all.webhook;
  for (const [name, value] of Object.entries(options))
    if (value !== void 0)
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
function mergedBudgets(own, defaults) {
  const budgetOf = (name) => name.split("/")[0];
  const named = new Set(Object.keys(own).map(budgetOf));
  const kept = Object.entries(defaults).filter(([name]) => !named.has(budgetOf(name)));
  return { ...Object.fromEntries(kept), ...own };
}
var members = (options) => JSON.stringify(encodeOptions(options)).slice(1, -1);
function encodeOptions(options) {
  checkOptions("a job", options, OPTIONS2);
  const { key, class: jobClass, rank, priority, delay, notBefore, deadline, ...rest2 } = options;
  const { attemptsMax, atMostOnce, backoff: backoff2, ...others } = rest2;
  const { timeout, concurrency, retention, contentType, webhook, ...verbatim } = others;
  if (typeof (key ?? "") !== "string")
    throw badField("key", `is ${key}: give a string`);
  for (const name of ["attemptsMax", "cost", "backoff", "concurrency"]) {
    if (!(options[name] ?? true)) {
      throw badField(name, `is ${options[name]}: give a value above 0, or leave it out`);
    }
  }
  if (backoff2)
    checkOptions("backoff", backoff2, { min: true, max: true });
  if (rest2.after) {
    checkOptions("after", rest2.after, { jobIds: true, batchIds: true, runOnFailure: true });
  }
  if (priority && priority % 1e3 !== 0) {
    throw badField("priority", `is ${priority}: give a head start in steps of 1000 ms`);
  }
  const retry = {
    attemptsMax: atMostOnce && (attemptsMax || 1) === 1 ? ATTEMPTS_ONCE : attemptsMax,
    atMostOnce: atMostOnce || void 0,
    delayMin: encodePositive("backoff.min", backoff2?.min),
    delayMax: encodePositive("backoff.max", backoff2?.max)
  };
  const relative = typeof deadline === "number";
  return {
    idempotencyKey: key || void 0,
    class: encodeEnum("CLASS_", jobClass),
    rank: encodeEnum("RANK_", rank),
    priority: priority && priority / 1e3,
    delay: encodeDuration("delay", delay && Math.max(0, milliseconds("delay", delay))),
    notBefore: encodeTime("notBefore", notBefore),
    deadline: relative ? void 0 : encodeTime("deadline", deadline),
    deadlineAfter: relative ? encodeDuration("deadline", notZero(deadline)) : void 0,
    executionTimeout: encodePositive("timeout", timeout),
    retry: attemptsMax || atMostOnce || backoff2 ? retry : void 0,
    concurrencyKeys: concurrency && Object.entries(concurrency).map(([key2, max]) => ({ key: key2, max })),
    retention: encodePositive("retention", retention),
    ...verbatim,
    callback: checkedWebhook(options),
    keepLog: options.keepLog || void 0,
    ...encodeOrdering(options)
  };
}
function encodeOrdering({ sequence, uniqueKey, uniquePolicy, delayMax }) {
  if (![void 0, "keep", "replace"].includes(uniquePolicy)) {
    throw badField("uniquePolicy", `is ${uniquePolicy}: give "keep" or "replace"`);
  }
  if (sequence !== void 0)
    checkedId("sequence", sequence);
  if (uniqueKey !== void 0)
    checkedId("uniqueKey", uniqueKey);
  return {
    uniquePolicy: encodeEnum("UNIQUE_POLICY_", uniquePolicy),
    delayMax: encodePositive("delayMax", delayMax)
  };
}
var notZero = (ms) => Math.abs(ms) < 1e-3 ? 1e-3 : ms;
function decodeAttempt(attempt) {
  return {
    number: attempt.number ?? 0,
    worker: attempt.worker ?? "",
    startTime: decodeTime(attempt.startTime),
    duration: 1e3 * parseFloat(attempt.duration ?? "0s"),
    outcome: decodeEnum("ATTEMPT_OUTCOME_", attempt.outcome),
    error: attempt.error ?? "",
    log: attempt.log ?? "",
    logBytes: attempt.logBytes ?? 0,
    logTruncated: attempt.logTruncated ?? false,
    logDropped: attempt.logDropped ?? false
  };
}
function decodeWait(record) {
  return {
    name: record.name ?? "",
    jobIds: record.jobIds ?? [],
    batchIds: record.batchIds ?? [],
    result: decodeEnum("WAIT_RESULT_", record.result ?? "WAIT_RESULT_PENDING"),
    startTime: decodeTime(record.startTime),
    timeoutTime: decodeTime(record.timeoutTime),
    succeeded: Number(record.succeeded ?? 0),
    failed: Number(record.failed ?? 0),
    unfinished: Number(record.unfinished ?? 0)
  };
}
function decodeJob(job) {
  return {
    id: job.id,
    operation: job.operation ?? "",
    class: decodeEnum("CLASS_", job.class),
    state: decodeEnum("JOB_STATE_", job.state),
    key: job.idempotencyKey ?? "",
    labels: job.labels ?? {},
    payload: decodePayload(job.payload),
    ...decodeResult(job),
    resultExpired: job.resultExpired ?? false,
    error: job.error ?? "",
    progress: job.progress && { fraction: 0, text: "", ...job.progress },
    attempt: job.attempt ?? 0,
    failedAttempts: job.failedAttempts ?? 0,
    lostAttempts: job.lostAttempts ?? 0,
    worker: job.worker ?? "",
    createTime: decodeTime(job.createTime),
    finishTime: decodeTime(job.finishTime),
    attempts: (job.attempts ?? []).map(decodeAttempt),
    sequence: job.sequence ?? "",
    uniqueKey: job.uniqueKey ?? "",
    replacedById: job.replacedByJobId ?? "",
    waits: (job.waits ?? []).map(decodeWait),
    wakeUpPending: job.wakeUpPending ?? false
  };
}

// src/parent.ts
import { AsyncLocalStorage } from "node:async_hooks";
var JOB_ID = /^job_[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;
var shared = globalThis;
var runningJob = shared[Symbol.for("fairlead.runningJob")] ??= new AsyncLocalStorage();
function parentOf(job) {
  if (!job.key)
    return void 0;
  const id = job.parent ?? runningJob.getStore() ?? process.env.FAIRLEAD_JOB_ID;
  return id && JOB_ID.test(id) ? id : void 0;
}

// src/batch.ts
var COUNTS = [
  "total",
  "waiting",
  "running",
  "succeeded",
  "failed",
  "cancelled",
  "expired",
  "quarantined"
];
function encodeBatch(batchId, options) {
  checkOptions("a batch", options, { class: true, retention: true, webhook: true, callback: true });
  return {
    batchId,
    class: encodeEnum("CLASS_", options.class),
    retention: encodePositive("retention", options.retention),
    callback: checkedWebhook(options)
  };
}
function decodeBatch(batch) {
  const counts = COUNTS.map((name) => [name, Number(batch.counts?.[name] ?? 0)]);
  return {
    id: batch.id,
    class: decodeEnum("CLASS_", batch.class),
    state: decodeEnum("BATCH_STATE_", batch.state),
    counts: Object.fromEntries(counts),
    thenJobId: batch.thenJobId ?? "",
    onSuccessJobId: batch.onSuccessJobId ?? "",
    onFailureJobId: batch.onFailureJobId ?? "",
    timeLeft: batch.timeLeft ? 1e3 * parseFloat(batch.timeLeft) : void 0
  };
}
var Batch = class {
  /** @internal */
  constructor(channel, tenant, id) {
    this.id = id;
    this.#channel = channel;
    this.#tenant = tenant;
  }
  #channel;
  #tenant;
  /** Closes the batch and submits its follow-up jobs in one step. It is safe to repeat. */
  async close(followUps = {}, options) {
    checkOptions("closing a batch", followUps, { then: true, onSuccess: true, onFailure: true });
    const request2 = { batchId: this.id };
    for (const [kind, job] of Object.entries(followUps)) {
      if (job)
        request2[kind] = { ...await toMessage(job), parentJobId: parentOf(job) };
    }
    const to = "BatchService/CloseBatch";
    return decodeBatch((await this.#channel.call(this.#tenant, to, request2, options)).batch);
  }
  /** Closes the batch for good. The server then cancels its unfinished jobs: see `wait`. */
  async cancel(options) {
    const [to, request2] = ["BatchService/CancelBatch", { batchId: this.id }];
    return decodeBatch((await this.#channel.call(this.#tenant, to, request2, options)).batch);
  }
  /** Deletes the batch and its jobs, once it and the jobs that depend on it have finished. */
  async delete(options) {
    const [to, request2] = ["BatchService/DeleteBatch", { batchId: this.id }];
    await this.#channel.call(this.#tenant, to, request2, options);
  }
  /** Fetches the batch with its counts and a forecast. */
  async info(options) {
    const [to, request2] = ["BatchService/GetBatch", { batchId: this.id }];
    return decodeBatch((await this.#channel.call(this.#tenant, to, request2, options)).batch);
  }
  /** Waits until the batch is closed and its jobs have finished. `state` has the outcome. */
  async wait(options) {
    const { waiter } = this.#channel;
    const done = (signal) => waiter.waitBatch(this.#tenant, this.id, signal);
    return decodeBatch(await this.#channel.within(options, done));
  }
};

// src/api.ts
var BATCH_ITEMS_MAX = 500;
var BATCH_BYTES_MAX = 1 << 20;
var leaseKey = (ref) => ref.jobId + ref.token;

// src/retry.ts
var TRY_TIMEOUT = 1e4;
var DELAY_MAX = 2e3;
var DELAY_MIN = 50;
var REST_PER_JOB = 1;
var POLL_MIN = 2e3;
var POLL_MAX = 25e3;
function backoff(failures, retryAfter = 0) {
  return retryAfter + Math.random() * Math.min(DELAY_MAX, DELAY_MIN * 2 ** (failures - 1));
}
function worthRetrying(error, timeLeft) {
  return error.transient && error.retryAfter < timeLeft;
}
function rest(refusals) {
  const rated = refusals.filter((error) => error.limit === "submit_rate");
  if (rated.length === 0)
    return 0;
  return Math.min(REST_PER_JOB * rated.length, rated[0].bound * rated[0].retryAfter);
}
var RATE_LIMITS = ["submit_rate", "submit_cost_rate"];
function resendSize(sent, accepted, limit) {
  const paced = RATE_LIMITS.includes(limit) || limit !== "" && accepted > 0;
  return paced ? Math.floor(1.5 * accepted) + 1 : 2 * sent;
}
function provesAbsence({ limit }) {
  return RATE_LIMITS.includes(limit) || limit.startsWith("backlog_");
}
var TOKENS_PER_CALL = 0.1;
var TOKENS_PER_MS = 10 / 1e3;
var TOKENS_MAX = 100;
var Budget = class {
  #tokens = TOKENS_MAX;
  #at = 0;
  earn() {
    this.#tokens = Math.min(TOKENS_MAX, this.#tokens + TOKENS_PER_CALL);
  }
  /** Returns how long to wait before the next try, or undefined to give up. */
  delay(now2, until, failures, error) {
    this.#tokens = Math.min(TOKENS_MAX, this.#tokens + TOKENS_PER_MS * (now2 - this.#at));
    this.#at = now2;
    const cost = error.code === "resource_exhausted" ? 0 : 1;
    const turn = cost * Math.max(0, 1 - this.#tokens) / TOKENS_PER_MS;
    const left = until - now2;
    if (!worthRetrying(error, left) || turn > left)
      return void 0;
    this.#tokens -= cost;
    return Math.max(turn, Math.min(left, backoff(failures, error.retryAfter)));
  }
};
var PollLength = class {
  ms = POLL_MAX;
  answered(took) {
    if (took >= this.ms)
      this.ms = Math.min(POLL_MAX, this.ms * 17 / 16);
  }
  wasCut(took, error) {
    const cut = !error.reason && took > POLL_MIN && took < this.ms;
    if (cut)
      this.ms = Math.max(POLL_MIN, took * 3 / 4);
    return cut;
  }
};

// src/submit.ts
import { randomUUID as randomUUID2 } from "node:crypto";

// src/timers.ts
import * as hooks from "node:perf_hooks";
import * as timers from "node:timers";
import * as promises from "node:timers/promises";
var { clearInterval, clearTimeout, setImmediate, setInterval, setTimeout } = timers;
var { setImmediate: nextTurn, setTimeout: sleep } = promises;
var { performance: performance2 } = hooks;
var { nextTick } = process;
var { queueMicrotask } = globalThis;
function startTimeout(expire, delay) {
  const real = setTimeout(expire, delay);
  const { setTimeout: setMock, clearTimeout: clearMock } = globalThis;
  const mock = setMock === setTimeout ? void 0 : setMock(expire, delay);
  return () => {
    clearTimeout(real);
    if (mock !== void 0)
      clearMock(mock);
  };
}

// src/transport.ts
import * as http2 from "node:http";
import * as https2 from "node:https";
import { urlToHttpOptions as urlToHttpOptions2 } from "node:url";

// src/details.ts
function findRejection(details) {
  const detail = details.find(({ type }) => /(^|\/)fairlead\.v1\.Rejection$/.test(type));
  const fields = decode(Buffer.from(detail.value, "base64"));
  const text2 = (number) => fields.get(number)?.toString();
  const delay = decode(fields.get(9) ?? Buffer.alloc(0));
  if (!text2(1))
    throw new Error("the rejection has no code");
  return {
    code: text2(1),
    reason: text2(2),
    message: text2(3) ?? "",
    field: text2(4),
    limit: text2(5),
    scope: text2(6),
    value: text2(7),
    bound: text2(8),
    retryAfter: `${(Number(delay.get(1) ?? 0) + Number(delay.get(2) ?? 0) / 1e9).toFixed(9)}s`,
    existingJobId: text2(10)
  };
}
function decode(data) {
  let at = 0;
  const bytes = (length) => {
    if (length < 0 || at + length > data.length)
      throw new Error("the message is truncated");
    return data.subarray(at, at += length);
  };
  const varint = () => {
    for (let value = 0n, shift = 0n; shift < 70n; shift += 7n) {
      const [byte] = bytes(1);
      value |= BigInt(byte & 127) << shift;
      if (byte < 128)
        return BigInt.asIntN(64, value);
    }
    throw new Error("a varint is too long");
  };
  const byWireType = {
    0: varint,
    1: () => bytes(8),
    2: () => bytes(Number(varint())),
    5: () => bytes(4)
  };
  const fields = /* @__PURE__ */ new Map();
  while (at < data.length) {
    const tag = Number(varint());
    fields.set(tag >> 3, byWireType[tag & 7]());
  }
  return fields;
}

// src/proxy.ts
import * as http from "node:http";
import * as https from "node:https";
import { BlockList, isIP } from "node:net";
import { urlToHttpOptions } from "node:url";
var isLoopback = (url) => /^(localhost|127(\.\d+){3}|\[::1\])$/.test(url.hostname);
function findProxy(server2, given, env = process.env) {
  if (given === false)
    return void 0;
  if (given)
    return parseProxy("proxy", given);
  const name = server2.protocol === "https:" ? "HTTPS_PROXY" : "HTTP_PROXY";
  const proxy = env[name] || env[name.toLowerCase()];
  if (!proxy || isLoopback(server2))
    return void 0;
  const exceptions = (env.NO_PROXY || env.no_proxy)?.toLowerCase().match(/[^,\s]+/g) ?? [];
  return exceptions.some((entry) => covers(entry, server2)) ? void 0 : parseProxy(name, proxy);
}
function parseProxy(setting, text2) {
  try {
    const url = new URL(text2.includes("://") ? text2 : `http://${text2}`);
    proxyRequest(url.href);
    if (/^https?:$/.test(url.protocol))
      return url.href;
  } catch {
  }
  const remedy = "give one like http://proxy.example.com:3128, or list the server in NO_PROXY";
  throw badField(setting, `is not the URL of an HTTP proxy: ${remedy}`);
}
function covers(entry, server2) {
  if (entry === "*")
    return true;
  const host = server2.hostname.replace(/^\[|\]$/g, "");
  if (entry.includes("/"))
    return inNetwork(host, entry);
  const [, name = entry, port] = !isIP(entry) && /^\[?(.+?)\]?(?::(\d+))?$/.exec(entry) || [];
  if (port && port !== (server2.port || (server2.protocol === "https:" ? "443" : "80")))
    return false;
  if (isIP(host))
    return host === name;
  return host === name || host.endsWith(name.replace(/^\*?\.?/, "."));
}
function inNetwork(host, network) {
  const [address, bits] = network.split("/");
  const family = isIP(host) === 6 ? "ipv6" : "ipv4";
  try {
    const list2 = new BlockList();
    list2.addSubnet(address, Number(bits), family);
    return list2.check(host, family);
  } catch {
    return false;
  }
}
function proxyRequest(proxy) {
  const { protocol, hostname: hostname2, port, auth } = urlToHttpOptions(new URL(proxy));
  const headers = {};
  if (auth)
    headers["Proxy-Authorization"] = `Basic ${Buffer.from(auth).toString("base64")}`;
  const servername = isIP(hostname2) ? "" : hostname2;
  return { protocol, hostname: hostname2, port, servername, headers };
}
var TunnelError = class extends Error {
};
function tunnel(agent, proxy, server2) {
  const connector = agent;
  const startTls = connector.createConnection.bind(agent);
  const path = `${server2.hostname}:${server2.port || 443}`;
  const target = { ...proxyRequest(proxy), method: "CONNECT", path, agent: false };
  target.headers.Host = path;
  connector.createConnection = (options, done) => {
    const request2 = (target.protocol === "https:" ? https : http).request(target);
    const timer = setTimeout(() => request2.destroy(new Error("timed out")), TRY_TIMEOUT);
    const fail2 = (why) => {
      clearTimeout(timer);
      done(new TunnelError(`the proxy ${new URL(proxy).host} failed: ${why}`));
    };
    request2.on("error", (error) => fail2(error.message || `${error.code}`));
    request2.on("connect", ({ statusCode = 0 }, socket) => {
      if (statusCode < 200 || statusCode > 299) {
        socket.destroy();
        return fail2(`HTTP ${statusCode}`);
      }
      clearTimeout(timer);
      try {
        done(null, startTls({ ...options, socket: socket.setNoDelay() }, done));
      } catch (error) {
        socket.destroy();
        done(error);
      }
    });
    request2.end();
  };
}

// src/retry-after.ts
var [DELAY_MIN2, DELAY_MAX2] = [1e3, 24 * 36e5];
function headerDelay(text2, now2) {
  return Math.min(Math.max(DELAY_MIN2, headerMilliseconds(text2, now2)), DELAY_MAX2);
}
function headerMilliseconds(text2, now2) {
  return Math.max(0, parse2(text2.trim(), now2) || 0);
}
function parse2(text2, now2) {
  if (/^\d+(\.\d+)?$/.test(text2))
    return 1e3 * Number(text2);
  if (!/\d\d:\d\d:\d\d/.test(text2) || /:\d\d:\d\d(\.\d+)?$/.test(text2))
    return NaN;
  return Date.parse(/ \d{4}$/.test(text2) ? `${text2} GMT` : text2) - now2;
}

// src/transport.ts
var POOL = { keepAlive: true, maxFreeSockets: 16, timeout: 3e4, noDelay: true };
var AGE_MIN = 250;
var FOREIGN = "not a Fairlead response";
var Transport = class {
  #url;
  #agent;
  #target;
  #prefix;
  #headers;
  #idleSince = /* @__PURE__ */ new WeakMap();
  constructor(endpoint, cell) {
    const url = new URL(endpoint.url);
    const { tls, proxy } = endpoint;
    const { protocol, hostname: hostname2, port } = urlToHttpOptions2(url);
    this.#url = endpoint.url;
    const forwarder = proxy && !tls ? proxyRequest(proxy) : void 0;
    const peer = forwarder ?? { protocol, hostname: hostname2, port };
    const secure = peer.protocol === "https:";
    this.#agent = secure ? new https2.Agent({ ...POOL, ...tls }) : new http2.Agent(POOL);
    this.#agent.on("free", (socket) => this.#idleSince.set(socket, performance2.now()));
    if (proxy && tls)
      tunnel(this.#agent, proxy, url);
    this.#target = { ...peer, method: "POST", agent: this.#agent };
    this.#prefix = `${forwarder ? endpoint.url : url.pathname.replace(/\/$/, "")}/fairlead.v1.`;
    this.#headers = {
      ...forwarder && { ...forwarder.headers, Host: url.host },
      Authorization: `Bearer ${endpoint.token}`,
      "User-Agent": "fairlead-node",
      "Content-Type": "application/json",
      "Connect-Protocol-Version": "1",
      "Accept-Encoding": "identity"
    };
    if (cell)
      this.#headers["Fairlead-Cell"] = encodeURIComponent(cell);
  }
  /** Resolves with the server's answer. Rejects with a FairleadError, or the signal's reason. */
  async post(to, body, options) {
    const { tenant, cell, signal, jobs, timeout = TRY_TIMEOUT } = options;
    signal?.throwIfAborted();
    const path = this.#prefix + to;
    const request2 = http2.request({ ...this.#target, path, headers: this.#headers, signal });
    if (tenant)
      request2.setHeader("Fairlead-Tenant", encodeURIComponent(tenant));
    if (cell)
      request2.setHeader("Fairlead-Cell", encodeURIComponent(cell));
    const late = () => request2.destroy(new Error(`timed out after ${Math.round(timeout)} ms`));
    const timer = setTimeout(late, timeout);
    const began = performance2.now();
    if (jobs?.some((job) => began - job.began >= AGE_MIN)) {
      const ages = jobs.map((job) => Math.max(0, Math.floor(began - job.began)));
      request2.setHeader("Fairlead-Age-Ms", ages.join());
    }
    let response;
    try {
      response = await exchange(request2, body);
    } catch (error) {
      this.#closeIdle(signal?.aborted ? began : Infinity);
      signal?.throwIfAborted();
      throw this.#unanswered(request2, error);
    } finally {
      clearTimeout(timer);
    }
    signal?.throwIfAborted();
    return interpret2(response);
  }
  /** Closes the idle connections now, and the others when their calls end. */
  close() {
    this.#agent.maxFreeSockets = 0;
    this.#closeIdle(Infinity);
  }
  #closeIdle(unusedSince) {
    for (const socket of Object.values(this.#agent.freeSockets).flat()) {
      if (socket && (this.#idleSince.get(socket) ?? 0) <= unusedSince)
        socket.destroy();
    }
  }
  #unanswered(request2, error) {
    const why = error.message || error.code;
    if (request2.socket?.authorizationError) {
      return new FairleadError(
        "unauthenticated",
        `the certificate of ${this.#url} is not trusted (${why}): check the address, and give the cluster's ca.crt as caFile or FAIRLEAD_CA_FILE`,
        { cause: error }
      );
    }
    const unsent = error.code === "ECONNREFUSED" || error.syscall === "getaddrinfo" || error instanceof TunnelError;
    const message = `${unsent ? "cannot connect to" : "no answer from"} ${this.#url}: ${why}`;
    return new FairleadError("unavailable", message, { outcomeUnknown: !unsent, cause: error });
  }
};
function exchange(request2, body) {
  return new Promise((resolve3, reject) => {
    request2.on("error", reject).on("response", (head) => {
      const chunks = [];
      head.on("data", (chunk) => chunks.push(chunk));
      head.on("error", reject).on("end", () => resolve3({ head, chunks }));
    });
    request2.end(body);
  });
}
function interpret2({ head, chunks }) {
  const status = head.statusCode ?? 0;
  const text2 = Buffer.concat(chunks).toString();
  let refusal;
  try {
    const answer = JSON.parse(text2);
    if (status === 200 && answer && typeof answer === "object")
      return answer;
    refusal = fromRejection(findRejection(answer.details));
  } catch {
    const asked = headerMilliseconds(head.headers["retry-after"] ?? "", Date.now());
    refusal = foreign(`HTTP ${status} ${JSON.stringify(text2.slice(0, 160).trim())}`, {
      outcomeUnknown: status < 300 || status >= 500,
      retryAfter: Math.min(asked, DELAY_MAX)
      // a proxy can only guess
    });
  }
  throw refusal;
}
function foreign(what, details) {
  const message = `${FOREIGN} (${what}): check the address and any proxy`;
  return new FairleadError("unavailable", message, { outcomeUnknown: true, ...details });
}

// src/submit.ts
var EARLIER_JOB_REJECTED = "EARLIER_JOB_REJECTED";
function afterRejection() {
  const message = "an earlier job of the same sequence or unique key was not accepted";
  const reason = EARLIER_JOB_REJECTED;
  return new FairleadError("aborted", `${message}: submit it first`, { reason });
}
var Submission = class {
  /** `failed` has the order keys of the call's jobs that were not accepted. */
  constructor(specs, size, { signal, traceparent, stopsAtLimit = false }, failed2, progress) {
    this.size = size;
    this.failed = failed2;
    this.progress = progress;
    const prefix = randomUUID2();
    const began = performance2.now();
    const trace = traceparent ? `,"traceparent":${JSON.stringify(traceparent)}` : "";
    this.signal = signal;
    this.#stopsAtLimit = stopsAtLimit;
    this.pending = specs.map((spec, index) => {
      const { key, fields, order, traceparent: own } = spec;
      const parentId = parentOf(spec);
      const parent = parentId ? `,"parentJobId":"${parentId}"` : "";
      const retryKey = key ? "" : `,"idempotencyKey":"${prefix}${index}","retryKey":true`;
      const text2 = `{${fields}${retryKey}${parent}${own === void 0 ? trace : ""}}`;
      if (order)
        this.orders.add(order);
      return { index, text: text2, order, began, unknown: false };
    });
    this.done = new Promise((resolve3) => this.#resolve = resolve3);
    if (specs.some((spec) => spec.invalid)) {
      this.invalid = Promise.all(specs.map((spec) => spec.invalid));
    }
  }
  results = [];
  done;
  pending;
  /** The order keys of its jobs. */
  orders = /* @__PURE__ */ new Set();
  until = 0;
  failures = 0;
  /** An error that outlasted the time for retries. */
  gaveUp;
  signal;
  /** The verdicts of asynchronous schemas on the payloads, if there are any. */
  invalid;
  #stopsAtLimit;
  #resendSize = Infinity;
  #resolve;
  /** The order keys of the jobs that it did not send. Its earlier jobs are still sent. */
  #broken = /* @__PURE__ */ new Set();
  /** Fails the invalid jobs, and those that would overtake a job of the call that has failed. */
  dropUnsendable(invalid = []) {
    this.pending = this.pending.filter(({ index, order }) => {
      const behind = order && (this.failed.has(order) || this.#broken.has(order));
      const error = invalid[index] ?? (behind ? afterRejection() : void 0);
      if (error)
        this.results[index] = error;
      if (error && order)
        this.#broken.add(order);
      return !error;
    });
    if (this.pending.length === 0)
      this.#finish();
  }
  #finish() {
    for (const order of this.#broken)
      this.failed.add(order);
    this.#resolve();
  }
  /** Sends nothing more, because the caller has given up. */
  abandon() {
    for (const { index } of this.pending.splice(0)) {
      this.results[index] = new FairleadError("aborted", "the caller gave up");
    }
    this.#finish();
  }
  /** The pending jobs that the next request carries. */
  get outgoing() {
    const { pending } = this;
    const all = pending.length <= this.#resendSize || pending.some((job) => job.inDoubtUntil);
    return all ? pending : pending.slice(0, this.#resendSize);
  }
  /** Counts the time for retries from the call's last accepted job. */
  renew(retryFor) {
    this.until = Math.max(this.until, this.progress.acceptedAt + retryFor);
  }
  /** Takes a result for each outgoing job. Returns the wait asked for, if any is retried. */
  record(now2, resultOf) {
    const sent = this.outgoing;
    const retried = [];
    const retriedOrders = /* @__PURE__ */ new Set();
    let accepted = 0;
    sent.forEach((job, position) => {
      const result = resultOf(position);
      if (!(result instanceof FairleadError)) {
        accepted++;
        this.results[job.index] = result;
      } else if (this.#shouldRetry(now2, job, result, retriedOrders)) {
        retried.push(result);
      } else {
        this.#giveUp(now2, job, result);
      }
    });
    for (const job of this.pending.slice(sent.length)) {
      const last = job.lastError;
      if (now2 >= this.until) {
        this.#giveUp(now2, job, last);
      } else if (job.order && this.failed.has(job.order)) {
        this.#giveUp(now2, job, last.reason === EARLIER_JOB_REJECTED ? last : afterRejection());
      }
    }
    this.pending = this.pending.filter(({ index }) => !this.results[index]);
    if (this.pending.length === 0)
      this.#finish();
    const limit = retried.find((error) => error.limit)?.limit ?? "";
    this.#resendSize = resendSize(sent.length, accepted, limit);
    return retried.length > 0 ? Math.max(...retried.map((error) => error.retryAfter)) : void 0;
  }
  #shouldRetry(now2, job, error, orders) {
    job.lastError = error;
    if (error.outcomeUnknown) {
      job.unknown = true;
      job.inDoubtUntil ??= this.until;
    } else if (provesAbsence(error)) {
      job.inDoubtUntil = void 0;
    }
    if (this.#stopsAtLimit && error.limit) {
      this.gaveUp = error;
      return false;
    }
    const worth = worthRetrying(error, Math.min(this.until, job.inDoubtUntil ?? Infinity) - now2);
    if (!job.order)
      return worth;
    const again = !this.failed.has(job.order) && (worth || orders.has(job.order));
    if (again)
      orders.add(job.order);
    return again;
  }
  #giveUp(now2, job, error) {
    this.results[job.index] = withOutcome(error, job.unknown);
    if (job.order)
      this.failed.add(job.order);
    if (error.transient && now2 >= this.until)
      this.gaveUp = error;
  }
};
function* split(specs, caller) {
  if (typeof specs?.[Symbol.iterator] !== "function") {
    throw new TypeError("give an array or generator of jobs; collect asynchronous ones first");
  }
  let part = [];
  let size = 0;
  const failed2 = /* @__PURE__ */ new Set();
  const progress = { acceptedAt: -Infinity };
  for (const spec of specs) {
    const { length } = checkedSpec(spec).fields;
    if (part.length === BATCH_ITEMS_MAX || size > 0 && size + length > BATCH_BYTES_MAX) {
      yield new Submission(part, size, caller, failed2, progress);
      [part, size] = [[], 0];
    }
    part.push(spec);
    size += length;
  }
  if (size > 0)
    yield new Submission(part, size, caller, failed2, progress);
}
var LOOKAHEAD = 2;
var JOB_BYTES_MAX = 4 << 20;
var Submitter = class {
  constructor(transport, budget, retryFor) {
    this.transport = transport;
    this.budget = budget;
    this.retryFor = retryFor;
  }
  /** A tenant has a queue only while it has jobs to send. */
  #queues = /* @__PURE__ */ new Map();
  /** The last submission in line for each tenant and order key. */
  #last = /* @__PURE__ */ new Map();
  /** Resolves with a result for each job. After an abort the results mean nothing. */
  async submit(tenant, specs, caller) {
    const parts = [];
    let gaveUp;
    let eager = Array.isArray(specs) && specs.some((spec) => spec?.order);
    for (const part of split(specs, caller)) {
      eager ||= part.orders.size > 0;
      if (part.invalid && !eager)
        part.dropUnsendable(await part.invalid);
      if (caller.signal?.aborted)
        break;
      if (gaveUp) {
        const unsent = withOutcome(gaveUp, false);
        part.record(performance2.now(), () => unsent);
      } else if (eager) {
        void this.#takeTurn(tenant, part);
      } else {
        this.#start(tenant, part);
      }
      if (parts.push(part) > LOOKAHEAD && !eager) {
        const oldest = parts[parts.length - 1 - LOOKAHEAD];
        await oldest.done;
        await nextTurn();
        gaveUp ??= oldest.gaveUp;
      }
    }
    const results = [];
    for (const part of parts) {
      await part.done;
      results.push(...part.results);
    }
    return results;
  }
  async #takeTurn(tenant, part) {
    const lines = [...part.orders].map((order) => JSON.stringify(tenant) + order);
    const earlier = new Set(lines.map((line) => this.#last.get(line)));
    for (const line of lines)
      this.#last.set(line, part);
    part.until = performance2.now() + this.retryFor;
    let gaveUp;
    for (const other of earlier) {
      await other?.done;
      gaveUp ??= other?.gaveUp;
    }
    earlier.clear();
    part.dropUnsendable(await part.invalid);
    if (gaveUp && performance2.now() >= part.until) {
      const unsent = withOutcome(gaveUp, false);
      part.record(performance2.now(), () => unsent);
    } else {
      this.#start(tenant, part);
    }
    await part.done;
    for (const line of lines)
      if (this.#last.get(line) === part)
        this.#last.delete(line);
  }
  #start(tenant, part) {
    part.until = performance2.now() + this.retryFor;
    this.budget.earn();
    this.#enqueue(tenant, part);
  }
  #enqueue(tenant, submission) {
    if (this.#queues.get(tenant)?.push(submission))
      return;
    const queue = [submission];
    this.#queues.set(tenant, queue);
    nextTick(() => this.#drain(tenant, queue));
  }
  async #drain(tenant, queue) {
    let failures = 0;
    for (let batch = take(queue); batch.length > 0; batch = take(queue)) {
      const jobs = batch.flatMap((submission) => submission.outgoing);
      try {
        const results = await this.#send(tenant, jobs);
        this.#distribute(tenant, batch, results);
        if (batch.some((submission) => submission.pending.length > 0)) {
          await sleep(rest(results.filter((r) => r instanceof FairleadError)));
        }
        failures = 0;
      } catch (error) {
        const failure2 = error instanceof FairleadError ? error : foreign(String(error));
        await sleep(this.#requeue(queue, batch, ++failures, failure2));
      }
    }
    this.#queues.delete(tenant);
  }
  async #send(tenant, jobs) {
    if (jobs.length === 1 && jobs[0].text.length > JOB_BYTES_MAX) {
      return [badField("job", "is above 1 MiB: pass a reference to the data")];
    }
    const body = `{"jobs":[${jobs.map((job) => job.text).join()}]}`;
    try {
      const options = { tenant, jobs };
      const { results } = await this.transport.post("JobService/SubmitBatch", body, options);
      if (results?.length !== jobs.length)
        throw foreign("results are missing");
      return results.map((result) => result.rejection ? fromRejection(result.rejection) : result);
    } catch (thrown) {
      const error = failedCall(thrown);
      if (error.code !== "invalid_argument" || error.field === "Fairlead-Tenant")
        throw error;
      return jobs.length === 1 ? [error] : this.#bisect(tenant, jobs);
    }
  }
  /** A job that the server cannot decode spoils its whole request, until it is sent alone. */
  async #bisect(tenant, jobs) {
    const send = async (half) => {
      if (half.length === 0)
        return [];
      return this.#send(tenant, half).catch((error) => half.map(() => failedCall(error)));
    };
    const middle = jobs.length >> 1;
    const first = await send(jobs.slice(0, middle));
    const failed2 = new Set(first.map((r, i) => r instanceof FairleadError ? jobs[i].order : ""));
    const behind = ({ order }) => order !== void 0 && failed2.has(order);
    const later = jobs.slice(middle);
    const second = await send(later.filter((job) => !behind(job)));
    let next = 0;
    return [...first, ...later.map((job) => behind(job) ? afterRejection() : second[next++])];
  }
  #distribute(tenant, batch, results) {
    const now2 = performance2.now();
    let next = 0;
    for (const submission of batch) {
      const own = results.slice(next, next += submission.outgoing.length);
      if (own.some((result) => !(result instanceof FairleadError))) {
        submission.progress.acceptedAt = now2;
        submission.failures = 0;
      }
      submission.renew(this.retryFor);
      const wait = submission.record(now2, (position) => own[position]);
      if (wait === void 0) {
        if (submission.pending.length > 0)
          this.#enqueue(tenant, submission);
        continue;
      }
      const delay = Math.min(backoff(++submission.failures, wait), submission.until - now2);
      setTimeout(() => this.#enqueue(tenant, submission), delay);
    }
  }
  /** Handles the failure of a whole request, and returns how long to pause. */
  #requeue(queue, batch, failures, error) {
    const now2 = performance2.now();
    for (const submission of [...batch, ...queue])
      submission.renew(this.retryFor);
    const delay = this.budget.delay(now2, Math.max(...batch.map((s) => s.until)), failures, error);
    for (const submission of batch) {
      if (delay === void 0)
        submission.until = now2;
      submission.record(now2, () => error);
    }
    const unsent = withOutcome(error, false);
    for (const submission of queue) {
      if (error.transient && submission.until <= now2)
        submission.record(now2, () => unsent);
    }
    queue.unshift(...batch);
    return delay ?? 0;
  }
};
function take(queue) {
  const batch = [];
  let [taken, jobs, size] = [0, 0, 0];
  for (; taken < queue.length; taken++) {
    const submission = queue[taken];
    if (submission.signal?.aborted)
      submission.abandon();
    if (submission.pending.length === 0)
      continue;
    jobs += submission.outgoing.length;
    size += submission.size;
    if (batch.length > 0 && (jobs > BATCH_ITEMS_MAX || size > BATCH_BYTES_MAX))
      break;
    batch.push(submission);
  }
  queue.splice(0, taken);
  return batch;
}

// src/turns.ts
var CALLS_PER_TENANT_MAX = 16;
var Turns = class {
  #lines = /* @__PURE__ */ new Map();
  /** Makes a call when its tenant has room. `until` ends its time for retries. */
  async take(tenant, until, call) {
    const line = this.#lines.get(tenant) ?? { running: 0, waiting: /* @__PURE__ */ new Set() };
    this.#lines.set(tenant, line);
    const full = line.running === CALLS_PER_TENANT_MAX;
    if (full)
      await new Promise((resolve3) => line.waiting.add(resolve3));
    else
      line.running++;
    try {
      if (full && line.gaveUp && performance2.now() > until)
        throw withOutcome(line.gaveUp, false);
      line.gaveUp = void 0;
      return await call();
    } catch (error) {
      if (error instanceof FairleadError && error.transient)
        line.gaveUp = error;
      throw error;
    } finally {
      const [next] = line.waiting;
      if (line.waiting.delete(next))
        next();
      else if (--line.running === 0)
        this.#lines.delete(tenant);
    }
  }
};

// src/wait.ts
var IDS_MAX = 1e3;
var SILENCE_MAX = 3e5;
var POLL_PAUSE = 20;
var GATHER_PER_POLL = 2;
var ABANDON_CHECK = 250;
var Waiter = class {
  constructor(transport) {
    this.transport = transport;
  }
  #length = new PollLength();
  #gathering = /* @__PURE__ */ new Map();
  #polls = /* @__PURE__ */ new Map();
  /** Resolves when the job has ended. After an abort it may never settle. */
  wait(tenant, id, signal) {
    return new Promise((resolve3, reject) => this.#add(tenant, { id, signal, resolve: resolve3, reject }));
  }
  /** Resolves when the batch is done. */
  async waitBatch(tenant, batchId, signal) {
    const ask = (timeout, options) => this.transport.post("BatchService/WaitBatch", JSON.stringify({ batchId, timeout }), options);
    for (; ; ) {
      const { batch, done } = await this.#poll(tenant, signal, ask);
      if (done)
        return batch;
      await sleep(POLL_PAUSE, void 0, { signal });
    }
  }
  #add(tenant, wait) {
    if (wait.signal?.aborted || this.#gathering.get(tenant)?.push(wait))
      return;
    const waits = [wait];
    this.#gathering.set(tenant, waits);
    setTimeout(() => {
      this.#gathering.delete(tenant);
      while (waits.length > 0)
        void this.#serve(tenant, waits.splice(0, IDS_MAX));
    }, GATHER_PER_POLL * (this.#polls.get(tenant) ?? 0));
  }
  async #serve(tenant, waits) {
    const poll = new AbortController();
    const check2 = () => waits.every((wait) => wait.signal?.aborted) && poll.abort();
    const checking = setInterval(check2, ABANDON_CHECK);
    this.#count(tenant, 1);
    try {
      const ids2 = [...new Set(waits.map((wait) => wait.id))];
      const ended = await this.#poll(tenant, poll.signal, (...call) => this.#ask(ids2, ...call));
      const rest2 = [];
      for (const wait of waits) {
        const end = ended.get(wait.id);
        if (end instanceof FairleadError)
          wait.reject(end);
        else if (end)
          wait.resolve(end);
        else
          rest2.push(wait);
      }
      if (rest2.length > 0)
        await sleep(POLL_PAUSE);
      for (const wait of rest2)
        this.#add(tenant, wait);
    } catch (error) {
      for (const wait of waits)
        wait.reject(error);
    } finally {
      clearInterval(checking);
      this.#count(tenant, -1);
    }
  }
  #count(tenant, change2) {
    const polls = (this.#polls.get(tenant) ?? 0) + change2;
    if (polls > 0)
      this.#polls.set(tenant, polls);
    else
      this.#polls.delete(tenant);
  }
  async #poll(tenant, signal, ask) {
    const until = performance2.now() + SILENCE_MAX;
    for (let failures = 0; ; ) {
      const began = performance2.now();
      try {
        const options = { tenant, signal, timeout: this.#length.ms + TRY_TIMEOUT };
        const answer = await ask(encodeDuration("timeout", this.#length.ms), options);
        this.#length.answered(performance2.now() - began);
        return answer;
      } catch (thrown) {
        const error = failedCall(thrown);
        if (!worthRetrying(error, until - performance2.now()))
          throw withOutcome(error, false);
        if (this.#length.wasCut(performance2.now() - began, error))
          continue;
        await sleep(backoff(++failures, error.retryAfter), void 0, { signal });
      }
    }
  }
  async #ask(ids2, timeout, options) {
    const ended = /* @__PURE__ */ new Map();
    if (ids2.length === 1) {
      const body2 = JSON.stringify({ jobId: ids2[0], timeout });
      const { job, done } = await this.transport.post("JobService/WaitJob", body2, options);
      return done ? ended.set(ids2[0], { ...job, payload: void 0 }) : ended;
    }
    const body = JSON.stringify({ jobIds: ids2, timeout });
    const answer = await this.transport.post("JobService/WaitJobs", body, options);
    for (const job of answer.jobs ?? [])
      ended.set(job.id, job);
    for (const [id, rejection] of Object.entries(answer.rejections ?? {})) {
      const error = fromRejection(rejection);
      if (!error.transient)
        ended.set(id, error);
    }
    return ended;
  }
};

// src/channel.ts
var RETRY_FOR_DEFAULT = 3e4;
var TIMEOUT_MAX = 2 ** 31 - 1;
var Channel = class {
  constructor(endpoint, retryFor, tracing) {
    this.retryFor = retryFor;
    this.tracing = tracing;
    this.#transport = new Transport(endpoint);
    this.submitter = new Submitter(this.#transport, this.#budget, retryFor);
    this.waiter = new Waiter(this.#transport);
  }
  submitter;
  waiter;
  #transport;
  #budget = new Budget();
  #turns = new Turns();
  #closed = false;
  /** Runs work until it ends or the caller gives up. Its signal aborts in both cases. */
  async within(options, work) {
    if (this.#closed)
      throw new Error("the client is closed");
    if (!options)
      return work();
    checkOptions("a call", options, { signal: true, timeout: true });
    const { signal, timeout = Infinity } = options;
    signal?.throwIfAborted();
    inRange("timeout", timeout, 0, Infinity);
    const over = new AbortController();
    let cancelTimeout;
    let aborted = () => {
    };
    try {
      return await new Promise((resolve3, reject) => {
        const late = () => reject(new DOMException(`gave up after ${timeout} ms`, "TimeoutError"));
        if (timeout <= TIMEOUT_MAX)
          cancelTimeout = startTimeout(late, timeout);
        aborted = () => reject(signal?.reason);
        signal?.addEventListener("abort", aborted);
        work(over.signal).then(resolve3, reject);
      });
    } finally {
      cancelTimeout?.();
      signal?.removeEventListener("abort", aborted);
      over.abort("over");
    }
  }
  call(tenant, to, request2, options) {
    const until = performance2.now() + this.retryFor;
    const tries = async (signal) => {
      this.#budget.earn();
      for (let failures = 1, unknown = false; ; failures++) {
        try {
          const body = JSON.stringify(request2);
          const answer = await this.#transport.post(to, body, { tenant, signal });
          return unknown ? repeated(to, answer) : answer;
        } catch (thrown) {
          const error = failedCall(thrown);
          unknown ||= error.outcomeUnknown;
          const delay = this.#budget.delay(performance2.now(), until, failures, error);
          if (delay === void 0)
            throw withOutcome(error, unknown);
          await sleep(delay, void 0, { signal });
        }
      }
    };
    return this.within(options, (signal) => this.#turns.take(tenant, until, () => tries(signal)));
  }
  close() {
    this.#closed = true;
    this.#transport.close();
  }
};
function repeated(to, answer) {
  if (to !== "JobService/CancelJob")
    return answer;
  const { job } = answer;
  return job?.state === "JOB_STATE_CANCELLED" ? { ...answer, cancelled: true } : answer;
}

// src/endpoint.ts
import { readFileSync } from "node:fs";
import { join } from "node:path";

// src/settings.ts
var UNITS = { ms: 1, s: 1e3, m: 6e4, h: 36e5, d: 864e5 };
var DURATION_PART = /(\d+(?:\.\d+)?)(ms|s|m|h|d)/g;
function read(name, expected, parse3) {
  const text2 = process.env[name]?.trim();
  if (!text2)
    return void 0;
  const value = parse3(text2);
  if (value === void 0)
    throw badField(name, `is "${text2}": give ${expected}`);
  return value;
}
var text = (name) => read(name, "text", (given) => given);
var list = (name) => text(name)?.match(/[^,\s]+/g) ?? void 0;
function flag(name) {
  return read(name, "true or false", (given) => {
    if (/^(true|t|1)$/i.test(given))
      return true;
    return /^(false|f|0)$/i.test(given) ? false : void 0;
  });
}
function count(name, max) {
  return read(
    name,
    `a number from 0 to ${max}`,
    (given) => /^\d+$/.test(given) && Number(given) <= max ? Number(given) : void 0
  );
}
function duration(name, min, max) {
  return read(name, `a duration such as 1m30s, from ${min / 1e3}s to ${max / 1e3}s`, (given) => {
    if (given !== "0" && given.replace(DURATION_PART, ""))
      return void 0;
    const parts = [...given.matchAll(DURATION_PART)];
    const ms = parts.reduce((sum, [, amount, unit]) => sum + Number(amount) * UNITS[unit], 0);
    return ms >= min && ms <= max ? ms : void 0;
  });
}

// src/endpoint.ts
var CONNECTION_OPTIONS = {
  addr: true,
  token: true,
  caFile: true,
  tls: true,
  allowPlain: true,
  proxy: true,
  openTelemetry: true
};
function resolve(role, options) {
  const { env } = process;
  let addr = options.addr || env.FAIRLEAD_ADDR;
  let token = options.token || env.FAIRLEAD_TOKEN;
  let tenant = "";
  if (env.FAIRLEAD_TOKEN_FILE)
    token ||= readText("FAIRLEAD_TOKEN_FILE", env.FAIRLEAD_TOKEN_FILE);
  if (!token)
    ({ addr, token, tenant } = fromDev(role, addr));
  token = token.trim();
  if (!/^[!-~]+$/.test(token)) {
    throw badField("token", "has characters that no API key has: give only the secret");
  }
  const url = parseAddr(addr || "http://127.0.0.1:7700");
  const secure = url.protocol === "https:";
  const allowPlain = options.allowPlain ?? flag("FAIRLEAD_ALLOW_PLAIN");
  if (!secure && !allowPlain && !isLoopback(url)) {
    const remedy = "use https, or set allowPlain if the network is trusted";
    throw badField("addr", `${addr} would send the key unencrypted to another machine: ${remedy}`);
  }
  const caFile = options.caFile || env.FAIRLEAD_CA_FILE;
  const tls = secure ? { ca: caFile ? authority(caFile) : void 0, ...options.tls } : void 0;
  const proxy = findProxy(url, options.proxy);
  return { url: url.href.replace(/\/+$/, ""), token, tls, proxy, tenant };
}
function parseAddr(addr) {
  try {
    const bare = !addr.includes("://");
    let url = new URL(bare ? `http://${addr}` : addr);
    if (bare && !isLoopback(url))
      url = new URL(`https://${addr}`);
    if (/^https?:$/.test(url.protocol) && !/[@?#]/.test(addr))
      return url;
  } catch {
  }
  throw badField("addr", "is not a server's URL: give one like https://jobs.example.com:7700");
}
function fromDev(role, addr) {
  const path = join(process.env.FAIRLEAD_DEV_DIR || "fairlead-dev", "credentials.json");
  try {
    const dev = JSON.parse(readText("token", path));
    const token = dev.keys.find((key) => key.name === role)?.secret;
    const tenant = dev.keys.find((key) => key.tenant)?.tenant ?? "";
    addr ||= dev.addr;
    if (token && isLoopback(parseAddr(addr)))
      return { addr, token, tenant };
  } catch {
  }
  const remedy = "pass it, set FAIRLEAD_TOKEN, or run `fairlead dev` in this directory";
  throw badField("token", `is missing: ${remedy}`);
}
function authority(path) {
  const pem = readText("caFile", path);
  if (pem.includes("BEGIN CERTIFICATE"))
    return pem;
  throw badField("caFile", `${path} has no certificate: give the ca.crt`);
}
function readText(setting, path) {
  try {
    const data = readFileSync(path);
    if (data[0] === 254)
      data.swap16();
    return new TextDecoder(data[0] === 255 ? "utf-16le" : "utf-8").decode(data);
  } catch (error) {
    throw badField(setting, `cannot be read: ${error.message}`);
  }
}

// src/schedule.ts
import { randomUUID as randomUUID3 } from "node:crypto";
var OPTIONS3 = {
  cron: true,
  every: true,
  everyDays: true,
  everyWeeks: true,
  weekdays: true,
  localTime: true,
  at: true,
  timeZone: true,
  start: true,
  end: true,
  overlap: true,
  catchUp: true,
  catchUpWindow: true,
  spread: true,
  paused: true
};
async function encodeSchedule(job, options) {
  checkOptions("a schedule", options, OPTIONS3);
  const { cron, every, everyDays, everyWeeks, at, end } = options ?? {};
  if ([cron, every, everyDays, everyWeeks, at].filter((x) => x !== void 0).length !== 1) {
    const names = "cron, every, everyDays, everyWeeks and at";
    throw badField("options", `of a schedule need exactly one of ${names}`);
  }
  if (every !== void 0 && !(every > 0 && every % 1e3 === 0)) {
    throw badField("every", `is ${every}: give milliseconds in steps of 1000`);
  }
  return {
    cron: calendarInterval(options) ?? (every ? `@every ${every / 1e3}s` : cron),
    at: encodeTime("at", at),
    timeZone: options.timeZone,
    startTime: encodeTime("start", options.start),
    endTime: encodeTime("end", typeof end === "string" ? endOfDay(end, options) : end),
    overlap: encodeEnum("OVERLAP_", options.overlap),
    catchUp: encodeEnum("CATCH_UP_", options.catchUp),
    catchUpWindow: encodePositive("catchUpWindow", options.catchUpWindow),
    spread: encodeDuration("spread", options.spread),
    job: await toMessage(job)
  };
}
function calendarInterval({ everyDays, everyWeeks, weekdays, localTime }) {
  if (weekdays && everyWeeks === void 0)
    throw badField("weekdays", "needs everyWeeks");
  if (weekdays?.length === 0)
    throw badField("weekdays", "is empty: give a day, or leave it out");
  if ((everyDays ?? everyWeeks) === void 0 !== (localTime === void 0)) {
    throw badField("localTime", 'goes with everyDays or everyWeeks, as in "09:00"');
  }
  if (localTime === void 0)
    return void 0;
  const interval = everyWeeks === void 0 ? `${everyDays}d` : `${everyWeeks}w`;
  return `@every ${interval}${weekdays?.length ? ` on ${weekdays}` : ""} at ${localTime}`;
}
var DAY = 864e5;
function endOfDay(date, { timeZone }) {
  const utc = new Date(`${date}T00:00:00Z`);
  if (utc.toJSON()?.slice(0, 10) !== date) {
    throw badField("end", `is "${date}": give a Date, or a date such as "2027-03-31"`);
  }
  let local;
  try {
    local = new Intl.DateTimeFormat("en-US", { timeZone: timeZone || "UTC", dateStyle: "medium" });
  } catch {
    throw badField("timeZone", `is "${timeZone}": give a name such as Europe/Berlin`);
  }
  let [within, after] = [utc.getTime() - DAY, utc.getTime() + 2 * DAY];
  while (after - within > 1e3) {
    const middle = within + 1e3 * Math.floor((after - within) / 2e3);
    if (Date.parse(`${local.format(middle)} UTC`) > utc.getTime())
      after = middle;
    else
      within = middle;
  }
  return new Date(within);
}
function decodeSchedule(schedule) {
  const { id, spec, paused, plan = "", status = {} } = schedule;
  return {
    id,
    operation: spec?.job?.operation ?? "",
    cron: spec?.cron ?? "",
    timeZone: spec?.timeZone ?? "",
    paused: paused ?? false,
    nextTimes: (status.nextTimes ?? []).map((time) => new Date(time)),
    runs: (status.runs ?? []).map((run2) => ({
      fireTime: new Date(run2.fireTime),
      kind: decodeEnum("RUN_KIND_", run2.kind),
      jobId: run2.jobId ?? "",
      state: run2.state ? decodeEnum("JOB_STATE_", run2.state) : void 0
    })),
    submitted: Number(status.submitted ?? 0),
    skipped: Number(status.skipped ?? 0),
    missed: Number(status.missed ?? 0),
    rejection: status.refusal ?? "",
    plan
  };
}
var Schedule = class {
  /** @internal */
  constructor(channel, tenant, id) {
    this.id = id;
    this.#channel = channel;
    this.#tenant = tenant;
  }
  #channel;
  #tenant;
  /** Fetches the schedule with its next fire times and its recent runs. */
  async info(options) {
    return decodeSchedule((await this.#call("ScheduleService/GetSchedule", {}, options)).schedule);
  }
  /** Fire times during the pause are skipped. */
  async pause(options) {
    await this.#call("ScheduleService/PauseSchedule", {}, options);
  }
  async resume(options) {
    await this.#call("ScheduleService/ResumeSchedule", {}, options);
  }
  /** Submits the job now, and resolves with its id. `force` overrides the overlap policy. */
  async run(options) {
    const { force, ...rest2 } = { ...options };
    const request2 = { force, requestId: randomUUID3() };
    return (await this.#call("ScheduleService/RunSchedule", request2, rest2)).jobId;
  }
  /**
   * Starts submitting jobs for past fire times, and resolves with their number. `again` includes
   * those that already had a job.
   */
  async backfill(period, options) {
    checkOptions("a backfill", period, { start: true, end: true, again: true });
    const request2 = {
      startTime: encodeTime("start", period.start),
      endTime: encodeTime("end", period.end),
      again: period.again,
      requestId: randomUUID3()
    };
    const { backfill } = await this.#call("ScheduleService/BackfillSchedule", request2, options);
    return Number(backfill?.total ?? 0);
  }
  /** Keeps the jobs that it has submitted. */
  async delete(options) {
    await this.#call("ScheduleService/DeleteSchedule", {}, options);
  }
  #call(to, fields, options) {
    return this.#channel.call(this.#tenant, to, { id: this.id, ...fields }, options);
  }
};

// src/tracing.ts
import { createRequire } from "node:module";
import { join as join2, resolve as resolve2 } from "node:path";
var [KIND_PRODUCER, KIND_CONSUMER, STATUS_ERROR] = [3, 4, 2];
var STATUS_LENGTH_MAX = 256;
var installed;
function findInstalled() {
  const own = typeof __filename === "string" ? __filename : void 0;
  for (const from of [own, process.argv[1], join2(".", "index.js")]) {
    try {
      if (from)
        return createRequire(resolve2(from))("@opentelemetry/api");
    } catch {
    }
  }
  return false;
}
function findTracing(given) {
  if (given && typeof given.trace?.getTracer !== "function") {
    throw badField("openTelemetry", "is not the module @opentelemetry/api: give that, or false");
  }
  if (process.env.OTEL_SDK_DISABLED?.trim().toLowerCase() === "true")
    return void 0;
  const api = given ?? (installed ??= findInstalled());
  return api ? new Tracing(api) : void 0;
}
function safely(work) {
  try {
    return work();
  } catch {
    return void 0;
  }
}
function format(span) {
  if (!span || !/[^0]/.test(span.traceId))
    return void 0;
  return `00-${span.traceId}-${span.spanId}-0${span.traceFlags & 1}`;
}
var Tracing = class {
  constructor(api) {
    this.api = api;
  }
  /** The trace context of the caller's active span. */
  current() {
    return safely(() => format(this.api.trace.getSpanContext(this.api.context.active())));
  }
  /** `operation` is known only for a single job. */
  send(tenant, operation2, parent) {
    return safely(() => {
      const context = this.#under(this.api.context.active(), parent);
      const about = tenant ? { "fairlead.tenant": tenant } : {};
      const span = this.#start("send", operation2, context, about);
      const end = (ids2, error) => {
        const count2 = { "messaging.batch.message_count": ids2.length };
        span.setAttributes(operation2 ? identify(ids2[0]) : count2);
        if (error)
          fail(span, error, String(error));
        span.end();
      };
      const traceparent = format(span.spanContext());
      return { traceparent, end: (ids2, error) => safely(() => end(ids2, error)) };
    });
  }
  /** Runs an attempt in a span below its submission's span. */
  async process(task, run2) {
    const started = safely(() => {
      const parent = this.#under(this.api.ROOT_CONTEXT, task.traceparent);
      const span2 = this.#start("process", task.operation, parent, {
        ...identify(task.id),
        "fairlead.tenant": task.tenant,
        "fairlead.class": task.class,
        "fairlead.attempt": task.attempt
      });
      task.traceparent = format(span2.spanContext()) ?? task.traceparent;
      return { span: span2, context: this.api.trace.setSpan(parent, span2) };
    });
    if (!started)
      return run2();
    const { span, context } = started;
    let running;
    const runOnce = () => running ??= run2();
    safely(() => this.api.context.with(context, runOnce).catch(() => {
    }));
    const outcome = await runOnce();
    safely(() => {
      const { success, failure: failure2, wait } = outcome;
      const verdict = success ? "success" : failure2 ? "failure" : wait ? "wait" : "release";
      span.setAttributes({ "fairlead.outcome": verdict });
      if (failure2)
        fail(span, task.error, failure2.error);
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
  #start(type, operation2 = "", context, more) {
    const named = { "messaging.destination.name": operation2, "fairlead.operation": operation2 };
    const attributes = {
      "messaging.system": "fairlead",
      "messaging.operation.name": type,
      "messaging.operation.type": type,
      ...operation2 && named,
      ...more
    };
    const kind = type === "send" ? KIND_PRODUCER : KIND_CONSUMER;
    const tracer = this.api.trace.getTracer("fairlead");
    return tracer.startSpan(`${type} ${operation2}`.trim(), { kind, attributes }, context);
  }
};
var identify = (id) => id ? { "messaging.message.id": id, "fairlead.job": id } : {};
function fail(span, error, message) {
  span.setAttributes({ "error.type": error?.name ?? "_OTHER" });
  if (error instanceof Error)
    span.recordException(error);
  span.setStatus({ code: STATUS_ERROR, message: message.slice(0, STATUS_LENGTH_MAX) });
}

// src/client.ts
var RETRY_FOR_MAX = 15e4;
var OPTIONS4 = { ...CONNECTION_OPTIONS, tenant: true, retryFor: true };
var Client = class {
  #channel;
  #tenant;
  #ownsChannel;
  constructor(options = {}, shared2) {
    this.#tenant = options.tenant === void 0 ? "" : checkedId("tenant", options.tenant);
    this.#ownsChannel = !shared2;
    if (shared2) {
      this.#channel = shared2;
      return;
    }
    checkOptions("a client", options, OPTIONS4);
    const retryFor = inRange("retryFor", options.retryFor ?? RETRY_FOR_DEFAULT, 0, RETRY_FOR_MAX);
    const endpoint = resolve("application", options);
    this.#channel = new Channel(endpoint, retryFor, findTracing(options.openTelemetry));
    this.#tenant ||= process.env.FAIRLEAD_TENANT || endpoint.tenant;
  }
  /** Returns a client for one tenant. It shares connections, so make one for each request. */
  forTenant(tenant) {
    return new Client({ tenant: checkedId("tenant", tenant) }, this.#channel);
  }
  /** Resolves once the job is on the server's disk, or rejects with a FairleadError. */
  async submit(job, options) {
    const [result] = await this.#submit([job], options, checkedSpec(job));
    if (result instanceof FairleadError)
      throw result;
    return result;
  }
  /**
   * Submits any number of jobs. If some are rejected, throws a BatchError after the others. Under a
   * rate limit, it continues for as long as jobs are accepted, or until `timeout`.
   */
  async submitBatch(jobs, options) {
    const results = await this.#submit(jobs, options);
    if (results.every((result) => result instanceof Job))
      return results;
    throw new BatchError(results);
  }
  /** Returns the handle of a job that was submitted earlier. */
  job(id) {
    return new Job(this.#channel, this.#tenant, { jobId: checkedId("id", id) });
  }
  /** Waits until all the jobs have ended in any way, and returns them in order. */
  async waitAll(jobs, options = {}) {
    const handles = [...jobs];
    if (!handles.every((job) => typeof job?.ended === "function")) {
      throw new TypeError("that is not a job's handle: await submit(), or use client.job(id)");
    }
    const all = (signal) => Promise.all(handles.map((job) => job.ended(signal)));
    return this.#channel.within(options, all);
  }
  /** Lists the tenant's jobs, newest first, without payloads and results. */
  async *jobs(filter = {}, options) {
    checkOptions("a list", filter, { operation: true, states: true, labels: true });
    const request2 = {
      operation: typeof filter.operation === "string" ? filter.operation : filter.operation?.name,
      states: filter.states?.map((state) => encodeEnum("JOB_STATE_", state)),
      labels: filter.labels,
      pageSize: BATCH_ITEMS_MAX,
      pageToken: ""
    };
    for (const name of ["operation", "states", "labels"]) {
      if (filter[name] !== void 0 && Object.keys(request2[name] ?? "").length === 0) {
        throw badField(name, "is empty: give a value, or leave it out to list jobs with any");
      }
    }
    do {
      const page = await this.#channel.call(this.#tenant, "JobService/ListJobs", request2, options);
      for (const job of page.jobs ?? [])
        yield decodeJob(job);
      request2.pageToken = page.nextPageToken ?? "";
    } while (request2.pageToken);
  }
  /** Opens a job batch. It is safe to repeat until the batch is done. */
  async createBatch(id, batch = {}, options) {
    const handle = this.batch(id);
    const request2 = encodeBatch(id, batch);
    await this.#channel.call(this.#tenant, "BatchService/CreateBatch", request2, options);
    return handle;
  }
  /** Returns the handle of a job batch that was created earlier. */
  batch(id) {
    return new Batch(this.#channel, this.#tenant, checkedId("id", id));
  }
  /** Creates a schedule, or replaces its job and times. It is safe to call at every start. */
  async setSchedule(id, job, times, options) {
    const [handle, channel, tenant] = [this.schedule(id), this.#channel, this.#tenant];
    const { schedule } = await channel.within(options, async (signal) => {
      const request2 = { id, spec: await encodeSchedule(job, times) };
      try {
        const create = { ...request2, paused: times.paused };
        return await channel.call(tenant, "ScheduleService/CreateSchedule", create, { signal });
      } catch (error) {
        if (failedCall(error).code !== "already_exists")
          throw error;
        return await channel.call(tenant, "ScheduleService/UpdateSchedule", request2, { signal });
      }
    });
    const warning = schedule?.status?.warning;
    if (warning)
      console.warn(`fairlead: schedule ${id}: ${warning}`);
    return handle;
  }
  /** Returns the handle of a schedule that was created earlier. */
  schedule(id) {
    return new Schedule(this.#channel, this.#tenant, checkedId("id", id));
  }
  /** Lists the tenant's schedules. */
  async *schedules(options) {
    const [to, request2] = ["ScheduleService/ListSchedules", { pageToken: "" }];
    do {
      const page = await this.#channel.call(this.#tenant, to, request2, options);
      for (const schedule of page.schedules ?? [])
        yield decodeSchedule(schedule);
      request2.pageToken = page.nextPageToken ?? "";
    } while (request2.pageToken);
  }
  /**
   * Creates a tenant. The API key needs the scope `provision` or `admin`. Rejects with the code
   * already_exists and changes nothing if the tenant exists, which can also follow a lost response.
   * Call `setPlan` in that case.
   */
  async createTenant(id, tenant = {}, options) {
    checkOptions("a tenant", tenant, { plan: true, displayName: true });
    const request2 = { ...tenant, id: checkedId("id", id) };
    await this.#channel.call("", "TenantService/CreateTenant", request2, options);
  }
  /** Changes a tenant's plan, with the same scope as `createTenant`. It is safe to repeat. */
  async setPlan(id, plan, options) {
    const request2 = { id: checkedId("id", id), plan: checkedId("plan", plan) };
    await this.#channel.call("", "TenantService/UpdateTenant", request2, options);
  }
  /**
   * Refuses new calls and closes the connections. An idle client keeps no process alive, so this
   * is optional. Does nothing on a `forTenant` client.
   */
  close() {
    if (this.#ownsChannel)
      this.#channel.close();
  }
  async #submit(jobs, options, single) {
    const [channel, tenant] = [this.#channel, this.#tenant];
    const span = channel.tracing?.send(tenant, single?.operation?.name, single?.traceparent);
    const submit = (signal) => channel.submitter.submit(tenant, jobs, { signal, traceparent: span?.traceparent });
    try {
      const results = await channel.within(options, submit);
      span?.end(
        results.flatMap((r) => r instanceof FairleadError ? [] : r.jobId),
        results.find((r) => r instanceof FairleadError)
      );
      return results.map((r) => r instanceof FairleadError ? r : new Job(channel, tenant, r));
    } catch (error) {
      span?.end([], error);
      throw error;
    }
  }
};
var Job = class {
  id;
  /** The server already had this job, under its idempotency key or its unique key. */
  duplicate;
  /** The waiting job that this one replaced under its unique key, or empty. */
  replacedId;
  /** The job is beyond its tenant's limits, and runs only in room that nobody else wants. */
  sidelined;
  /** Why the job will probably miss its deadline, or empty. */
  deadlineWarning;
  /** Which of the tenant's quotas is nearly used up, or empty. */
  quotaWarning;
  #channel;
  #tenant;
  /** @internal */
  constructor(channel, tenant, accepted) {
    this.id = accepted.jobId;
    this.duplicate = accepted.duplicate ?? false;
    this.replacedId = accepted.replacedJobId ?? "";
    this.sidelined = accepted.sidelined ?? false;
    this.deadlineWarning = accepted.deadlineWarning ?? "";
    this.quotaWarning = accepted.quotaWarning ?? "";
    this.#channel = channel;
    this.#tenant = tenant;
  }
  /** Waits for the result. Rejects with JobFailed if the job ends without success. */
  async result(options) {
    const job = await this.wait(options);
    if (job.state !== "succeeded")
      throw new JobFailed(job);
    if (job.resultError) {
      const message2 = `${job.id} succeeded, but its result was not stored: ${job.resultError}`;
      throw new FairleadError("not_found", message2, { reason: "RESULT_NOT_STORED" });
    }
    if (!job.resultExpired)
      return job.result;
    const message = `${job.id} succeeded, but its result is no longer kept`;
    throw new FairleadError("not_found", message, { reason: "RESULT_EXPIRED" });
  }
  /** Waits until the job has ended in any way. */
  wait(options) {
    return this.#channel.within(options, (signal) => this.ended(signal));
  }
  /** Fetches the job as it stands, with its progress and attempts. `logs` adds their logs. */
  async info(options) {
    const { logs, ...rest2 } = { ...options };
    const request2 = { jobId: this.id, includeLogs: logs || void 0 };
    const { job } = await this.#channel.call(this.#tenant, "JobService/GetJob", request2, rest2);
    return decodeJob(job);
  }
  /**
   * Wakes the job: ends its delay, backoff, snooze or wait for a wake-up. Resolves with false if it
   * was in none of these. An early wake-up ends the job's next wait for one.
   */
  async runNow(options) {
    return (await this.#call("JobService/RunJobNow", options)).changed ?? false;
  }
  /** Ends the job and stops its handler. Resolves with false if it had ended by itself. */
  async cancel(options) {
    return (await this.#call("JobService/CancelJob", options)).cancelled ?? false;
  }
  /** Runs a job again that finished without success. It keeps its conditions by default. */
  async retry(options) {
    const { now: now2, dropDeadline, attemptTimeout, ...rest2 } = { ...options };
    const flags = { now: now2 || void 0, dropDeadline: dropDeadline || void 0 };
    const executionTimeout = encodePositive("attemptTimeout", attemptTimeout);
    const request2 = { jobId: this.id, ...flags, executionTimeout };
    await this.#channel.call(this.#tenant, "JobService/RetryJob", request2, rest2);
  }
  /** Says why the job is waiting. */
  async explain(options) {
    return (await this.#call("JobService/ExplainJob", options)).message;
  }
  /** @internal */
  async ended(signal) {
    return decodeJob(await this.#channel.waiter.wait(this.#tenant, this.id, signal));
  }
  #call(to, options) {
    return this.#channel.call(this.#tenant, to, { jobId: this.id }, options);
  }
};
var JobFailed = class extends Error {
  constructor(job) {
    super(`${job.id} (${job.operation}) ended as ${job.state}${job.error && ": "}${job.error}`);
    this.job = job;
  }
  name = "JobFailed";
};
var BatchError = class extends Error {
  /** @param results For each job in order, its handle or its error. */
  constructor(results) {
    super(summarize(results));
    this.results = results;
    Object.defineProperty(this, "results", { enumerable: false });
  }
  name = "BatchError";
};
function summarize(results) {
  const errors = results.filter((r) => r instanceof FairleadError);
  const first = `job ${results.indexOf(errors[0])}: ${errors[0]?.message}`;
  return `${errors.length} of ${results.length} jobs not accepted; ${first}`;
}
brand(JobFailed, "JobFailed");
brand(BatchError, "BatchError");

// src/outbox.ts
import { randomUUID as randomUUID4 } from "node:crypto";
async function insertOutbox(transaction, tenant, job, options) {
  if (typeof transaction?.query !== "function") {
    throw badField("transaction", "has no query method: run outboxStatement() with your driver");
  }
  if ("idleCount" in transaction) {
    const remedy = "give the client from pool.connect() that ran BEGIN";
    throw badField("transaction", `is a pool, which would commit the row by itself: ${remedy}`);
  }
  const { id, text: text2, values } = await outboxStatement(tenant, job, options);
  await transaction.query(text2, values);
  return id;
}
async function outboxStatement(tenant, job, options = {}) {
  checkOptions("the outbox", options, { table: true, openTelemetry: true });
  const table = options.table ?? text("FAIRLEAD_OUTBOX_TABLE") ?? "fairlead_outbox";
  if (!/^\w+(\.\w+)?$/.test(table)) {
    throw badField("table", `is "${table}": give NAME or SCHEMA.NAME in letters, digits and _`);
  }
  const { operation: operation2, idempotencyKey, payload, ...rest2 } = await toMessage(job);
  if (idempotencyKey) {
    throw badField("key", "cannot be used in the outbox, where the row's id is the key: remove it");
  }
  const more = JSON.stringify({
    traceparent: findTracing(options.openTelemetry)?.current(),
    payload: payload?.data === void 0 ? void 0 : payload,
    ...rest2
  });
  const id = randomUUID4();
  const text2 = `INSERT INTO "${table.replace(".", '"."')}" (id, tenant, operation, payload, options) VALUES ($1::text::uuid, $2, $3, $4::text::json, $5::text::jsonb)`;
  const values = [id, checkedId("tenant", tenant), operation2, payload?.json ?? null, more];
  return { id, text: text2, values };
}

// src/task.ts
var Stopped = class extends Error {
  constructor(reason) {
    super(reason);
    this.reason = reason;
  }
  name = "Stopped";
};
var Yield = class extends Error {
  name = "Yield";
};
var Waiting = class extends Error {
  name = "Waiting";
  /** @internal */
  verdict;
  /** @internal */
  constructor(verdict) {
    super(`the job waits for ${verdict.wait ? `"${verdict.wait.name}"` : "capacity"}`);
    this.verdict = verdict;
  }
};
var Fatal = class extends Error {
  name = "Fatal";
};
var RetryAfter = class extends Error {
  name = "RetryAfter";
  delay;
  constructor(delay, message = "the handler asked for a retry", options) {
    super(message, options);
    delay ??= "";
    this.delay = typeof delay === "string" ? headerDelay(delay, Date.now()) : bounded(delay);
  }
};
var Snooze = class extends Error {
  name = "Snooze";
  delay;
  constructor(delay) {
    super(`snoozed for ${delay} ms`);
    this.delay = bounded(delay);
  }
};
var DELAY_MAX3 = 365 * 24 * 36e5;
var bounded = (delay) => Math.min(Math.max(1, milliseconds("delay", delay)), DELAY_MAX3);
brand(Stopped, "Stopped");
brand(Yield, "Yield");
brand(Waiting, "Waiting");
brand(Fatal, "Fatal");
brand(RetryAfter, "RetryAfter", ({ delay }) => Number.isFinite(delay));
brand(Snooze, "Snooze", ({ delay }) => Number.isFinite(delay));

// src/testing.ts
var testing_exports = {};
__export(testing_exports, {
  run: () => run,
  server: () => server
});
import { spawn } from "node:child_process";
import { createInterface } from "node:readline";

// src/causes.ts
import { inspect } from "node:util";
var ERROR_LENGTH_MAX = 8 << 10;
var SHOWN_MAX = 8;
function flatten(error, found = /* @__PURE__ */ new Set()) {
  if (found.has(error))
    return found;
  found.add(error);
  for (const inner of wrapped(error))
    flatten(inner, found);
  return found;
}
function wrapped(error) {
  const group = Array.isArray(error?.errors) ? error.errors : [];
  const suppressed = error?.name === "SuppressedError" ? [error.error, error.suppressed] : [];
  return [error?.cause, ...group, ...suppressed].filter((inner) => inner != null);
}
function findControl(error, seen = /* @__PURE__ */ new Map()) {
  if ([Fatal, RetryAfter, Snooze, Waiting, Yield].some((kind) => error instanceof kind)) {
    return error;
  }
  if (seen.has(error))
    return seen.get(error);
  seen.set(error, void 0);
  const inner = wrapped(error).map((each) => findControl(each, seen));
  const found = inner.find((each) => each instanceof Fatal) ?? inner.find((each) => each instanceof RetryAfter) ?? (inner.includes(void 0) ? void 0 : inner[0]);
  seen.set(error, found);
  return found;
}
function describe(error) {
  const [first, ...causes] = [...flatten(error)].slice(0, SHOWN_MAX);
  const deliberate = first instanceof Fatal || first instanceof RetryAfter;
  const head = deliberate ? first.message : textOf(first) ?? inspect(first, { depth: 0 });
  const tail = causes.map((cause) => `Caused by: ${textOf(cause) ?? summary(cause)}`);
  const share = Math.floor(ERROR_LENGTH_MAX / (1 + tail.length)) - 1;
  return [head, ...tail].map((text2) => String(text2).slice(0, share)).join("\n");
}
function textOf(error) {
  const { stack, message, code } = error ?? {};
  if (typeof stack !== "string")
    return void 0;
  const text2 = typeof message !== "string" || stack.includes(message) ? "" : `${message}
`;
  const hasNewCode = typeof code === "string" && !stack.includes(code);
  return text2 + stack + (hasNewCode ? `
    code: ${code}` : "");
}
function summary(cause) {
  if (typeof cause !== "object")
    return String(cause);
  return typeof cause.message === "string" ? cause.message : inspect(cause, { depth: -1 });
}

// src/messages.ts
var TICK = 100;
var TURN_MAX = 5;

// src/checkpoints.ts
var BYTES_MAX = 16 << 10;
var WAIT_MAX = 1e4;
var [MARGIN_SHARE, MARGIN_STEPS] = [0.2, 2];
var Checkpoints = class {
  constructor(lease, send, warn) {
    this.lease = lease;
    this.send = send;
    this.warn = warn;
    this.#key = leaseKey(lease);
    this.#latest = lease.checkpoint;
  }
  /** The last checkpoint sent was not stored. */
  rejected = false;
  #key;
  #latest;
  #version = 0;
  #stored = 0;
  #passedAt = -Infinity;
  #passing;
  #waiters = [];
  #polledAt = 0;
  #stepMax = 0;
  #asked = false;
  #stepped = false;
  #reported = {};
  /** Whether the attempt has recorded a new checkpoint. */
  get advanced() {
    return this.#version > 0;
  }
  /** Makes state the checkpoint to send with the next extension, and returns its stored form. */
  record(state) {
    const payload = encode(state);
    if (payload.json === this.#latest?.json && payload.data === this.#latest?.data)
      return payload;
    this.#latest = payload;
    this.#version++;
    if (performance2.now() - this.#passedAt >= TICK)
      this.#pass();
    else
      this.#passing ??= setTimeout(() => this.#pass(), TICK);
    return payload;
  }
  /** Like record, for the cursor that a step of the iteration helper has returned. */
  recordStep(cursor) {
    const payload = this.record(cursor);
    if (!this.#stepped) {
      this.#stepped = true;
      this.send({ type: "stepped", key: this.#key });
    }
    return payload;
  }
  /** Like record, but sends it now and waits for the response. */
  async store(state) {
    this.record(state);
    await this.flush();
  }
  /** Sends the latest checkpoint, unless the server has it, and waits for the response. */
  async flush() {
    if (this.#stored === this.#version)
      return;
    let timer;
    await new Promise((resolve3) => {
      this.#waiters.push({ version: this.#version, resolve: resolve3 });
      this.#pass();
      timer = setTimeout(() => resolve3(this.#reject(`no response in ${WAIT_MAX} ms`)), WAIT_MAX);
    });
    clearTimeout(timer);
  }
  /**
   * Whether the usage has grown enough, since this was last true, to have spent a budget. It is
   * false while checkpoints are not stored, because the job could not yield.
   */
  takeUsageDue(used = {}) {
    const due = Object.entries(this.lease.reportUsageEvery ?? {}).some(
      ([resource, amount]) => (used[resource] ?? 0) - (this.#reported[resource] ?? 0) >= amount
    );
    if (!due || this.rejected)
      return false;
    this.#reported = { ...used };
    return true;
  }
  /** Returns whether the server asks the job to yield, and tells it that the job listens. */
  poll() {
    if (!this.#polledAt)
      this.send({ type: "canYield", key: this.#key });
    const now2 = performance2.now();
    this.#stepMax = Math.max(this.#stepMax, now2 - (this.#polledAt || now2));
    this.#polledAt = now2;
    return this.#asked;
  }
  /** Without progress this is false, so that the timeout still ends the job. */
  nearTimeout(started, timeout) {
    const left = started + timeout - this.#polledAt;
    const margin = Math.max(MARGIN_SHARE * timeout, MARGIN_STEPS * this.#stepMax);
    return this.advanced && left > 0 && left < margin;
  }
  handle(message) {
    if (message.type === "yield")
      return void (this.#asked = message.asked);
    const { version, error, again } = message;
    if (error)
      this.#reject(error);
    else
      [this.#stored, this.rejected] = [version, false];
    if (!again)
      this.#release(version);
  }
  /** Returns the checkpoint for the attempt's outcome, if it needs one. */
  finish(succeeded) {
    clearTimeout(this.#passing);
    this.#release(Infinity);
    return succeeded || this.#stored === this.#version ? void 0 : this.#latest;
  }
  #pass() {
    clearTimeout(this.#passing);
    [this.#passing, this.#passedAt] = [void 0, performance2.now()];
    const [state, version, awaited] = [this.#latest, this.#version, this.#waiters.length > 0];
    this.send({ type: "checkpoint", key: this.#key, state, version, awaited });
  }
  #release(upTo) {
    for (const { version, resolve: resolve3 } of this.#waiters)
      if (version <= upTo)
        resolve3();
    this.#waiters = this.#waiters.filter(({ version }) => version > upTo);
  }
  /** Logs the first of a series of checkpoints that were not stored. */
  #reject(why) {
    const message = `a checkpoint of ${this.lease.jobId} was not stored; the job continues: ${why}`;
    if (!this.rejected)
      this.warn(message);
    this.rejected = true;
  }
};
function encode(state) {
  try {
    const payload = encodePayload("checkpoint", state);
    if (!payload)
      throw badField("checkpoint", "is undefined: give a JSON value or a Uint8Array");
    const size = Buffer.byteLength(payload.json ?? payload.data, payload.json ? "utf8" : "base64");
    if (size > BYTES_MAX) {
      const remedy = "store the data elsewhere and checkpoint a reference";
      throw badField("checkpoint", `has ${size} bytes, but the limit is ${BYTES_MAX}: ${remedy}`);
    }
    return payload;
  } catch (error) {
    const cause = new Fatal("a retry would produce the same checkpoint");
    throw Object.assign(failedCall(error), { cause });
  }
}

// src/log.ts
import { format as format2 } from "node:util";
var RESEND_EVERY = 10;
function createLogger(write) {
  const at = (level) => (...values) => write(`${new Date().toISOString()} ${level} ${format2(...values)}
`);
  return { debug: at("DEBUG"), info: at("INFO"), warn: at("WARN"), error: at("ERROR") };
}
var Tail = class {
  constructor(bytesMax) {
    this.bytesMax = bytesMax;
  }
  #text = "";
  #truncated = false;
  #extensionsToSkip = 0;
  add(line) {
    this.#text += line;
    this.#extensionsToSkip = 0;
    if (this.#text.length > 2 * this.bytesMax)
      this.#trim();
  }
  /** The log as an Outcome or an Extension carries it. */
  get fields() {
    this.#trim();
    return { log: this.#text, logTruncated: this.#truncated };
  }
  /** The most bytes of log that the next extension carries. */
  get bytesDue() {
    return this.#extensionsToSkip > 0 ? 0 : Math.min(3 * this.#text.length, this.bytesMax);
  }
  /** Like `fields`, but undefined if a recent extension had the same log. */
  forExtension() {
    if (--this.#extensionsToSkip >= 0)
      return void 0;
    this.#extensionsToSkip = RESEND_EVERY - 1;
    return this.fields;
  }
  /** Notes that an extension did not arrive. */
  resend() {
    this.#extensionsToSkip = 0;
  }
  /** Also makes the text valid Unicode, which the server insists on. */
  #trim() {
    const bytes = Buffer.from(this.#text);
    let start = Math.max(0, bytes.length - this.bytesMax);
    while ((bytes[start] & 192) === 128)
      start++;
    this.#truncated ||= start > 0;
    this.#text = bytes.toString("utf8", start);
  }
};

// src/unfinished.ts
import { types } from "node:util";
var LAZY_KINDS = /^(Generator|AsyncGenerator|Iterator Helper)$/;
var SUMMARY_LENGTH_MAX = 512;
function requireFinished(result, form) {
  if ([result].flat().some((item) => typeof item === "function")) {
    throw unfinished("function", "call it");
  }
  if (!isObject(result))
    return void 0;
  let tolerated;
  const inInstance = /* @__PURE__ */ new Map([[result, false]]);
  for (const [value, hidden] of inInstance) {
    let members2 = [];
    let problem;
    try {
      const isData = form === "stored" && value !== result;
      const rejection = isData ? void 0 : rejectionIn(value);
      if (rejection && value !== result) {
        tolerated ??= summaryOf(rejection);
        continue;
      }
      if (!isData)
        problem = errorIn(rejection ?? value, value === result);
      problem ??= hidden ? void 0 : workIn(value);
      if (!hidden || isContainer(value))
        members2 = membersOf(value);
    } catch {
      continue;
    }
    if (problem)
      throw problem;
    for (const member of members2) {
      if (!isObject(member) || inInstance.has(member))
        continue;
      inInstance.set(member, hidden || form !== "lossy" && !isContainer(value));
    }
  }
  return tolerated;
}
function errorIn(value, outermost) {
  const counts = isError(value) && (outermost || typeof value.toJSON !== "function");
  return counts ? failed(value) : void 0;
}
function rejectionIn(value) {
  return value.status === "rejected" && isError(value.reason) ? value.reason : void 0;
}
function workIn(value) {
  if (typeof value.then === "function")
    return unfinished("Promise", "await it");
  if (isContainer(value) || !LAZY_KINDS.test(tagOf(value)))
    return void 0;
  return unfinished(tagOf(value), "iterate over it");
}
function membersOf(value) {
  if (Array.isArray(value))
    return value;
  if (types.isSet(value) || types.isMap(value))
    return [...value];
  if (ArrayBuffer.isView(value) || typeof value.toJSON === "function")
    return [];
  const keys = Object.keys(value);
  const visible = isContainer(value) ? keys : keys.filter((key) => !key.startsWith("_"));
  return visible.map((key) => Object.getOwnPropertyDescriptor(value, key)?.value);
}
function isContainer(value) {
  if (Array.isArray(value))
    return true;
  const prototype = Object.getPrototypeOf(value);
  const plain = !prototype || !Object.getPrototypeOf(prototype);
  return plain || types.isSet(value) || types.isMap(value);
}
var isObject = (value) => typeof value === "object" && value !== null;
var isError = (value) => value instanceof Error || types.isNativeError(value);
var summaryOf = (error) => clip(`${error.name}: ${error.message}`, SUMMARY_LENGTH_MAX);
function failed(error) {
  const problem = `holds an error (${summaryOf(error)}): throw it, or convert it to a string`;
  return Object.assign(badField("result", problem), { cause: error });
}
var unfinished = (what, remedy) => badField("result", `holds unfinished work (${what}): ${remedy}`);

// src/fan-out.ts
import { createHash } from "node:crypto";
var [HELD_MAX, HELD_BYTES] = [2e3, 4 << 20];
var BATCH_RETENTION = "60s";
var [CAPACITY_DELAY_MIN, CAPACITY_DELAY_MAX] = [1e3, 6e4];
var CHILDREN_PER_TURN = 500;
var FanOut = class {
  constructor(parent, name, batchId, family, signal) {
    this.parent = parent;
    this.name = name;
    this.batchId = batchId;
    this.family = family;
    this.signal = signal;
  }
  /** How many equal children there were. */
  #seen = /* @__PURE__ */ new Map();
  #held = [];
  #heldBytes = 0;
  /** Rejects with Waiting if the parent must snooze. */
  async run(children) {
    const { parent, batchId, signal } = this;
    const channel = this.family.connect?.();
    const batch = { batchId, class: parent.class, retention: BATCH_RETENTION };
    await channel?.call(parent.tenant, "BatchService/CreateBatch", batch, { signal }).catch((error) => this.#reject(failedCall(error)));
    const jobs = await children();
    if (!(Symbol.iterator in Object(jobs) || Symbol.asyncIterator in Object(jobs))) {
      throw badField("children", "returned no jobs: return an array or a generator");
    }
    for await (const job of jobs) {
      signal.throwIfAborted();
      const count2 = this.#hold(job);
      if (count2 >= HELD_MAX || this.#heldBytes >= HELD_BYTES)
        await this.#flush(channel);
      else if (count2 % CHILDREN_PER_TURN === 0)
        await nextTurn();
    }
    await this.#flush(channel);
  }
  /** Adds a child, and returns how many are held. */
  #hold(own) {
    const message = JSON.parse(`{${checkedSpec(own).fields}}`);
    if (message.batchId) {
      const remedy = "leave it out, because the children of a wait have their own batch";
      throw badField("job.batchId", `is "${message.batchId}": ${remedy}`);
    }
    const key = own.key || this.#deriveKey(message);
    const jobClass = message.class ?? this.parent.class;
    const job = withFields(own, { idempotencyKey: key, batchId: this.batchId, class: jobClass });
    this.#heldBytes += job.fields.length;
    return this.#held.push({ job: { ...job, key, parent: this.parent.jobId }, derived: !own.key });
  }
  /**
   * Returns an idempotency key that does not depend on the order of the children. A job's runs may
   * span a deployment, so the derivation must not change.
   */
  #deriveKey({ operation: operation2, payload }) {
    const text2 = `${this.batchId}
${operation2}
${payload?.json ?? payload?.data ?? ""}`;
    const digest = createHash("sha256").update(text2).digest("hex").slice(0, 32);
    const count2 = (this.#seen.get(digest) ?? 0) + 1;
    this.#seen.set(digest, count2);
    return `wait:${digest}:${count2}`;
  }
  async #flush(channel) {
    while (channel && this.#held.length > 0)
      this.#settle(await this.#send(channel));
    for (const { job } of this.#held.splice(0)) {
      const invalid = await job.invalid;
      if (invalid)
        this.#reject(invalid);
      this.family.collected?.push(job);
    }
    this.#heldBytes = 0;
  }
  async #send(channel) {
    const [{ tenant }, jobs] = [this.parent, this.#held.map(({ job }) => job)];
    const span = channel.tracing?.send(tenant, void 0, void 0);
    const caller = { traceparent: span?.traceparent, stopsAtLimit: true };
    try {
      const results = await channel.within(
        { signal: this.signal },
        (signal) => channel.submitter.submit(tenant, jobs, { ...caller, signal })
      );
      span?.end(
        results.flatMap((r) => r instanceof FairleadError ? [] : r.jobId),
        results.find((r) => r instanceof FairleadError)
      );
      return results;
    } catch (error) {
      span?.end([], error);
      throw error;
    }
  }
  /** Ends the run, or keeps the children behind one of their sequence that already exists. */
  #settle(results) {
    let limited;
    const again = [];
    for (const [i, result] of results.entries()) {
      if (!(result instanceof FairleadError))
        continue;
      if (this.#held[i].derived && result.reason === "KEY_TAKEN")
        continue;
      if (capacityDelay(result))
        limited ??= result;
      else if (result.reason === EARLIER_JOB_REJECTED && i > 0)
        again.push(this.#held[i]);
      else
        this.#reject(result);
    }
    if (limited)
      this.#reject(limited);
    this.#held = again;
  }
  #reject(error) {
    const delay = capacityDelay(error);
    if (delay)
      throw new Waiting({ release: { delay: encodeDuration("delay", delay) } });
    throw explained(`submit the children of "${this.name}"`, error);
  }
};
function capacityDelay({ limit, retryAfter }) {
  const passes = limit && retryAfter > 0 && retryAfter <= CAPACITY_DELAY_MAX;
  return passes ? Math.max(retryAfter, CAPACITY_DELAY_MIN) : 0;
}
function explained(doing, error) {
  const scopes = "the scope submit to submit children, and read to read their results";
  const advice = error.code === "permission_denied" ? `; the worker's API key needs ${scopes}` : "";
  const message = `cannot ${doing}: ${error.message}${advice}`;
  return new FairleadError(error.code, message, { ...error, cause: error.cause });
}

// src/waited.ts
async function* readJobs(tenant, record, { connect, supplied }) {
  const total = record.succeeded + record.failed + record.unfinished;
  let found = 0;
  try {
    const jobs = connect ? fetchJobs(connect(), tenant, record) : supplied?.get(record.name) ?? [];
    for await (const job of jobs) {
      found++;
      yield decodeJob(job);
    }
    if (found < total) {
      throw new FairleadError("not_found", `only ${found} of ${total} are still kept`);
    }
  } catch (error) {
    throw explained(`read the jobs of "${record.name}"`, failedCall(error));
  }
}
async function* fetchJobs(channel, tenant, record) {
  for (const jobId of record.jobIds) {
    yield (await channel.call(tenant, "JobService/GetJob", { jobId })).job;
  }
  for (const batchId of record.batchIds) {
    const { batch } = await channel.call(tenant, "BatchService/GetBatch", { batchId });
    const filter = { labels: { "fairlead.batch": batchId }, class: batch.class, whole: true };
    for (let left = Number(batch.counts?.total ?? 0), pageToken = ""; left > 0; ) {
      const request2 = { ...filter, pageToken, pageSize: Math.min(left, BATCH_ITEMS_MAX) };
      const page = await channel.call(tenant, "JobService/ListJobs", request2);
      const { jobs = [], nextPageToken = "" } = page;
      yield* jobs;
      [left, pageToken] = [nextPageToken ? left - jobs.length : 0, nextPageToken];
    }
  }
}

// src/waits.ts
var NAME = /^[A-Za-z0-9][A-Za-z0-9._:-]{0,63}$/;
var TARGETS_MAX = 1e3;
var TIMEOUT_MAX2 = 365 * 24 * 36e5;
var Waits = class {
  constructor(lease, family) {
    this.lease = lease;
    this.family = family;
  }
  /** The first that was thrown. It stands even if the handler catches it and returns. */
  ending;
  /** The calls of `waitFor` that have not settled. */
  unsettled = /* @__PURE__ */ new Set();
  #kinds = /* @__PURE__ */ new Map();
  #over = new AbortController();
  wait(name, options = {}) {
    const begun = fatalIfInvalid(() => {
      checkOptions("a wait", options, { jobs: true, batches: true, timeout: true });
      const { jobs, batches } = options;
      const given = { jobIds: ids("jobs", jobs), batchIds: ids("batches", batches) };
      const hasTargets = jobs !== void 0 || batches !== void 0;
      const kind = this.#kindOf(name, given, hasTargets ? "given jobs" : "a wake-up");
      const record = this.#find(name, kind);
      if (record && record.result !== "pending")
        return this.#result(record);
      if (!record && hasTargets && given.jobIds.length + given.batchIds.length === 0) {
        return this.#result(decodeWait({ name, result: "WAIT_RESULT_FINISHED" }));
      }
      return new Waiting({ wait: encodeWait(name, record ?? given, options.timeout) });
    });
    if (begun instanceof Waiting)
      throw this.#endRun(begun);
    return begun;
  }
  waitFor(name, children, options, signal) {
    const call = { name };
    this.unsettled.add(call);
    const stop = () => this.#over.abort(signal.reason);
    if (signal.aborted)
      stop();
    signal.addEventListener("abort", stop);
    const waited = this.#fanOut(name, children, options, this.#over.signal).finally(() => {
      signal.removeEventListener("abort", stop);
      this.unsettled.delete(call);
    });
    waited.catch(() => {
    });
    return waited;
  }
  /** Stops the submissions that outlive the run, as in Promise.all. The next run resumes them. */
  close() {
    if (this.unsettled.size > 0)
      this.#over.abort(new Error("the handler has ended"));
  }
  async #fanOut(name, children, options, signal) {
    const record = fatalIfInvalid(() => {
      checkOptions("a wait for children", options, { timeout: true });
      if (typeof children === "function")
        return this.#find(name, "children");
      throw badField("children", "is not a function: give one, such as () => jobs");
    });
    if (record && record.result !== "pending")
      return this.#result(record);
    const batch = this.#batchOf(name);
    const targets = { jobIds: [], batchIds: [batch] };
    const wait = fatalIfInvalid(() => encodeWait(name, targets, options.timeout));
    try {
      if (!record)
        await new FanOut(this.lease, name, batch, this.family, signal).run(children);
    } catch (error) {
      throw error instanceof Waiting ? this.#endRun(error) : asFatal(error);
    }
    throw this.#endRun(new Waiting({ wait }));
  }
  /** The id of the batch that the server keeps for the children of a wait. */
  #batchOf(name) {
    return `wait:${this.lease.jobId}:${name}`;
  }
  #kindOf(name, { jobIds, batchIds }, ifEmpty) {
    if (batchIds.includes(this.#batchOf(name)))
      return "children";
    return jobIds.length + batchIds.length > 0 ? "given jobs" : ifEmpty;
  }
  /** Returns the record that answers a call, or nothing if the call begins a new wait. */
  #find(name, kind) {
    if (typeof name !== "string" || !NAME.test(name)) {
      const remedy = "use 1 to 64 letters, digits and . _ : -, starting with a letter or digit";
      throw badField("wait.name", `is "${String(name).slice(0, 80)}": ${remedy}`);
    }
    const found = this.lease.waits?.find((record2) => record2.name === name);
    const record = found && decodeWait(found);
    const first = this.#kinds.get(name);
    const stored = record && !this.family.supplied?.has(name);
    const earlier = stored ? this.#kindOf(name, record, "a wake-up") : first ?? kind;
    if (earlier !== kind) {
      const problem = `"${name}" is used to wait both for ${earlier} and for ${kind}`;
      throw badField("wait.name", `${problem}: give each wait its own name`);
    }
    this.#kinds.set(name, kind);
    return first === "a wake-up" ? void 0 : record;
  }
  #result(record) {
    const { succeeded, failed: failed2, unfinished: unfinished2, result } = record;
    const ends = { woken: result === "woken", timedOut: result === "timed_out" };
    const jobs = () => readJobs(this.lease.tenant, record, this.family);
    return { succeeded, failed: failed2, unfinished: unfinished2, ...ends, jobs };
  }
  #endRun(signal) {
    this.ending ??= signal;
    return signal;
  }
};
function ids(field, given = []) {
  if (typeof given === "string" || typeof given?.[Symbol.iterator] !== "function") {
    throw badField(field, "is not a list: give an array of ids or handles");
  }
  return [...given].map((item) => checkedId(field, typeof item === "string" ? item : item?.id));
}
function encodeWait(name, { jobIds, batchIds }, timeout) {
  const count2 = jobIds.length + batchIds.length;
  if (count2 > TARGETS_MAX) {
    throw badField("wait", `names ${count2} jobs and batches: put the jobs into a batch`);
  }
  if (timeout === void 0)
    return { name, jobIds, batchIds };
  if (typeof timeout !== "number" || !(timeout > 0 && timeout <= TIMEOUT_MAX2)) {
    const remedy = "give positive milliseconds of at most 365 days, or leave it out for no limit";
    throw badField("wait.timeout", `is ${timeout}: ${remedy}`);
  }
  return { name, jobIds, batchIds, timeout: encodeDuration("timeout", Math.max(timeout, 1e-3)) };
}
function asFatal(error) {
  if (!(error instanceof FairleadError))
    return error;
  const invalid = error.code === "invalid_argument" || error.reason === "BATCH_CLASS";
  return invalid ? new Fatal(error.message) : error;
}
function fatalIfInvalid(work) {
  try {
    return work();
  } catch (error) {
    throw asFatal(error);
  }
}

// src/attempt.ts
var USAGE_DELAY = 200;
var USAGE_MAX = 1e9;
var RESOURCES = "cpu_ms tokens memory_byte_ms read_bytes write_bytes network_bytes calls".split(" ");
var PROGRESS_LENGTH_MAX = 256;
var RESULT_BYTES_MAX = 1 << 20;
var Attempt = class {
  id;
  tenant;
  operation;
  class;
  contentType;
  attempt;
  attemptsMax;
  atMostOnce;
  lastAttempt;
  labels;
  deadline;
  timeout;
  started = performance2.now();
  traceparent;
  payload;
  /** Why the attempt failed, once it has. */
  error;
  /** Why the result was changed or left out, if it was. */
  resultWarning;
  /** The session has already failed the attempt, because its handler was stuck. */
  abandoned = false;
  draining = false;
  checkpoints;
  // made on demand: most jobs have none
  /** The runner sets it before the handler starts. */
  family;
  #lease;
  #send;
  #warn;
  #controller;
  // made on demand: it costs more than a short job
  #waits;
  // made on demand: most jobs have none
  #stopped;
  #used;
  #logger;
  #logged = false;
  #keepsLog = false;
  #usageDue = false;
  #warnedOfUsage = false;
  constructor(lease, send, warn) {
    this.id = lease.jobId;
    this.tenant = lease.tenant;
    this.operation = lease.operation;
    this.class = lease.class === "CLASS_BATCH" ? "batch" : "interactive";
    this.contentType = lease.payload?.contentType ?? "";
    this.attempt = lease.attempt;
    this.attemptsMax = lease.attemptsMax ?? Infinity;
    this.atMostOnce = lease.atMostOnce ?? false;
    this.lastAttempt = (lease.attemptsFailed ?? 0) + 1 >= this.attemptsMax;
    this.labels = lease.labels ?? {};
    this.traceparent = lease.traceparent ?? "";
    this.deadline = decodeTime(lease.deadline);
    this.timeout = 1e3 * parseFloat(lease.executionTimeout ?? "Infinity");
    this.#lease = lease;
    this.#send = send;
    this.#warn = warn;
  }
  get signal() {
    return (this.#controller ??= new AbortController()).signal;
  }
  get leaseKey() {
    return leaseKey(this.#lease);
  }
  get sequence() {
    return this.#lease.sequence ?? "";
  }
  get fireTime() {
    const time = new Date(this.labels["fairlead.fire-time"]);
    return Number.isNaN(time.getTime()) ? void 0 : time;
  }
  get batchId() {
    return this.labels["fairlead.batch"] ?? "";
  }
  get logger() {
    return this.#logger ??= createLogger((line) => {
      const { logBytesMax } = this.#lease;
      if (!logBytesMax)
        return;
      this.#logged = true;
      const end = line.slice(-logBytesMax - 1);
      this.#send({ type: "logged", key: leaseKey(this.#lease), line: end });
    });
  }
  // These are properties, so that a handler can destructure its task.
  progress = (fraction, text2 = "") => {
    const bounded2 = fraction > 0 ? Math.min(fraction, 1) : 0;
    const progress = { fraction: bounded2, text: clip(text2, PROGRESS_LENGTH_MAX) };
    this.#send({ type: "progress", key: leaseKey(this.#lease), progress });
  };
  keepLog = () => void (this.#keepsLog = true);
  child = (job) => {
    if (!this.batchId)
      return job?.key ? { ...job, parent: this.id } : job;
    const batchParent = `${this.id}:${this.#lease.token}`;
    return withFields(job, { batchId: this.batchId, batchParent, class: this.#lease.class });
  };
  use = (resources) => {
    const used = this.#used ??= /* @__PURE__ */ Object.create(null);
    for (const [name, amount] of Object.entries(resources)) {
      if (RESOURCES.includes(name)) {
        const total = (used[name] ?? 0) + inRange(name, amount, 0, USAGE_MAX);
        if (total > USAGE_MAX) {
          throw badField(name, `would total ${total}: report at most ${USAGE_MAX}`);
        }
        used[name] = total;
      } else if (!this.#warnedOfUsage) {
        this.#warnedOfUsage = true;
        const problem = `${JSON.stringify(name.slice(0, 64))}, which is not a resource`;
        this.#warn(`${this.id} reported ${problem} and is ignored: use ${RESOURCES.join(", ")}`);
      }
    }
    if (this.#usageDue)
      return;
    this.#usageDue = true;
    setTimeout(() => {
      this.#usageDue = false;
      this.#sendUsage();
    }, USAGE_DELAY).unref();
  };
  #sendUsage() {
    if (this.#used)
      this.#send({ type: "used", key: this.leaseKey, resources: this.#used });
  }
  checkpoint = async (state) => {
    await this.#ownCheckpoints().store(state);
    this.#controller?.signal.throwIfAborted();
  };
  shouldYield = () => {
    const checkpoints = this.#ownCheckpoints();
    const asked = checkpoints.poll();
    const inTime = !this.deadline || Date.now() < this.deadline.getTime();
    const outOfTime = this.draining || checkpoints.nearTimeout(this.started, this.timeout);
    return (outOfTime ? inTime : asked) && !checkpoints.rejected;
  };
  iterate = async (first, step) => {
    this.#controller?.signal.throwIfAborted();
    const checkpoints = this.#ownCheckpoints();
    const resumed = checkpoints.record(this.lastCheckpoint ?? first ?? null);
    let cursor = decodePayload(resumed) ?? first;
    checkpoints.poll();
    for (let turnBegan = performance2.now(); ; ) {
      const next = await step(cursor);
      if (next === void 0 || next === null)
        return;
      const usageDue = checkpoints.takeUsageDue(this.#used);
      if (usageDue)
        this.#sendUsage();
      cursor = decodePayload(checkpoints.recordStep(next));
      if (usageDue)
        await checkpoints.flush();
      if (performance2.now() - turnBegan > TURN_MAX)
        turnBegan = await nextTurn().then(now);
      this.#controller?.signal.throwIfAborted();
      if (this.shouldYield())
        throw new Yield();
    }
  };
  waitFor = (name, children, options = {}) => this.#ownWaits().waitFor(name, children, options, this.signal);
  wait = (name, options) => this.#ownWaits().wait(name, options);
  #ownWaits() {
    return this.#waits ??= new Waits(this.#lease, this.family);
  }
  get lastCheckpoint() {
    return decodePayload(this.#lease.checkpoint);
  }
  #ownCheckpoints() {
    return this.checkpoints ??= new Checkpoints(this.#lease, this.#send, this.#warn);
  }
  stop(reason) {
    this.#stopped ??= reason;
    (this.#controller ??= new AbortController()).abort(new Stopped(reason));
  }
  /** Never rejects. A result counts even after a stop: the work is done. */
  async run(handler) {
    let verdict;
    try {
      this.payload = decodePayload(this.#lease.payload);
      verdict = this.#returned(await handler(this));
    } catch (error) {
      this.error = error;
      try {
        verdict = this.#threw(error);
      } catch {
        verdict = failure("the handler threw a value that cannot be read");
      }
    }
    this.#waits?.close();
    if (this.#logged && !this.#reportsLog(verdict)) {
      this.#send({ type: "logged", key: leaseKey(this.#lease) });
    }
    const runTime = encodeDuration("runTime", performance2.now() - this.started);
    const outcome = { jobId: this.id, token: this.#lease.token, runTime, resources: this.#used };
    return { ...outcome, ...verdict, checkpoint: this.checkpoints?.finish(!!verdict.success) };
  }
  /** A handler that ended as it chose to sends its log only on request. */
  #reportsLog({ failure: failure2, release, wait }) {
    const wanted = this.#keepsLog || "fairlead.keep-log" in this.labels;
    return wanted || !!failure2 || !!((release || wait) && this.#stopped);
  }
  #threw(error) {
    const control = findControl(error);
    if (control instanceof Waiting)
      return control.verdict;
    if (control instanceof Snooze || control instanceof RetryAfter) {
      const delay = encodeDuration("delay", control.delay);
      if (control instanceof Snooze)
        return { release: { delay } };
      return failure(describe(error), { retryAfter: delay });
    }
    if (control instanceof Yield) {
      if (!this.checkpoints?.advanced && !this.shouldYield())
        return { release: { delay: "1s" } };
      return { release: this.atMostOnce ? { delay: "0s" } : {} };
    }
    if (control)
      return failure(describe(error), { fatal: true });
    if (this.#stopped === "timed_out") {
      return failure(`execution time-out of ${this.timeout / 1e3}s`, { timedOut: true });
    }
    return this.#stopped ? { release: {} } : failure(describe(error));
  }
  #returned(value) {
    if (this.#waits?.ending)
      return this.#waits.ending.verdict;
    for (const { name } of this.#waits?.unsettled ?? []) {
      const why = `the handler returned before waitFor("${name}") had settled: await it`;
      this.error = new Error(why);
      return failure(why, { fatal: true });
    }
    try {
      const result = this.#encodeResult(value);
      const size = Buffer.byteLength(value instanceof Uint8Array ? value : result?.json ?? "");
      if (size <= RESULT_BYTES_MAX)
        return { success: { result } };
      const why = "result is above 1 MiB: return a reference to it instead";
      return { success: { result: this.#withoutResult(why) } };
    } catch (error) {
      this.error = error;
      return failure(error.message, { fatal: true });
    }
  }
  /** Handlers often return a library's object that nobody reads, which must not fail the job. */
  #encodeResult(value) {
    let encoded = false;
    const judge = (change2) => {
      encoded = true;
      this.resultWarning = explain(change2);
      return isLoss(change2) ? change2 : void 0;
    };
    let result;
    try {
      result = encodePayload("result", value, void 0, judge);
    } catch (error) {
      const rejection = requireFinished(value, encoded ? "lossy" : "none");
      const why = String(error?.message ?? error);
      return this.#withoutResult(rejection ? `${why}; its first rejection was ${rejection}` : why);
    }
    requireFinished(value, "stored");
    const number = encoded ? findNonFinite(value) : void 0;
    return number ? this.#withoutResult(`result ${explain(number)}`) : result;
  }
  #withoutResult(why) {
    this.resultWarning = `is left out: ${why}`;
    this.logger.warn(`the job succeeds without a result: ${why}`);
    this.keepLog();
    return encodeResultError(why);
  }
};
var now = () => performance2.now();
function failure(text2, more) {
  return { failure: { error: clip(text2, ERROR_LENGTH_MAX), ...more } };
}

// src/supplied-waits.ts
function decodeWait2({ timeout, ...rest2 }) {
  return { ...rest2, timeout: timeout ? Math.round(1e3 * parseFloat(timeout)) : void 0 };
}
async function decodeChild(job) {
  const { operation: operation2, payload } = await toMessage(job);
  return { job, operation: operation2, payload: decodePayload(payload) };
}
async function supply(ended = {}) {
  const [records, supplied] = [[], /* @__PURE__ */ new Map()];
  for (const [name, end] of Object.entries(ended)) {
    if (Array.isArray(end)) {
      const jobs = await Promise.all(end.map((c, i) => encodeChild(`job_test_${name}_${i}`, c)));
      supplied.set(name, jobs);
      records.push(recordOf(name, jobs));
    } else if (end === "woken" || end === "timed_out") {
      supplied.set(name, []);
      records.push({ name, result: encodeEnum("WAIT_RESULT_", end) });
    } else {
      throw badField("waits", `has ${end}: give "woken", "timed_out" or an array of children`);
    }
  }
  return { records, supplied };
}
function recordOf(name, jobs) {
  const count2 = (state) => `${jobs.filter((job) => job.state === state).length}`;
  const unfinished2 = count2("JOB_STATE_READY");
  return {
    name,
    result: unfinished2 === "0" ? "WAIT_RESULT_FINISHED" : "WAIT_RESULT_TIMED_OUT",
    succeeded: count2("JOB_STATE_SUCCEEDED"),
    failed: count2("JOB_STATE_FAILED"),
    unfinished: unfinished2
  };
}
async function encodeChild(id, child) {
  const state = child.unfinished ? "READY" : child.error ? "FAILED" : "SUCCEEDED";
  return {
    class: "CLASS_INTERACTIVE",
    ...await toMessage(child.job),
    id,
    state: `JOB_STATE_${state}`,
    result: encodePayload("result", child.result),
    error: child.error
  };
}

// src/runner.ts
import { AsyncResource } from "node:async_hooks";
var HOOKS_TIMEOUT = 5e3;
function isLikelyFinal(task, { fatal, retryAfter }) {
  return fatal === true || task.atMostOnce || task.lastAttempt && !retryAfter;
}
function findHandler(handlers, operation2) {
  let handler = handlers.get(operation2);
  for (let size = operation2.length; !handler && size > 0; size--) {
    handler = handlers.get(`${operation2.slice(0, size)}*`);
  }
  return handler;
}
var Runner = class {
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
  #handlers = /* @__PURE__ */ new Map();
  #hooks;
  /** The operations whose changed results have been logged. */
  #changed = /* @__PURE__ */ new Set();
  #unanswered = /* @__PURE__ */ new Map();
  #announcing = /* @__PURE__ */ new Set();
  #keepingSlots = /* @__PURE__ */ new Set();
  #hasEnded = false;
  /** Never rejects. */
  run(task) {
    task.family = this.family;
    const run2 = () => runningJob.run(task.id, () => this.#run(task));
    return this.tracing ? this.tracing.process(task, run2) : run2();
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
    const failure2 = this.#unanswered.get(key);
    this.#unanswered.delete(key);
    if (failure2 && (failure2.likelyFinal || jobFailed && !rejected)) {
      const announced = failure2.announce(jobFailed);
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
    const { operation: operation2 } = task;
    const handler = findHandler(this.#handlers, operation2);
    const outcome = await task.run(handler);
    if (outcome.failure) {
      if (!task.abandoned)
        await this.#failed(task, task.error, outcome.failure);
    } else if (task.resultWarning && !this.#changed.has(operation2)) {
      this.#changed.add(operation2);
      this.log.warn(`the result of ${operation2} ${task.resultWarning}`);
    }
    return outcome;
  }
  async #failed(task, error, failure2) {
    const context = new AsyncResource("FairleadFailure");
    const announce = (final) => context.runInAsyncScope(() => this.#announce(task, error, failure2, final));
    const likelyFinal = isLikelyFinal(task, failure2);
    this.#unanswered.set(task.leaseKey, { likelyFinal, announce });
    if (!likelyFinal || this.#hasEnded)
      await announce(false);
    else if (this.#hooks.length > 0 && !task.abandoned)
      this.#keepingSlots.add(task.leaseKey);
  }
  async #announce(task, error, failure2, final) {
    const job = `${task.id} (${task.operation}, tenant ${task.tenant})`;
    const failed2 = `attempt ${task.attempt} of ${job} failed`;
    if (final)
      this.log.error(`${failed2} permanently: ${failure2.error}`);
    else
      this.log.warn(`${failed2}: ${failure2.error}`);
    if (this.#hooks.length === 0)
      return;
    const problem = (what) => this.log.warn(`a failure hook for ${job} ${what}`);
    const calls = this.#hooks.map(async (hook) => hook({ task, error, final }));
    const ends = calls.map((call) => call.catch((thrown) => problem(`threw ${describe(thrown)}`)));
    await new Promise((resolve3) => {
      const late = () => resolve3(problem(`takes over ${HOOKS_TIMEOUT} ms`));
      const cancel = startTimeout(late, HOOKS_TIMEOUT);
      void Promise.allSettled(ends).then(cancel).then(resolve3);
    });
  }
};
function around(inner, middleware) {
  return (task) => middleware(task, async () => inner(task));
}
function validating(schema, handler) {
  return async (task) => {
    const checked = await validate(schema, task.payload);
    if ("error" in checked)
      throw new Fatal(checked.error.message);
    task.payload = checked.value;
    return handler(task);
  };
}

// src/worker.ts
import { cpus, hostname } from "node:os";
import { Worker as Thread } from "node:worker_threads";

// src/health.ts
function parseListen(given) {
  if (given === void 0 || given === "off")
    return void 0;
  const [, host, port] = /^(?:\[?(.*?)\]?:)?(\d+)$/.exec(String(given)) ?? [];
  if (Number(port) <= 65535)
    return { host: host || void 0, port: Number(port) };
  throw badField("healthListen", `is "${given}": give an address such as :8081, or off`);
}

// src/signals.ts
var SIGNAL_ECHO = 1e3;

// src/slots.ts
import { AsyncResource as AsyncResource2 } from "node:async_hooks";
var LOOK_AHEAD_MAX = 64;
var Slots = class {
  constructor(size, runner, tickets, send) {
    this.size = size;
    this.runner = runner;
    this.tickets = tickets;
    this.send = send;
  }
  #waiting = /* @__PURE__ */ new Map();
  /** Jobs that have a slot, and wait for the server to confirm their start. */
  #confirming = /* @__PURE__ */ new Map();
  #running = /* @__PURE__ */ new Map();
  /** The asynchronous context in which the worker was started. No handler runs in it. */
  #origin = new AsyncResource2("FairleadWorker");
  #ended = [];
  #toStart = [];
  #turnBegan;
  /** The tenant and operation of the handlers started since outcomes were last sent. */
  #kind;
  #settling = false;
  #draining = false;
  add(leases) {
    for (const lease of leases)
      this.#waiting.set(leaseKey(lease), lease);
    if (this.#draining)
      this.drain();
    this.#fill();
  }
  /** Starts the jobs that the server has confirmed, unless they were handed back meanwhile. */
  confirm(keys) {
    const confirmed = [];
    for (const key of keys) {
      const lease = this.#confirming.get(key);
      this.#confirming.delete(key);
      if (lease)
        confirmed.push([key, { ...lease, confirmStart: false }]);
    }
    this.#waiting = new Map([...confirmed, ...this.#waiting]);
    this.#fill();
  }
  recall(keys, reason) {
    const confirming = this.#confirming.size;
    for (const key of keys) {
      const lease = this.#waiting.get(key) ?? this.#confirming.get(key);
      this.#waiting.delete(key);
      this.#confirming.delete(key);
      if (lease)
        this.#end({ jobId: lease.jobId, token: lease.token, release: {} });
      if (reason)
        this.#running.get(key)?.stop(reason);
    }
    if (this.#confirming.size < confirming)
      this.#fill();
  }
  /** Starts no more handlers. With a reason, stops those that run. */
  drain(reason) {
    this.#draining = true;
    for (const attempt of this.#running.values())
      attempt.draining = true;
    const unstarted = [...this.#waiting.keys(), ...this.#confirming.keys()];
    this.recall([...unstarted, ...this.#running.keys()], reason);
  }
  attempt(key) {
    return this.#running.get(key);
  }
  /** Reports the failure of an attempt whose handler is stuck. */
  abandon(key, error) {
    const task = this.#running.get(key);
    if (task)
      void this.#inFreshContext(() => this.runner.abandon(task, error));
  }
  /** Takes the server's answer to a failure, whose hooks may have kept a slot. */
  conclude(key, jobFailed, rejected) {
    void this.runner.conclude(key, jobFailed, rejected).then(() => this.#fill());
  }
  /** Reuses the slots of failures whose cells are slow to answer. */
  freeUnanswered(keys) {
    for (const key of keys)
      this.runner.freeSlot(key);
    this.#fill();
  }
  stopLate(now2) {
    for (const attempt of this.#running.values()) {
      if (now2 - attempt.started > attempt.timeout)
        attempt.stop("timed_out");
    }
  }
  /** Passes the jobs of tenants that are at their limits. Each tenant's jobs keep their order. */
  #fill() {
    const passed = [];
    for (const [key, lease] of this.#waiting) {
      const occupied = this.#running.size + this.#confirming.size + this.runner.slotsKept;
      if (occupied >= this.size || this.#turnLength() > TURN_MAX)
        return;
      if (passed.includes(lease.tenant) || this.#mustWait(lease)) {
        if (passed.push(lease.tenant) === LOOK_AHEAD_MAX)
          return;
        continue;
      }
      if (lease.confirmStart) {
        this.#waiting.delete(key);
        if (this.tickets.waits(lease.ticket))
          this.#askToStart(key, lease);
        continue;
      }
      const kind = lease.tenant + "\n" + lease.operation;
      if ((this.#kind ??= kind) !== kind)
        return this.#settle();
      this.#waiting.delete(key);
      if (this.tickets.start(lease.ticket))
        void this.#inFreshContext(() => this.#run(key, lease));
    }
  }
  #askToStart(key, lease) {
    this.#confirming.set(key, lease);
    if (this.#toStart.push(key) > 1)
      return;
    nextTick(() => this.send({ type: "start", keys: this.#toStart.splice(0) }));
  }
  /** Whether the free slots are held for other tenants than the lease's. */
  #mustWait({ tenant, ticket, tenantSlotsMax = Infinity }) {
    const occupied = this.#running.size + this.#confirming.size;
    if (occupied < tenantSlotsMax || !this.tickets.waits(ticket))
      return false;
    const all = [...this.#running.values(), ...this.#confirming.values()];
    return all.filter((job) => job.tenant === tenant).length >= tenantSlotsMax;
  }
  /** Otherwise a job would inherit the AsyncLocalStorage values of the job that freed its slot. */
  #inFreshContext(work) {
    const fresh = this.#origin.runInAsyncScope(() => new AsyncResource2("FairleadJob"));
    return fresh.runInAsyncScope(work);
  }
  /**
   * Sends the outcomes of the handlers that have returned, before another kind starts. If that one
   * blocked the event loop, it would keep their jobs from finishing.
   */
  #settle() {
    if (this.#settling)
      return;
    this.#settling = true;
    const resume = () => {
      this.#flush();
      this.#settling = false;
      this.#kind = void 0;
      this.#fill();
    };
    queueMicrotask(() => nextTick(resume));
  }
  #turnLength() {
    if (this.#turnBegan === void 0) {
      this.#turnBegan = performance2.now();
      setImmediate(() => {
        this.#turnBegan = void 0;
        if (this.#waiting.size > 0)
          setImmediate(() => this.#fill());
      });
    }
    return performance2.now() - this.#turnBegan;
  }
  async #run(key, lease) {
    const task = new Attempt(lease, this.send, this.runner.log.warn);
    this.#running.set(key, task);
    const outcome = await this.runner.run(task);
    this.#running.delete(key);
    this.#end(outcome);
    this.#fill();
  }
  #end(outcome) {
    if (this.#ended.push(outcome) === 1)
      nextTick(() => this.#flush());
  }
  #flush() {
    if (this.#ended.length > 0)
      this.send({ type: "ended", outcomes: this.#ended.splice(0) });
  }
};

// src/tickets.ts
var TICKETS_MAX = 16384;
var SERIAL_MAX = 2 ** 31 - 1;
var BEATS = 0;
var Tickets = class {
  constructor(buffer = new SharedArrayBuffer(4 * TICKETS_MAX)) {
    this.buffer = buffer;
    this.#cells = new Int32Array(buffer);
  }
  #cells;
  #free = [];
  #used = BEATS;
  #serial = 0;
  /** For the slots: shows that the event loop runs. */
  beat() {
    Atomics.add(this.#cells, BEATS, 1);
  }
  /** For the slots: returns whether the job may start. */
  start([index, serial]) {
    return Atomics.compareExchange(this.#cells, index, serial, -serial) === serial;
  }
  /** For the slots: whether the job has neither started nor been taken back. */
  waits([index, serial]) {
    return Atomics.load(this.#cells, index) === serial;
  }
  get beats() {
    return Atomics.load(this.#cells, BEATS);
  }
  issue() {
    const index = this.#free.pop() ?? ++this.#used;
    this.#serial = this.#serial % SERIAL_MAX + 1;
    Atomics.store(this.#cells, index, this.#serial);
    return [index, this.#serial];
  }
  hasStarted([index, serial]) {
    return Atomics.load(this.#cells, index) === -serial;
  }
  /** Keeps a job from starting, and returns false if it already has. */
  takeBack([index, serial]) {
    return Atomics.compareExchange(this.#cells, index, serial, 0) === serial;
  }
  discard([index]) {
    Atomics.store(this.#cells, index, 0);
    this.#free.push(index);
  }
};

// src/worker.ts
var SLOTS_MAX = 1e3;
var SLOTS_DEFAULT_MIN = 4;
var NAME_BYTES_MAX = 128;
var GROUPS_MAX = 64;
var HOUR = 36e5;
var OPERATIONS_LOGGED_MAX = 20;
var OPTIONS5 = {
  ...CONNECTION_OPTIONS,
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
  logger: true
};
var Worker = class {
  #options;
  #settings;
  /** @internal */
  registry = { handlers: /* @__PURE__ */ new Map(), middleware: [], hooks: [] };
  #stop;
  /** The options with which waits submit and read children. */
  #childOptions;
  /** The worker looks for its server when it starts, in the same way as a `Client`. */
  constructor(options = {}) {
    checkOptions("a worker", options, OPTIONS5);
    const {
      slots = count("FAIRLEAD_WORKER_SLOTS", SLOTS_MAX) || defaultSlots(),
      prefetch = count("FAIRLEAD_WORKER_PREFETCH", SLOTS_MAX),
      prefetchTime = duration("FAIRLEAD_WORKER_PREFETCH_TIME", 0, 1e3) ?? (prefetch === void 0 ? 4 : 0),
      leaseDuration = duration("FAIRLEAD_WORKER_LEASE", 5e3, HOUR) ?? 3e4,
      drainTimeout = duration("FAIRLEAD_WORKER_DRAIN_TIMEOUT", 0, 24 * HOUR),
      stopAtLeaseEnd = flag("FAIRLEAD_WORKER_STOP_AT_LEASE_END"),
      classes = list("FAIRLEAD_WORKER_CLASS")
    } = options;
    if (options.classes?.length === 0) {
      throw badField("classes", "is empty: give at least one, or leave it out for both");
    }
    this.#options = this.#childOptions = options;
    this.#settings = {
      cell: options.cell ?? text("FAIRLEAD_WORKER_CELL"),
      labels: options.labels ? Object.entries(options.labels).map(([key, value]) => `${key}=${value}`) : list("FAIRLEAD_WORKER_LABEL") ?? [],
      prefetchTime: prefetchTime === 0 ? 0 : inRange("prefetchTime", prefetchTime, 1, 1e3),
      leaseDuration: inRange("leaseDuration", leaseDuration, 5e3, HOUR),
      drainTimeout: inRange("drainTimeout", drainTimeout ?? 3e4, 0, 24 * HOUR),
      stopGrace: inRange("stopGrace", options.stopGrace ?? 1e4, 0, HOUR),
      timeoutGrace: inRange("timeoutGrace", options.timeoutGrace ?? 1e4, 0, HOUR),
      stopAtLeaseEnd: stopAtLeaseEnd ?? false,
      health: parseListen(options.healthListen ?? text("FAIRLEAD_WORKER_HEALTH_LISTEN")),
      offer: {
        worker: options.name ?? text("FAIRLEAD_WORKER_NAME") ?? defaultName(),
        slots: inRange("slots", slots, 1, SLOTS_MAX),
        prefetch: inRange("prefetch", prefetch ?? 2, 0, SLOTS_MAX),
        group: options.group ?? count("FAIRLEAD_WORKER_GROUP", GROUPS_MAX),
        classes: classes?.map((name) => encodeEnum("CLASS_", name)),
        leaseDuration: encodeDuration("leaseDuration", leaseDuration)
      }
    };
  }
  /**
   * Sets the handler of an operation. A name that ends in `*`, such as `mail.*`, stands for all
   * operations with that prefix. A job goes to the handler of its own operation, or else to that of
   * the longest prefix.
   */
  on(operation2, handler) {
    const { name, schema } = typeof operation2 === "string" ? { name: operation2, schema: void 0 } : operation2;
    const { handlers } = this.#registryFor("on(operation, handler)", handler);
    if (handlers.has(name))
      throw badField("operation", `${name} already has a handler`);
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
    const stopListening = signal ? void 0 : onStopSignal(stop);
    try {
      await this.#work(!signal);
    } finally {
      this.#stop = void 0;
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
    const endpoint = resolve("worker", this.#options);
    const log = logTo(this.#options.logger);
    const tracing = findTracing(this.#options.openTelemetry);
    let channel;
    const childEndpoint = () => resolve("application", this.#childOptions);
    const connect = () => channel ??= new Channel(childEndpoint(), RETRY_FOR_DEFAULT, tracing);
    const runner = new Runner(this.registry, log, { connect }, tracing);
    const tickets = new Tickets();
    const settings = { ...this.#settings, offer, endpoint, handlesSignals };
    const thread = startSession({ ...settings, tickets: tickets.buffer });
    const send = (message) => thread.postMessage(JSON.stringify(message));
    const hidden = operations.length - OPERATIONS_LOGGED_MAX;
    const names = operations.slice(0, OPERATIONS_LOGGED_MAX).join(",");
    const offered = hidden > 0 ? `${names} and ${hidden} more` : names;
    log.info(`worker started: operations ${offered}, ${offer.slots} slots, server ${endpoint.url}`);
    const slots = new Slots(offer.slots, runner, tickets, send);
    const clock = setInterval(() => {
      tickets.beat();
      slots.stopLate(performance2.now());
    }, TICK);
    this.#stop = () => {
      send({ type: "stop" });
      slots.drain();
    };
    try {
      await relay(thread, slots, log);
    } finally {
      clearInterval(clock);
      slots.drain("shutdown");
      await thread.terminate();
      await runner.concludeAll();
      channel?.close();
    }
  }
};
var defaultSlots = () => Math.max(SLOTS_DEFAULT_MIN, cpus().length);
function defaultName() {
  const name = hostname().replace(/[^\w.:@-]/gu, "-");
  return name.replace(/^[_.:@-]+/, "").slice(0, NAME_BYTES_MAX) || "worker";
}
function startSession(workerData) {
  const options = { workerData, execArgv: [] };
  return true ? new Thread('"use strict";var De=Object.create;var oe=Object.defineProperty;var Je=Object.getOwnPropertyDescriptor;var He=Object.getOwnPropertyNames;var Ue=Object.getPrototypeOf,qe=Object.prototype.hasOwnProperty;var We=(i,e,t,n)=>{if(e&&typeof e=="object"||typeof e=="function")for(let r of He(e))!qe.call(i,r)&&r!==t&&oe(i,r,{get:()=>e[r],enumerable:!(n=Je(e,r))||n.enumerable});return i};var w=(i,e,t)=>(t=i!=null?De(Ue(i)):{},We(e||!i||!i.__esModule?oe(t,"default",{value:i,enumerable:!0}):t,i));var Fe=require("node:crypto"),E=require("node:timers/promises"),O=require("node:worker_threads");var f=i=>i.jobId+i.token;var I=class{constructor(e){this.warn=e}problem="not connected yet";#t=!1;#n;#r;answered(){this.#r!==void 0&&this.warn("the server is reachable again"),this.#t=!0,this.problem=this.#n=this.#r=void 0}isFinal(e,{code:t,message:n}){if(this.problem=`the last call to the server failed: ${t}`,t==="invalid_argument"||t==="unimplemented")return!0;if(t==="unauthenticated"||t==="permission_denied"){if(this.#n??=e,!this.#t||e-this.#n>=6e4)return!0}else this.#n=void 0;return e-(this.#r??-1/0)>=6e4&&(this.#r=e,this.warn(`a call to the server failed; the worker keeps trying: ${n}`)),!1}};function X(i,e,t){let n=Symbol.for(`fairlead.${e}`);Object.defineProperty(i.prototype,n,{value:!0}),Object.defineProperty(i,Symbol.hasInstance,{value(r){return this!==i?Function.prototype[Symbol.hasInstance].call(this,r):r?.[n]===!0||!!t&&r?.name===e&&t(r)}})}var b=class extends Error{constructor(t,n,r={}){let{cause:s,...o}=r;super(n,s===void 0?void 0:{cause:s});this.code=t;Object.assign(this,o)}name="FairleadError";reason="";field="";limit="";scope="";value=0;bound=0;retryAfter=0;existingJobId="";outcomeUnknown=!1;get transient(){return this.code==="resource_exhausted"||this.code==="aborted"?this.retryAfter>0&&this.reason!=="QUOTA":this.code==="unavailable"||this.code==="deadline_exceeded"}};function ae(i){let e=(t="")=>t.replace(/^jobs\\[\\d+\\]/,"job");return new b(i.code,e(i.message),{reason:i.reason??"",field:e(i.field),limit:i.limit??"",scope:i.scope??"",value:Number(i.value??0),bound:Number(i.bound??0),retryAfter:1e3*parseFloat(i.retryAfter??"0s"),existingJobId:i.existingJobId??"",outcomeUnknown:i.reason==="OUTCOME_UNKNOWN"})}function v(i,e){let t={reason:"BAD_FIELD",field:i};return new b("invalid_argument",`${i} ${e}`,t)}function m(i){if(i instanceof b)return i;throw i}var G=class extends Error{name="WorkerStuck"};X(b,"FairleadError");X(G,"WorkerStuck");var Xe=32,Ge=96<<10;function ce(i){let[e,t,n]=[0,0,0];for(let r of i){if(t===Xe||n>Ge||e===500)break;r.checkpoint&&t++,n+=r.log?.bytesDue??0,e++}return i.splice(0,e)}function de(i){let{ref:e,lease:t,started:n,progress:r,used:s,checkpoint:o,canYield:c}=i,d={progress:r,resources:s,unstarted:t&&n===void 0?!0:void 0,canYield:c,checkpoint:o?.state};return{...e,...d,stepped:i.stepped,...i.log?.forExtension()}}function le(i,e,{checkpoints:t=[],yields:n=[]},r){let s=new Map(t.map(c=>[f(c),c])),o=new Set(n.map(f));i.forEach((c,a)=>{let[d,l]=[f(c.ref),e[a]];if(o.has(d)!==!!c.asked&&r({type:"yield",key:d,asked:c.asked=o.has(d)}),!l)return;let u=s.get(d),h=u?u.rejection?.message:"its lease is no longer valid";!h&&c.checkpoint===l&&(c.checkpoint=void 0);let p=u?.rejection?.retryAfter!==void 0;r({type:"stored",key:d,version:l.version,error:h,again:p})})}var C=require("node:timers/promises");var j=w(require("node:http")),be=w(require("node:https")),ye=require("node:url");function he(i){let e=i.find(({type:s})=>/(^|\\/)fairlead\\.v1\\.Rejection$/.test(s)),t=ue(Buffer.from(e.value,"base64")),n=s=>t.get(s)?.toString(),r=ue(t.get(9)??Buffer.alloc(0));if(!n(1))throw new Error("the rejection has no code");return{code:n(1),reason:n(2),message:n(3)??"",field:n(4),limit:n(5),scope:n(6),value:n(7),bound:n(8),retryAfter:`${(Number(r.get(1)??0)+Number(r.get(2)??0)/1e9).toFixed(9)}s`,existingJobId:n(10)}}function ue(i){let e=0,t=o=>{if(o<0||e+o>i.length)throw new Error("the message is truncated");return i.subarray(e,e+=o)},n=()=>{for(let o=0n,c=0n;c<70n;c+=7n){let[a]=t(1);if(o|=BigInt(a&127)<<c,a<128)return BigInt.asIntN(64,o)}throw new Error("a varint is too long")},r={0:n,1:()=>t(8),2:()=>t(Number(n())),5:()=>t(4)},s=new Map;for(;e<i.length;){let o=Number(n());s.set(o>>3,r[o&7]())}return s}var Ve=w(require("node:http")),Ze=w(require("node:https")),K=require("node:net"),fe=require("node:url");function P(i,e=0){return e+Math.random()*Math.min(2e3,50*2**(i-1))}var Ct=10/1e3;var L=class{ms=25e3;answered(e){e>=this.ms&&(this.ms=Math.min(25e3,this.ms*17/16))}wasCut(e,t){let n=!t.reason&&e>2e3&&e<this.ms;return n&&(this.ms=Math.max(2e3,e*3/4)),n}};var Ye=w(require("node:perf_hooks")),ze=w(require("node:timers")),Ke=w(require("node:timers/promises")),{clearInterval:Bt,clearTimeout:A,setImmediate:Dt,setInterval:Jt,setTimeout:$}=ze,{setImmediate:Ht,setTimeout:Ut}=Ke,{performance:z}=Ye,{nextTick:qt}=process,{queueMicrotask:Wt}=globalThis;function V(i){let{protocol:e,hostname:t,port:n,auth:r}=(0,fe.urlToHttpOptions)(new URL(i)),s={};r&&(s["Proxy-Authorization"]=`Basic ${Buffer.from(r).toString("base64")}`);let o=(0,K.isIP)(t)?"":t;return{protocol:e,hostname:t,port:n,servername:o,headers:s}}var M=class extends Error{};function pe(i,e,t){let n=i,r=n.createConnection.bind(i),s=`${t.hostname}:${t.port||443}`,o={...V(e),method:"CONNECT",path:s,agent:!1};o.headers.Host=s,n.createConnection=(c,a)=>{let d=(o.protocol==="https:"?Ze:Ve).request(o),l=$(()=>d.destroy(new Error("timed out")),1e4),u=h=>{A(l),a(new M(`the proxy ${new URL(e).host} failed: ${h}`))};d.on("error",h=>u(h.message||`${h.code}`)),d.on("connect",({statusCode:h=0},p)=>{if(h<200||h>299)return p.destroy(),u(`HTTP ${h}`);A(l);try{a(null,r({...c,socket:p.setNoDelay()},a))}catch(y){p.destroy(),a(y)}}),d.end()}}var[Vt,Zt]=[1e3,864e5];function me(i,e){return Math.max(0,Qe(i.trim(),e)||0)}function Qe(i,e){return/^\\d+(\\.\\d+)?$/.test(i)?1e3*Number(i):!/\\d\\d:\\d\\d:\\d\\d/.test(i)||/:\\d\\d:\\d\\d(\\.\\d+)?$/.test(i)?NaN:Date.parse(/ \\d{4}$/.test(i)?`${i} GMT`:i)-e}var ge={keepAlive:!0,maxFreeSockets:16,timeout:3e4,noDelay:!0},tt=250,_="not a Fairlead response",N=class{#t;#n;#r;#s;#e;#a=new WeakMap;constructor(e,t){let n=new URL(e.url),{tls:r,proxy:s}=e,{protocol:o,hostname:c,port:a}=(0,ye.urlToHttpOptions)(n);this.#t=e.url;let d=s&&!r?V(s):void 0,l=d??{protocol:o,hostname:c,port:a},u=l.protocol==="https:";this.#n=u?new be.Agent({...ge,...r}):new j.Agent(ge),this.#n.on("free",h=>this.#a.set(h,z.now())),s&&r&&pe(this.#n,s,n),this.#r={...l,method:"POST",agent:this.#n},this.#s=`${d?e.url:n.pathname.replace(/\\/$/,"")}/fairlead.v1.`,this.#e={...d&&{...d.headers,Host:n.host},Authorization:`Bearer ${e.token}`,"User-Agent":"fairlead-node","Content-Type":"application/json","Connect-Protocol-Version":"1","Accept-Encoding":"identity"},t&&(this.#e["Fairlead-Cell"]=encodeURIComponent(t))}async post(e,t,n){let{tenant:r,cell:s,signal:o,jobs:c,timeout:a=1e4}=n;o?.throwIfAborted();let d=this.#s+e,l=j.request({...this.#r,path:d,headers:this.#e,signal:o});r&&l.setHeader("Fairlead-Tenant",encodeURIComponent(r)),s&&l.setHeader("Fairlead-Cell",encodeURIComponent(s));let h=$(()=>l.destroy(new Error(`timed out after ${Math.round(a)} ms`)),a),p=z.now();if(c?.some(x=>p-x.began>=tt)){let x=c.map(W=>Math.max(0,Math.floor(p-W.began)));l.setHeader("Fairlead-Age-Ms",x.join())}let y;try{y=await nt(l,t)}catch(x){throw this.#o(o?.aborted?p:1/0),o?.throwIfAborted(),this.#i(l,x)}finally{A(h)}return o?.throwIfAborted(),rt(y)}close(){this.#n.maxFreeSockets=0,this.#o(1/0)}#o(e){for(let t of Object.values(this.#n.freeSockets).flat())t&&(this.#a.get(t)??0)<=e&&t.destroy()}#i(e,t){let n=t.message||t.code;if(e.socket?.authorizationError)return new b("unauthenticated",`the certificate of ${this.#t} is not trusted (${n}): check the address, and give the cluster\'s ca.crt as caFile or FAIRLEAD_CA_FILE`,{cause:t});let r=t.code==="ECONNREFUSED"||t.syscall==="getaddrinfo"||t instanceof M,s=`${r?"cannot connect to":"no answer from"} ${this.#t}: ${n}`;return new b("unavailable",s,{outcomeUnknown:!r,cause:t})}};function nt(i,e){return new Promise((t,n)=>{i.on("error",n).on("response",r=>{let s=[];r.on("data",o=>s.push(o)),r.on("error",n).on("end",()=>t({head:r,chunks:s}))}),i.end(e)})}function rt({head:i,chunks:e}){let t=i.statusCode??0,n=Buffer.concat(e).toString(),r;try{let s=JSON.parse(n);if(t===200&&s&&typeof s=="object")return s;r=ae(he(s.details))}catch{let s=me(i.headers["retry-after"]??"",Date.now());r=Z(`HTTP ${t} ${JSON.stringify(n.slice(0,160).trim())}`,{outcomeUnknown:t<300||t>=500,retryAfter:Math.min(s,2e3)})}throw r}function Z(i,e){let t=`${_} (${i}): check the address and any proxy`;return new b("unavailable",t,{outcomeUnknown:!0,...e})}var R=class{constructor(e,t={}){this.session=e;this.assignment=t}#t=new Map;get shared(){return this.assignment.mayShare===!0}route(e=this.assignment.cell){let t=this.#t.get(e);return t||this.#t.set(e,t=new Q(this,e)),t}},Q=class{constructor(e,t){this.visit=e;this.cell=t}ended=[];inFlight=new Set;sequence=0;extending=!1;toStart=[];starting=!1;extendedAt;get answeredSequence(){return Math.min(this.sequence+1,...this.inFlight)-1}};var we=1e4,st=100,ke=1e3,Se=(i="0s")=>1e3*parseFloat(i),F=class{constructor(e,t){this.transport=e;this.host=t}#t=0;#n=we;#r;#s=!1;async lease(e,t){this.#t===0&&await this.#e(t.signal);let{visit:n,accepting:r,draining:s}=this.host.ledger,{cell:o,group:c,unassigned:a}=n.assignment;if(a||e.slots<1)return(0,C.setTimeout)(Se(e.wait),{},{signal:t.signal});let{labels:d}=this.host.request,l=!r&&!s,u=n.shared?{shared:!0,labels:d,leaving:!r,busy:l}:{},h={...e,...u,floating:Boolean(o),group:c};return this.#r=h,this.#l(n,h,t)}async leave(){this.#s=!0;let{cell:e,unassigned:t,mayShare:n}=this.host.ledger.visit.assignment;if(!e&&!t&&!n)return;let r=JSON.stringify({...this.host.request,leaving:!0});await this.transport.post("FleetService/Assign",r,{timeout:ke}).catch(m)}async#e(e){try{await this.#o(e)}catch(t){e?.throwIfAborted();let{code:n,message:r,outcomeUnknown:s}=m(t);if(!(r.includes(_)&&!s)&&n!=="permission_denied"&&n!=="unimplemented")throw t;this.#i({})}}async#a(){for(await(0,C.setTimeout)(this.#n);!this.#s;await(0,C.setTimeout)(this.#n))await this.#o().catch(m)}async#o(e){let{request:t,ledger:n}=this.host,r=Math.min(t.slots,n.occupied),{cell:s,group:o,mayShare:c}=n.visit.assignment,a=JSON.stringify({...t,slotsBusy:r,cell:s,group:o,shared:c}),d=await this.transport.post("FleetService/Assign",a,{signal:e}),l=Se(d.interval)||we,u=d.mayShare||Boolean(d.sharedGroup);this.#n=Math.max(st,u&&!c?0:l),this.#i(u?{mayShare:u,group:d.sharedGroup||void 0}:d)}#i(e){let{ledger:t,request:n}=this.host,[r,s]=[t.visit,this.#t===0],c=["cell","group","unassigned","mayShare"].every(a=>e[a]===r.assignment[a]);if(!(!s&&(c||t.draining))){if(e.unassigned&&this.host.warn(`no cell is assigned to this worker; waiting: ${e.reason}`),this.#t++,t.visit=new R(n.session+(s?"":`-${this.#t}`),e),s)return void this.#a();this.#d(r),this.host.announce()}}async#d(e){let t=this.#r;if(this.#r=void 0,!t)return;let n=this.host.ledger.describe(e),r={...t,...n,sequence:t.sequence+1,wait:"0s",leaving:!0};await this.#l(e,r,{timeout:ke}).catch(m)}#l({session:e,assignment:t},n,r){let s=JSON.stringify({...n,session:e});return this.transport.post("WorkerService/Lease",s,{...r,cell:t.cell})}};var xe=require("node:events"),ve=require("node:http");async function Re(i,e){let t=(0,ve.createServer)(({url:s=""},o)=>{let c=e.get(s.split("?")[0]),a=c?c():`not found: use ${[...e.keys()].join(" or ")}`;o.writeHead(a?c?503:404:200,{"Content-Type":"text/plain"}),o.end(`${a??"ok"}\n`)});try{await(0,xe.once)(t.listen(i),"listening")}catch(s){throw v("healthListen",`cannot be used: ${s.message}`)}let{address:n,port:r}=t.address();return`http://${n.includes(":")?`[${n}]`:n}:${r}`}var ot=2,Te=64,Ee=1e3,at=250,ct=1e3,dt=250,ee=250,te=1e3,lt=10,B=class{constructor(e,t){this.capacity=e;this.visit=t}held=new Map;active=0;draining=!1;blocked=!1;heldUp=!1;slotLost=!1;freed=0;refusedAt;#t=new Set;#n=0;#r=new Map;#s=0;#e=0;#a=!1;grant({jobId:e,token:t},n,r,s){let o={jobId:e,token:t};this.held.set(f(o),{ref:o,route:n,expires:r,lease:s}),this.active++}end(e){let t=this.held.get(f(e));!t||t.ended||(t.ended=!0,this.active--,this.#e>0&&1e3*parseFloat(e.runTime??"")<te&&this.#e--,!e.success&&t.lease&&(e={...e,progress:t.progress,stepped:t.stepped}),t.route.ended.push(t.log?{...e,...t.log.fields}:e),this.#t.add(t.route))}noteRunTime(e,t){this.#s=1e3*parseFloat(t)<dt?e+ee:0}mayPrefetch(e){return!this.degraded&&(!this.visit.shared||e<this.#s)}pausePrefetch(e){this.#e=Math.max(this.#e,lt*e)}isHome(e){return e.visit===this.visit&&!this.visit.shared}markStalled(e){let t=[];for(let[n,r]of this.held)!r.ended||r.stalled||this.isHome(r.route)||e-(r.endedAt??=e)<at||this.#n>=ct||(r.stalled=!0,this.#n++,this.freed++,t.push(n));return t}describe(e){return{held:[...this.held.values()].filter(({route:n})=>n.visit===e).map(({ref:n,route:{cell:r},stalled:s})=>e.shared?{...n,cell:r,stalled:s}:n),reportSequence:e.route().answeredSequence}}get occupied(){return this.held.size-this.#n}get away(){return[...this.held.values()].filter(({route:t,stalled:n})=>t.visit!==this.visit&&!n).length}get degraded(){return this.slotLost||this.#e>0}get accepting(){return!this.draining&&!this.blocked&&!this.heldUp}get announcesDrain(){return this.draining&&this.active>0}get room(){return Math.max(0,this.capacity-this.occupied)}get leaseSize(){return Math.min(Ee,this.degraded?Math.max(1,this.room):this.capacity)}get live(){return[...this.held.values()].filter(e=>!e.cancelled)}get wantsLease(){return this.visit.shared?this.room>0&&this.refusedAt!==this.freed:this.room>0&&(this.#a||this.active===this.occupied)}nextRoute(e){for(let t of this.#t)if((e||t.ended.length>=Te||this.active===0)&&t.inFlight.size<ot)return t}openReport(e){let[t,n]=[0,0];for(let c of e.ended){if(n+=ut(c),t===Te||t>0&&n>1048576)break;t++}let r=e.ended.splice(0,t);e.ended.length===0&&this.#t.delete(e),e.inFlight.add(++e.sequence);let s=this.#o(e,r),o={sequence:e.sequence,outcomes:r,maxJobs:s};return this.#r.set(o,Math.max(0,r.length-s)),o}#o(e,t){if(!this.accepting||e.visit!==this.visit)return 0;let n=t.filter(s=>!this.#i(s)).length,r=this.capacity-this.occupied+n;if(this.visit.shared&&this.#n===0)for(let s of this.#r.values())r+=s;return Math.max(0,Math.min(r,this.visit.shared?n:Ee))}#i(e){return this.#n>0&&this.held.get(f(e))?.stalled===!0}closeReport(e,t,n){e.inFlight.delete(t.sequence),this.#r.delete(t),this.#a=n===0,this.freed+=t.outcomes.length;for(let r of t.outcomes)this.#i(r)&&this.#n--,this.held.delete(f(r))}};function ut({success:i,failure:e,checkpoint:t,log:n=""}){let r=i?.result??t;return 2*(n.length+(e?.error.length??0))+(r?.json??r?.data??"").length}var ht=10;var D=class{constructor(e){this.bytesMax=e}#t="";#n=!1;#r=0;add(e){this.#t+=e,this.#r=0,this.#t.length>2*this.bytesMax&&this.#s()}get fields(){return this.#s(),{log:this.#t,logTruncated:this.#n}}get bytesDue(){return this.#r>0?0:Math.min(3*this.#t.length,this.bytesMax)}forExtension(){if(!(--this.#r>=0))return this.#r=ht-1,this.fields}resend(){this.#r=0}#s(){let e=Buffer.from(this.#t),t=Math.max(0,e.length-this.bytesMax);for(;(e[t]&192)===128;)t++;this.#n||=t>0,this.#t=e.toString("utf8",t)}};var ne=require("node:os"),ft=1e3;function Ae(i){let e=-1/0,t=()=>{performance.now()-e<ft||(e=performance.now(),i())};try{let n=process;n.noDeprecation||(n.noDeprecation=!0);let{Signal:r}=n.binding("signal_wrap");for(let s of[ne.constants.signals.SIGINT,ne.constants.signals.SIGTERM]){let o=new r;o.onsignal=t,o.start(s)}}catch{}}var J=class{constructor(e=new SharedArrayBuffer(4*16384)){this.buffer=e;this.#t=new Int32Array(e)}#t;#n=[];#r=0;#s=0;beat(){Atomics.add(this.#t,0,1)}start([e,t]){return Atomics.compareExchange(this.#t,e,t,-t)===t}waits([e,t]){return Atomics.load(this.#t,e)===t}get beats(){return Atomics.load(this.#t,0)}issue(){let e=this.#n.pop()??++this.#r;return this.#s=this.#s%2147483647+1,Atomics.store(this.#t,e,this.#s),[e,this.#s]}hasStarted([e,t]){return Atomics.load(this.#t,e)===-t}takeBack([e,t]){return Atomics.compareExchange(this.#t,e,t,0)===t}discard([e]){Atomics.store(this.#t,e,0),this.#n.push(e)}};var _e=require("node:fs"),Oe=require("node:timers/promises");var Me=50,pt=2,mt=1e3,gt=1e3,H=class{constructor(e,t,n,r){this.settings=e;this.ledger=t;this.tickets=n;this.send=r;this.#t=e.offer.slots}failure;problem;#t;#n=new Map;#r=new Set;#s=new Set;#e=0;#a=0;#o=0;#i=Promise.resolve();get stuck(){return this.#n.size}get defiant(){for(let e of this.#s)e.ended&&this.#s.delete(e);return this.#s.size}get stillRunning(){return[...this.#n].filter(([t])=>!this.ledger.held.has(t)).map(([,t])=>t)}returned(e){let t=this.#n.size>0&&this.#n.get(f(e));t&&(this.#n.delete(f(e)),this.#r.add(t))}check(e){let{ledger:t,tickets:n}=this,{beats:r}=n;[this.#o,this.#a]=[r===this.#a?this.#o+1:0,r],t.blocked=this.#o>=Me,this.#o===Me&&re("the event loop is blocked; leasing no jobs until it runs again");for(let s of t.held.values()){let{lease:o}=s;!o||s.ended||(n.hasStarted(o.ticket)?this.#y(s,o,e):this.#f()&&this.takeBack(s))}this.#b(e),this.#l(),this.#g(e),this.#d()}#d(){let{stuck:e}=this;e>0&&(this.ledger.blocked||2*e>=this.#t)&&(this.failure??=`${e} of ${this.#t} slots are stuck: restart the worker`)}takeBack({ref:e,lease:t,ended:n}){return!t||n||!this.tickets.takeBack(t.ticket)?!1:(this.ledger.end({...e,release:{}}),!0)}async finish(){await this.#i,this.failure&&this.ledger.blocked&&this.kill(this.failure)}kill(e){re(`${e}; killing the process, because its event loop is blocked`),process.kill(process.pid,"SIGKILL")}#l(){for(let e of this.#r){let{ref:t,route:n}=e;this.ledger.held.has(f(t))||(this.#r.delete(e),this.ledger.grant(t,n,1/0),this.ledger.end({...t,release:{}}))}}#g(e){let{ledger:t}=this,n=[...t.held.values()].filter(o=>o.started&&!o.ended),r=({cancelled:o=1/0})=>e-o>=gt;t.slotLost=this.stuck>0||n.some(r),this.#x(n,e);let s=t.blocked&&n.length<this.#t;this.stuck+this.defiant>=this.#t?this.problem="all slots are stuck":this.problem=s?"the event loop is blocked":void 0}#x(e,t){let{blocked:n}=this.ledger;if(!(this.#c&&!n)){n&&e.some(r=>!r.cancelled)&&(this.#e=t);for(let r of e){let{lease:s,cancelled:o=1/0}=r,c=t-Math.max(o,this.#e);!s||this.#s.has(r)||c<=this.settings.timeoutGrace||(this.#s.add(r),this.#S(s,"is stuck after its cancellation"))}}}#f(){let{active:e,blocked:t,degraded:n}=this.ledger;return t||n&&e+this.stuck>this.#t}#b(e){let{ledger:t}=this,n=[...t.held.values()].filter(s=>!s.started&&!s.ended&&s.startTries===void 0);for(let s of n)s.queuedAt??=e;let r=n.some(({queuedAt:s=e})=>e-s>te);t.heldUp=this.#c&&(r||t.heldUp),!(!r&&!t.heldUp)&&t.pausePrefetch(n.filter(s=>this.takeBack(s)).length)}get#c(){return this.#o>pt}#y(e,t,n){let r=parseFloat(t.executionTimeout??"Infinity");if(n-(e.started??=n)<1e3*r+this.settings.timeoutGrace||this.#c&&!this.ledger.blocked)return;let s=`execution time-out of ${r}s: the handler did not stop`,o={error:s,timedOut:!0};this.ledger.end({...e.ref,failure:o,checkpoint:e.checkpoint?.state}),this.#n.set(f(t),{ref:e.ref,route:e.route,expires:1/0}),this.send({type:"stuck",key:f(t),error:s}),this.#S(t,"is stuck")}#S(e,t){let r=`the handler of ${`${e.jobId} (${e.operation}, tenant ${e.tenant})`} ${t}; its slot is out of service`;if(!this.ledger.blocked){let o="It awaits a promise, for which Node keeps no stack";return this.send({type:"log",level:"warn",message:`${r}. ${o}`})}let s=o=>re(`${r}:\n${o}`);this.#i=this.#i.then(bt).then(s)}};function re(i){try{(0,_e.writeSync)(2,`fairlead: ${i}\n`)}catch{}}async function bt(){let i="    its stack is not available, as when it waits in native code";try{let e=new(await import("node:inspector")).Session;e.connectToMainThread();let t=new Map;e.on("Debugger.scriptParsed",({params:r})=>t.set(r.scriptId,r.url));let n=new Promise(r=>e.once("Debugger.paused",({params:s})=>{let o=s.callFrames.slice(0,30).map(({functionName:c,location:a})=>{let d=`${t.get(a.scriptId)}:${a.lineNumber+1}`;return`    at ${c||"<anonymous>"} (${d})`});r(o.join(`\n`))}));return e.post("Debugger.enable"),e.post("Debugger.pause"),await Promise.race([n,(0,Oe.setTimeout)(mt,i)]).finally(()=>{e.disconnect()})}catch{return i}}var U=class{constructor(e,t,n){this.slots=e;this.minimum=t;this.horizon=n;this.size=t}size;#t={since:0,ended:0,busy:0,heldMax:0};#n=0;#r=0;#s=0;#e=!1;observe(e,t,n){if(this.horizon===0||this.minimum===0||this.minimum>=256)return!1;let r=this.#t;return this.#n>0&&(r.busy+=e-this.#r),r.ended+=Math.max(0,this.#n-n),r.heldMax=Math.max(r.heldMax,t),this.#n=n,this.#r=e,e-r.since>=5*this.horizon&&this.#a(e)}#a(e){let{ended:t,busy:n,heldMax:r}=this.#t;this.#t={since:e,ended:0,busy:0,heldMax:0};let s=this.#n-this.slots>Math.max(this.minimum,t),o=s&&this.#e;this.#e=s,o&&(this.#s=e+100*5*this.horizon);let c=t*this.horizon/Math.max(n,1e-6),a=Math.min(c,2*(r-this.slots),256),d=a>=1&&e>=this.#s?2**Math.floor(Math.log2(a)):0;return this.size=Math.max(this.minimum,d),o}};var{hasOwnProperty:Tn}=Object.prototype;var Ie=require("node:crypto"),q=(0,Ie.randomUUID)(),An=new RegExp(`"${q}(-?\\\\d+)"`,"g"),yt=/"[^"\\\\]*(?:\\\\.[^"\\\\]*)*"|-?\\d[\\d.eE+-]*/g;function Le(i){if(!/\\d{16}/.test(i))return JSON.parse(i);let e=i.replace(yt,t=>/^-?\\d+$/.test(t)&&!Number.isSafeInteger(Number(t))?`"${q}${t}"`:t);return JSON.parse(e,(t,n)=>typeof n=="string"&&n.startsWith(q)?BigInt(n.slice(q.length)):n)}var wt=1e12,Pe="application/vnd.fairlead.result-error",kt=512;function St(i){return i?.json!==void 0?Le(i.json):i?.data===void 0?void 0:Buffer.from(i.data,"base64")}function $e(i){let e=Buffer.alloc(kt),t=e.write(i);return{data:e.toString("base64",0,t),contentType:Pe}}function Ne(i){let e=St(i?.result);return i?.result?.contentType===Pe?{result:void 0,resultError:String(e)}:{result:e,resultError:i?.resultError??""}}function xt(i,e){if(!Number.isFinite(e))throw v(i,`is ${e}: give milliseconds`);return e}function je(i,e){if(e!==void 0){if(xt(i,e)<=wt)return`${(e/1e3).toFixed(9)}s`;throw v(i,`is ${e}, which looks like a timestamp: give milliseconds from now`)}}var vt=1,Ce=3e3,Rt=1e3,Tt=1e4,Et=500,At=1e3,se=1e3,g=i=>O.parentPort?.postMessage(JSON.stringify(i)),S=i=>g({type:"log",level:"warn",message:i}),ie=class{constructor(e){this.settings=e;if(this.#s=new N(e.endpoint,e.cell),this.#e=new B(e.offer.slots+e.offer.prefetch,new R(this.#t)),this.#a=new U(e.offer.slots,e.offer.prefetch,e.prefetchTime),this.#o=new J(e.tickets),this.#i=new H(e,this.#e,this.#o,g),e.cell||e.offer.group)return;let{worker:t,operations:n,classes:r,slots:s}=e.offer;this.#d=new F(this.#s,{request:{session:this.#t,worker:t,operations:n,classes:r,slots:s,labels:e.labels},ledger:this.#e,announce:()=>void(this.#e.draining||this.#h()),warn:S})}#t=(0,Fe.randomUUID)();#n=new I(S);#r=new L;#s;#e;#a;#o;#i;#d;#l=0;#g=0;#x=0;#f=0;#b=0;#c;#y;async start(){let{health:e,handlesSignals:t}=this.settings;t&&Ae(()=>{this.#g++,this.#m()});try{let n=e&&await Re(e,this.#S());n&&g({type:"log",level:"info",message:`health endpoint: ${n}/-/health`})}catch(n){return this.#m(m(n))}setInterval(()=>this.#J(),100),this.#u()}#S(){let e=()=>this.#i.failure??this.#i.problem,t=()=>e()??(this.#e.draining?"stopping":this.#n.problem);return new Map(Object.entries({"/-/health":e,"/-/ready":t}))}handle(e){switch(e.type){case"ended":{let{runTime:t}=e.outcomes[e.outcomes.length-1];t&&this.#e.noteRunTime(performance.now(),t);for(let n of e.outcomes)this.#i.returned(n),this.#e.end(n);return this.#u()}case"start":return this.#E(e.keys);case"progress":{let t=this.#e.held.get(e.key);t&&(t.progress=e.progress);return}case"used":{let t=this.#e.held.get(e.key);t&&(t.used=e.resources);return}case"stepped":{let t=this.#e.held.get(e.key);t&&(t.stepped=!0);return}case"logged":{let t=this.#e.held.get(e.key);if(!t?.lease?.logBytesMax)return;e.line===void 0?t.log=void 0:(t.log??=new D(t.lease.logBytesMax)).add(e.line);return}case"checkpoint":case"canYield":{let t=this.#e.held.get(e.key);return t?(e.type==="canYield"?t.canYield=!0:t.checkpoint=e,void this.#A(t.route)):void 0}case"stop":this.#l++,this.#m()}}#p(e,t){for(let n of e){let r=this.#e.held.get(n);r&&this.#i.takeBack(r)}e.length>0&&g({type:"recall",keys:e,reason:t})}#u(e=!1){let t=this.#e;this.#i.failure&&this.#m(),t.accepting&&this.#I();for(let r;r=t.nextRoute(e);)this.#N(r,t.openReport(r));if(t.nextRoute(!0)?this.#y??=setTimeout(()=>this.#u(!0),vt):(clearTimeout(this.#y),this.#y=void 0),this.#c)return;let n=performance.now()-this.#f;t.accepting&&(t.wantsLease||n>Tt)&&this.#h(),t.announcesDrain&&n>Ce&&this.#h()}#I(){let[e,t,n]=[this.#e,this.#a,performance.now()],{offer:r}=this.settings;if(t.observe(n,e.held.size,e.active)){let a=[...e.held].filter(([,d])=>!d.ended);this.#p(a.slice(t.slots+t.minimum).map(([d])=>d))}let s=t.slots-this.#i.stuck,o=e.mayPrefetch(n)?t.size:0;e.capacity=s+o,e.visit.shared&&(r.prefetch=o),!(!(s!==r.slots||o!==r.prefetch)||e.occupied>e.capacity)&&(this.#c&&n-this.#f<Et||(Object.assign(r,{slots:s,prefetch:o}),this.#h()))}#T(){let e=this.#e;(this.#c||e.visit.shared||e.announcesDrain)&&this.#h()}async#h(){this.#c?.abort();let{signal:e}=this.#c=new AbortController,[{offer:t},n]=[this.settings,this.#b=this.#e.away],r={...t,...this.#e.describe(this.#e.visit),slots:t.slots-n,prefetch:n>0?0:t.prefetch,maxJobs:this.#e.leaseSize,sequence:++this.#x,confirmsStarts:!0};try{if(this.#e.accepting)await this.#P(r,e);else{let s=this.#e.announcesDrain||void 0;s&&(this.#f=performance.now());let o={...r,maxJobs:1,wait:"0.001s",leaving:s};this.#w(await this.#_(o,{signal:e,timeout:se}))}}catch(s){e.aborted||m(s)}e.aborted||(this.#c=void 0,this.#u())}#L(){let[e,{offer:t}]=[this.#e,this.settings];return e.visit.shared?e.occupied>=t.slots?0:t.prefetch>0?ee:1/0:e.room>0?1/0:0}async#P(e,t){let[n,{freed:r}]=[this.#L(),this.#e];for(let s=0;;){let o=this.#f=performance.now(),a=this.settings.health&&this.#n.problem?0:Math.min(n,this.#r.ms),d={...e,wait:je("wait",a)};try{let l=await this.#_(d,{signal:t,timeout:a+1e4}),u=performance.now()-o;this.#r.answered(u),this.#w(l),this.#e.refusedAt=!l.leases&&n===0?r:void 0,!l.leases&&u<Math.min(1e3,a)/2&&await(0,E.setTimeout)(100);return}catch(l){let u=m(l);if(this.#r.wasCut(performance.now()-o,u))continue;await this.#O(++s,u)}}}async#$(e,t){for(let n=0;;)try{let r=await this.#R(e,{...t,honorsTenantSlotsMax:!0},{});if(r.results?.length===t.outcomes.length)return[r,n];throw Z("results are missing")}catch(r){let s=m(r);if(this.#e.isHome(e)){await this.#O(++n,s);continue}let{code:o,message:c}=s;if(o==="not_found"&&!c.includes(_)){let a={rejection:{code:o,message:c}};return[{results:t.outcomes.map(()=>a)},n]}++n===1&&S(`cannot report to cell ${e.cell}; trying again: ${c}`),t.maxJobs=0,await(0,E.setTimeout)(P(n,s.retryAfter))}}async#N(e,t){let[n,r]=await this.#$(e,t);for(let o of t.outcomes){let c=this.#e.held.get(f(o))?.lease?.ticket;c&&this.#o.discard(c)}this.#e.closeReport(e,t,n.leases?.length??0),n.results?.forEach(({rejection:o,state:c},a)=>{let d=t.outcomes[a];if(o&&this.#j(e,d,o),!d.failure)return;let l=f(d);if(this.#e.held.has(l))return;g({type:"answered",key:l,jobFailed:c==="JOB_STATE_FAILED",rejected:!!o})}),this.#w(n,e);let s=t.sequence<e.sequence;r>0&&s&&this.#e.isHome(e)&&this.#h(),this.#u()}#j(e,t,{reason:n,message:r,field:s}){let{jobId:o,token:c,release:a,wait:d,runTime:l}=t,u=t.success?.result&&!Ne(t.success).resultError;if(n==="BAD_FIELD"&&u&&!s?.includes("resources")){let y=`the server rejected the result: ${r}`;return S(`${o} succeeds without a result: ${y}`),this.#e.grant({jobId:o,token:c},e,1/0),this.#e.end({...t,success:{result:$e(y)}})}if(!a&&!d&&S(`the outcome of ${o} does not count: ${r}`),n!=="BAD_FIELD"||!l)return;let h={error:`the server rejected the result: ${r}`,fatal:!0};g({type:"log",level:"error",message:`${o} failed permanently: ${h.error}`}),this.#e.grant({jobId:o,token:c},e,1/0);let p=s?.includes("resources")?void 0:t.resources;this.#e.end({jobId:o,token:c,failure:h,resources:p})}#w({cancels:e=[],recalls:t=[],leases:n=[]},r){let s=this.#e;for(let a of e.map(f)){let d=s.held.get(a);!d||d.cancelled||(d.cancelled=performance.now(),this.#p([a],"cancelled"))}this.#p(t.map(f));let o=performance.now()+this.settings.leaseDuration,c=n.map(a=>Object.assign(a,{ticket:this.#o.issue()}));for(let a of c)s.grant(a,r??s.visit.route(a.cell),o,a),s.accepting||s.end({jobId:a.jobId,token:a.token,release:{}});n.length>0&&s.accepting&&g({type:"add",leases:c})}#v(e){let t=this.#e.held.get(e);if(t&&!t.ended)return t;g({type:"recall",keys:[e]})}#E(e){let t=new Set;for(let n of e){let r=this.#v(n);r&&(r.startTries??=0,r.route.toStart.push(n),t.add(r.route))}for(let n of t)this.#C(n)}async#C(e){if(!e.starting){for(e.starting=!0;e.toStart.length>0;){let n=e.toStart.splice(0,500).flatMap(r=>this.#v(r)??[]);n.length>0&&await this.#F(e,n).catch(m);for(let r of n){if(r.startTries===void 0)continue;let s=Math.min(P(++r.startTries),At);setTimeout(()=>this.#E([f(r.ref)]),s)}}e.starting=!1}}async#F(e,t){let[{leaseDuration:n},r]=[this.settings,performance.now()],s=t.map(({ref:d})=>({...d,unstarted:!0,start:!0})),o=Math.min(1e4,n/2),c=await this.#R(e,{extensions:s},{timeout:o});this.#w(c,e);let a=(c.starts??[]).map(f).filter(d=>{let l=this.#v(d),u=r+n;return l&&Object.assign(l,{startTries:void 0,queuedAt:void 0,expires:u})});a.length>0&&g({type:"confirmed",keys:a}),this.#u()}async#A(e){if(!e.extending){e.extending=!0;for(let t;(t=this.#B(e)).length>0;)await this.#D(e,t);e.extending=!1}}#M(){return[...this.#e.held.values(),...this.#i.stillRunning]}#B(e){let t=performance.now(),n=this.#M().filter(o=>o.route===e),r=Math.min(Ce,this.settings.leaseDuration/3),s=n.some(o=>o.checkpoint??o.canYield)?Rt:r;return t-(e.extendedAt??=t)<s?n.filter(o=>o.checkpoint?.awaited):(e.extendedAt=t,n)}async#D(e,t){let{leaseDuration:n}=this.settings,r=Math.min(1e4,n/3);for(;t.length>0;){let s=ce(t),[o,c]=[performance.now(),s.map(a=>a.checkpoint)];for(let a of c)a&&(a.awaited=!1);try{let a=s.map(de),d=await this.#R(e,{extensions:a},{timeout:r});this.#w(d,e);for(let l of s)l.expires=o+n;le(s,c,d,g)}catch(a){m(a);for(let d of s)d.log?.resend()}}}#J(){let e=performance.now()+100,n=this.#e.live.filter(s=>!s.ended&&s.expires<e).map(s=>f(s.ref));this.#p(n,this.settings.stopAtLeaseEnd?"lease_lost":void 0);let r=this.#e.accepting;this.#i.check(performance.now()),r&&!this.#e.accepting&&this.#T(),this.#i.failure&&this.#m();for(let s of new Set(this.#M().map(o=>o.route)))this.#A(s);this.#H(),this.#u()}#H(){let e=this.#e,t=e.markStalled(performance.now());t.length>0&&g({type:"stalled",keys:t}),this.#b>0&&this.#b!==e.away&&!e.draining&&this.#h()}async#m(e){let t=this.#e,{held:n}=t,{drainTimeout:r,stopGrace:s}=this.settings;if(t.draining)return;t.draining=!0;let o=performance.now()+r+s;this.#p([...n.keys()]),this.#T();let c=this.#d?.leave(),a=this.#i.failure!==void 0,d=()=>t.active===(a?this.#i.defiant:0);await this.#k(d,100,0),d()||S(`stopping: ${t.active} running jobs have ${r/1e3} s`),await this.#k(d,r,0),this.#p([...n.keys()],"shutdown"),await this.#k(d,s,se),t.active>0&&S(`${t.active} handlers did not stop; releasing their jobs`);for(let{ref:u,checkpoint:h,lease:p,started:y=performance.now()}of n.values()){let x=Math.max(1,performance.now()-y),W=p?.atMostOnce?`${(x/1e3).toFixed(3)}s`:void 0;t.end({...u,release:{},runTime:W,checkpoint:h?.state})}await this.#k(()=>n.size===0&&!this.#c,1e4,se),await c,n.size>0&&S(`${n.size} outcomes were not reported; those jobs run again`);let l=this.#i.failure;await this.#i.finish(),g({type:"end",refusal:e&&{...e,message:e.message},stuck:l}),await this.#U(o)}async#U(e){for(await this.#k(()=>!1,e-performance.now(),0);this.#g===0||!this.#e.blocked;)await(0,E.setTimeout)(100);this.#i.kill("the worker was told to stop")}async#k(e,t,n){let r=performance.now()+t;for(;!e()&&performance.now()<r;)(this.#l>1||this.#g>1)&&(r=Math.min(r,performance.now()+n)),await(0,E.setTimeout)(100/10)}async#_(e,t){let n=()=>JSON.stringify({session:this.#t,...e}),r=await(this.#d?.lease(e,t)??this.#s.post("WorkerService/Lease",n(),t));return this.#n.answered(),r}async#R(e,t,n){let[r,{cell:s}]=[JSON.stringify({session:e.visit.session,...t}),e],o=await this.#s.post("WorkerService/Report",r,{...n,cell:s});return this.#n.answered(),o}async#O(e,t){this.#n.isFinal(performance.now(),t)&&this.#m(t),await(0,E.setTimeout)(P(e,t.retryAfter))}},Be=new ie(O.workerData);O.parentPort?.on("message",i=>Be.handle(JSON.parse(i)));Be.start();', { ...options, eval: true }) : new Thread(join(__dirname, "session.js"), options);
}
function onStopSignal(stop) {
  let [last, listening] = [-Infinity, true];
  const echoLeft = () => last + SIGNAL_ECHO - performance2.now();
  const receive = () => {
    if (!listening || echoLeft() > 0)
      return;
    last = performance2.now();
    stop();
  };
  const remove = () => process.off("SIGINT", receive).off("SIGTERM", receive);
  process.on("SIGINT", receive).on("SIGTERM", receive);
  return () => {
    listening = false;
    if (echoLeft() > 0)
      setTimeout(remove, echoLeft()).unref();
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
    } catch {
      console.error(line);
    }
  };
  return { info: at("info"), warn: at("warn"), error: at("error") };
}
function relay(thread, slots, log) {
  return new Promise((resolve3, reject) => {
    thread.on("error", reject).on("message", (text2) => {
      const message = JSON.parse(text2);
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
            reject(new FairleadError(refusal.code, refusal.message, refusal));
          else if (stuck)
            reject(new WorkerStuck(stuck));
          else
            resolve3();
        }
      }
    });
  });
}

// src/rehearse.ts
var OPTIONS6 = {
  tenant: true,
  attempt: true,
  lastCheckpoint: true,
  shouldYield: true,
  signal: true,
  waits: true
};
var ATTEMPTS_DEFAULT = 25;
var TIMEOUT_DEFAULT = "3600s";
var LOG_BYTES_DEFAULT = 8 << 10;
var ignore = () => {
};
async function run(target, job, options = {}) {
  checkOptions("a test run", options, OPTIONS6);
  const { records, supplied } = await supply(options.waits);
  const family = { supplied, collected: [] };
  const lease = { ...await leaseOf(job, options), waits: records };
  const { registry } = typeof target === "function" ? new Worker().on(job.operation, target) : target;
  if (!findHandler(registry.handlers, lease.operation)) {
    throw badField("operation", `${lease.operation} has no handler: add one with on()`);
  }
  const [key, progress] = [leaseKey(lease), []];
  let checkpoint = lease.checkpoint;
  const log = new Tail(LOG_BYTES_DEFAULT);
  const receive = (message) => {
    if (message.type === "logged")
      log.add(message.line ?? "");
    if (message.type === "progress")
      progress.push(message.progress);
    if (message.type === "canYield") {
      task.checkpoints?.handle({ type: "yield", key, asked: options.shouldYield ?? false });
    }
    if (message.type !== "checkpoint")
      return;
    checkpoint = message.state;
    task.checkpoints?.handle({ type: "stored", key, version: message.version });
  };
  const task = new Attempt(lease, receive, ignore);
  const cancel = () => task.stop("cancelled");
  const cancelTimeout = startTimeout(() => task.stop("timed_out"), task.timeout);
  if (options.signal?.aborted)
    cancel();
  options.signal?.addEventListener("abort", cancel);
  const runner = new Runner(registry, { info: ignore, warn: ignore, error: ignore }, family);
  const { success, failure: failure2, release, wait, ...rest2 } = await runner.run(task);
  cancelTimeout();
  options.signal?.removeEventListener("abort", cancel);
  const failed2 = failure2 && isLikelyFinal(task, failure2) ? "failed" : "retry";
  await runner.conclude(key, failed2 === "failed");
  const delay = failure2?.retryAfter ?? release?.delay;
  return {
    outcome: success ? "succeeded" : release ? "released" : wait ? "waiting" : failed2,
    ...decodeResult(success),
    error: task.error,
    delay: delay ? Math.round(1e3 * parseFloat(delay)) : void 0,
    progress,
    checkpoint: decodePayload(rest2.checkpoint ?? checkpoint),
    resources: { ...rest2.resources },
    log: log.fields.log,
    wait: wait && decodeWait2(wait),
    children: await Promise.all(family.collected.map(decodeChild))
  };
}
async function leaseOf(job, options) {
  const message = await toMessage(job);
  const attempt = inRange("attempt", options.attempt ?? 1, 1, Infinity);
  return {
    ...message,
    jobId: "job_test",
    token: "",
    tenant: options.tenant ?? "acme",
    class: message.class ?? "CLASS_INTERACTIVE",
    attempt,
    attemptsMax: message.retry?.atMostOnce ? 1 : message.retry?.attemptsMax ?? ATTEMPTS_DEFAULT,
    atMostOnce: message.retry?.atMostOnce,
    attemptsFailed: attempt - 1,
    executionTimeout: message.executionTimeout ?? TIMEOUT_DEFAULT,
    checkpoint: encodePayload("lastCheckpoint", options.lastCheckpoint),
    logBytesMax: LOG_BYTES_DEFAULT,
    labels: { ...message.labels, ...message.batchId && { "fairlead.batch": message.batchId } }
  };
}

// src/testing.ts
var START_TIMEOUT = 6e4;
var LOG_LENGTH_MAX = 8 << 10;
async function server({ args = [], binary } = {}) {
  const env = Object.entries(process.env).filter(([name]) => !/^FAIRLEAD_(?!DEV_LIM)/.test(name));
  const program = binary || process.env.FAIRLEAD_BINARY || "fairlead";
  const child = spawn(program, ["dev", "--ephemeral", "-o", "json", ...args], {
    env: Object.fromEntries(env)
  });
  let log = "";
  child.stderr.on("data", (text2) => log = (log + text2).slice(-LOG_LENGTH_MAX));
  child.on("error", ({ message }) => log = `${message}: check the PATH, or set FAIRLEAD_BINARY`);
  const closed = new Promise((resolve3) => child.on("close", resolve3));
  const watchdog = setTimeout(() => child.kill("SIGKILL"), START_TIMEOUT);
  const line = await new Promise((resolve3, reject) => {
    createInterface(child.stdout).once("line", resolve3);
    void closed.then(() => reject(new Error(`fairlead dev did not start:
${log}`)));
  }).finally(() => clearTimeout(watchdog));
  const { addr, keys: list2 } = JSON.parse(line);
  const keys = Object.fromEntries(list2.map((key) => [key.name, key.secret]));
  return {
    addr,
    keys,
    env: { FAIRLEAD_ADDR: addr, FAIRLEAD_TOKEN: keys.application },
    client: (tenant = "acme") => new Client({ addr, token: keys.application, tenant }),
    working: (worker, body) => working(worker.redirected(addr, keys.worker, keys.application), body),
    async close() {
      child.kill();
      await closed;
    }
  };
}
async function working(worker, body) {
  const stop = new AbortController();
  const running = worker.run({ signal: stop.signal });
  try {
    const result = body();
    await Promise.race([running, result]);
    return await result;
  } finally {
    stop.abort();
    worker.stop();
    await running;
  }
}

// src/index.mts
var src_default = src_exports;
export {
  Batch,
  BatchError,
  Client,
  FairleadError,
  Fatal,
  InvalidWebhook,
  Job,
  JobFailed,
  RetryAfter,
  Schedule,
  Snooze,
  Stopped,
  Waiting,
  Worker,
  WorkerStuck,
  Yield,
  src_default as default,
  insertOutbox,
  operation,
  outboxStatement,
  testing_exports as testing,
  verifyWebhook
};
