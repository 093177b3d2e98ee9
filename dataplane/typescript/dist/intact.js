"use strict";
// Finds the values that JSON.stringify changes without an error.
Object.defineProperty(exports, "__esModule", { value: true });
exports.explain = exports.tagOf = exports.findNonFinite = exports.findLoss = exports.isLoss = exports.findChange = void 0;
const change = (what, remedy) => ({ path: "", what, remedy });
const { hasOwnProperty } = Object.prototype;
const LOST_KINDS = /^(Map|Set|Promise|ArrayBuffer|Blob)$/;
const PLAIN = "convert it to an array, a plain object or a string";
/** The value must have no cycle. A Date or another object with toJSON chooses its own form. */
function findChange(value) {
    switch (typeof value) {
        case "number":
            return Number.isFinite(value) ? undefined : change(`${value}`, "send null or a string");
        case "function":
        case "symbol":
            return change(typeof value, "leave it out");
        case "object":
            if (value === null)
                return undefined;
            if (ArrayBuffer.isView(value)) {
                const kind = Buffer.isBuffer(value) ? "Buffer" : (0, exports.tagOf)(value);
                return change(kind, "encode it in base64, or send a Uint8Array as the whole value");
            }
            if (typeof value.toJSON !== "function")
                return inMembers(value);
            return inOwnForm(value, value.toJSON(""));
        default:
            return undefined;
    }
}
exports.findChange = findChange;
function inOwnForm(value, form) {
    if (form === null && (0, exports.tagOf)(value) === "Date")
        return change("invalid Date", "give a valid one");
    return form === value ? inMembers(value) : findChange(form);
}
function inMembers(value) {
    if (Array.isArray(value)) {
        for (let i = 0; i < value.length; i++) {
            const item = value[i];
            if (typeof item === "string")
                continue;
            const found = item === undefined ? change("undefined", "use null") : findChange(item);
            if (found)
                return { ...found, path: `[${i}]${found.path}` };
        }
        return undefined;
    }
    // Before Node 22, the constructor of an iterator is Object too.
    if (value.constructor !== Object || typeof value.next === "function") {
        const kind = (0, exports.tagOf)(value);
        const empty = kind !== "Object" && Object.keys(value).length === 0;
        if (empty || /^(Error|Map|Set|Promise)$/.test(kind)) {
            return change(kind, kind === "Promise" ? "await it" : PLAIN);
        }
    }
    // Every submission runs this loop, and V8 optimizes this form of it best.
    for (const key in value) {
        if (!hasOwnProperty.call(value, key))
            continue;
        const member = value[key];
        const found = typeof member === "string" ? undefined : findChange(member);
        if (found)
            return { ...found, path: `.${key}${found.path}` };
    }
    return undefined;
}
/** Whether JSON writes {} for the value, whatever it holds. */
const isLoss = ({ what }) => LOST_KINDS.test(what);
exports.isLoss = isLoss;
/** Finds such a loss even behind other changes. `json` is the value's encoding. */
function findLoss(value, json) {
    if (!json.includes("{}"))
        return undefined;
    const first = findChange(value);
    if (first && (0, exports.isLoss)(first))
        return first; // this one has its whole path
    let loss;
    JSON.stringify(value, (key, member) => {
        if (typeof member !== "object")
            return null;
        if (LOST_KINDS.test((0, exports.tagOf)(member)))
            loss ??= { ...change((0, exports.tagOf)(member), PLAIN), path: key };
        return member;
    });
    return loss;
}
exports.findLoss = findLoss;
/** Finds a number that JSON writes as null, even behind other changes. */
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
exports.findNonFinite = findNonFinite;
const tagOf = (value) => Object.prototype.toString.call(value).slice("[object ".length, -1);
exports.tagOf = tagOf;
function explain({ path, what, remedy }) {
    const place = path && ` in "${path.replace(/^\./, "")}"`;
    return `would not arrive intact, because JSON changes the ${what}${place}: ${remedy}`;
}
exports.explain = explain;
