"use strict";
// Reads what a handler threw, including the errors inside it.
Object.defineProperty(exports, "__esModule", { value: true });
exports.describe = exports.findControl = exports.ERROR_LENGTH_MAX = void 0;
const node_util_1 = require("node:util");
const task_1 = require("./task");
exports.ERROR_LENGTH_MAX = 8 << 10;
/** How many errors of one chain or group a failure shows. */
const SHOWN_MAX = 8;
/** Returns an error and, depth first, those that it wraps: causes, groups and suppressed errors. */
function flatten(error, found = new Set()) {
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
/**
 * Returns the error that decides the attempt's outcome, if any. The outermost one counts. Within a
 * group the most severe one counts, and a real failure outweighs a Snooze, a Yield or a wait.
 */
function findControl(error, seen = new Map()) {
    if ([task_1.Fatal, task_1.RetryAfter, task_1.Snooze, task_1.Waiting, task_1.Yield].some((kind) => error instanceof kind)) {
        return error;
    }
    if (seen.has(error))
        return seen.get(error);
    seen.set(error, undefined);
    const inner = wrapped(error).map((each) => findControl(each, seen));
    const found = inner.find((each) => each instanceof task_1.Fatal) ??
        inner.find((each) => each instanceof task_1.RetryAfter) ??
        (inner.includes(undefined) ? undefined : inner[0]);
    seen.set(error, found);
    return found;
}
exports.findControl = findControl;
/**
 * Returns the text of a failure. It leaves out the errors' other properties, which often hold a
 * request with its credentials, because tenants can read the text.
 */
function describe(error) {
    const [first, ...causes] = [...flatten(error)].slice(0, SHOWN_MAX);
    const deliberate = first instanceof task_1.Fatal || first instanceof task_1.RetryAfter;
    const head = deliberate ? first.message : textOf(first) ?? (0, node_util_1.inspect)(first, { depth: 0 });
    const tail = causes.map((cause) => `Caused by: ${textOf(cause) ?? summary(cause)}`);
    const share = Math.floor(exports.ERROR_LENGTH_MAX / (1 + tail.length)) - 1;
    return [head, ...tail].map((text) => String(text).slice(0, share)).join("\n");
}
exports.describe = describe;
function textOf(error) {
    const { stack, message, code } = error ?? {};
    if (typeof stack !== "string")
        return undefined;
    // Some libraries set the message after the stack was captured.
    const text = typeof message !== "string" || stack.includes(message) ? "" : `${message}\n`;
    const hasNewCode = typeof code === "string" && !stack.includes(code);
    return text + stack + (hasNewCode ? `\n    code: ${code}` : "");
}
function summary(cause) {
    if (typeof cause !== "object")
        return String(cause);
    return typeof cause.message === "string" ? cause.message : (0, node_util_1.inspect)(cause, { depth: -1 });
}
