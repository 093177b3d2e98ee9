"use strict";
// Searches a result for a sign that its job's work is not done: an error, or work that has not run.
Object.defineProperty(exports, "__esModule", { value: true });
exports.requireFinished = void 0;
const node_util_1 = require("node:util");
const errors_1 = require("./errors");
const intact_1 = require("./intact");
const wire_1 = require("./wire");
const LAZY_KINDS = /^(Generator|AsyncGenerator|Iterator Helper)$/;
const SUMMARY_LENGTH_MAX = 512;
/**
 * Throws if the result holds such a sign. The result may have cycles.
 *
 * A stored result may be a report, such as a mailer's list of rejected recipients. An error counts
 * there only as the whole result, and work only outside of instances. A result without a JSON form
 * is probably a library's object, in whose depths errors and promises are normal. Of its instances,
 * only the outermost are searched, and only for errors.
 *
 * The value of Promise.allSettled is a report in any form, because its handler chose to tolerate
 * rejections. If the result is not stored, a summary of the first rejection is returned.
 */
function requireFinished(result, form) {
    // Methods and callbacks are common in objects, so a function counts only in these places.
    if ([result].flat().some((item) => typeof item === "function")) {
        throw unfinished("function", "call it");
    }
    if (!isObject(result))
        return undefined;
    let tolerated;
    const inInstance = new Map([[result, false]]);
    for (const [value, hidden] of inInstance) {
        let members = [];
        let problem;
        try {
            const isData = form === "stored" && value !== result;
            const rejection = isData ? undefined : rejectionIn(value);
            if (rejection && value !== result) {
                tolerated ??= summaryOf(rejection);
                continue;
            }
            if (!isData)
                problem = errorIn(rejection ?? value, value === result);
            problem ??= hidden ? undefined : workIn(value);
            if (!hidden || isContainer(value))
                members = membersOf(value);
        }
        catch {
            continue; // a proxy or a getter threw
        }
        if (problem)
            throw problem;
        for (const member of members) {
            if (!isObject(member) || inInstance.has(member))
                continue;
            inInstance.set(member, hidden || (form !== "lossy" && !isContainer(value)));
        }
    }
    return tolerated;
}
exports.requireFinished = requireFinished;
function errorIn(value, outermost) {
    // An error with toJSON may be meant as data, unless it is all there is.
    const counts = isError(value) && (outermost || typeof value.toJSON !== "function");
    return counts ? failed(value) : undefined;
}
function rejectionIn(value) {
    return value.status === "rejected" && isError(value.reason) ? value.reason : undefined;
}
function workIn(value) {
    // Query builders run their query when they are awaited.
    if (typeof value.then === "function")
        return unfinished("Promise", "await it");
    if (isContainer(value) || !LAZY_KINDS.test((0, intact_1.tagOf)(value)))
        return undefined;
    return unfinished((0, intact_1.tagOf)(value), "iterate over it");
}
/** Calls no getter. */
function membersOf(value) {
    if (Array.isArray(value))
        return value;
    if (node_util_1.types.isSet(value) || node_util_1.types.isMap(value))
        return [...value];
    if (ArrayBuffer.isView(value) || typeof value.toJSON === "function")
        return [];
    const keys = Object.keys(value);
    const visible = isContainer(value) ? keys : keys.filter((key) => !key.startsWith("_"));
    return visible.map((key) => Object.getOwnPropertyDescriptor(value, key)?.value);
}
/** It does not compare prototypes, which differ between the contexts of a test runner. */
function isContainer(value) {
    if (Array.isArray(value))
        return true;
    const prototype = Object.getPrototypeOf(value);
    const plain = !prototype || !Object.getPrototypeOf(prototype);
    return plain || node_util_1.types.isSet(value) || node_util_1.types.isMap(value);
}
const isObject = (value) => typeof value === "object" && value !== null;
const isError = (value) => value instanceof Error || node_util_1.types.isNativeError(value);
const summaryOf = (error) => (0, wire_1.clip)(`${error.name}: ${error.message}`, SUMMARY_LENGTH_MAX);
function failed(error) {
    const problem = `holds an error (${summaryOf(error)}): throw it, or convert it to a string`;
    return Object.assign((0, errors_1.badField)("result", problem), { cause: error });
}
const unfinished = (what, remedy) => (0, errors_1.badField)("result", `holds unfinished work (${what}): ${remedy}`);
