"use strict";
// Values in the API's JSON form. An absent value stays absent.
Object.defineProperty(exports, "__esModule", { value: true });
exports.checkedId = exports.clip = exports.decodeEnum = exports.encodeEnum = exports.decodeTime = exports.encodeTime = exports.encodePositive = exports.encodeDuration = exports.milliseconds = exports.decodeResult = exports.encodeResultError = exports.decodePayload = exports.encodePayload = void 0;
const errors_1 = require("./errors");
const intact_1 = require("./intact");
const json_1 = require("./json");
/** A duration above this, some 30 years, is a timestamp that was given by mistake. */
const MILLISECONDS_MAX = 1e12;
/** A worker sends text of this type and size in place of a result that it cannot encode. */
const RESULT_ERROR_TYPE = "application/vnd.fairlead.result-error";
const RESULT_ERROR_BYTES_MAX = 512;
/** Rejects a value that JSON would change. `judge` may return another change to reject, or none. */
function encodePayload(field, value, type, judge = (change, _json) => change) {
    if (value === undefined)
        return undefined;
    if (value instanceof Uint8Array || Buffer.isBuffer(value)) {
        return { data: Buffer.from(value).toString("base64"), contentType: type };
    }
    let problem = `it is a ${typeof value}`;
    let json;
    try {
        json = (0, json_1.stringify)(value);
    }
    catch (error) {
        problem = String(error);
    }
    if (json === undefined) {
        throw (0, errors_1.badField)(field, `has no JSON form (${problem}): give JSON values or a Uint8Array`);
    }
    const change = (0, intact_1.findChange)(value);
    const rejected = change && judge(change, json);
    if (rejected)
        throw (0, errors_1.badField)(field, (0, intact_1.explain)(rejected));
    return { json };
}
exports.encodePayload = encodePayload;
function decodePayload(payload) {
    if (payload?.json !== undefined)
        return (0, json_1.parse)(payload.json);
    return payload?.data === undefined ? undefined : Buffer.from(payload.data, "base64");
}
exports.decodePayload = decodePayload;
function encodeResultError(why) {
    const text = Buffer.alloc(RESULT_ERROR_BYTES_MAX);
    const length = text.write(why); // it writes no partial character
    return { data: text.toString("base64", 0, length), contentType: RESULT_ERROR_TYPE };
}
exports.encodeResultError = encodeResultError;
/** Reads a job or a success. A success has a result's error in place of the result. */
function decodeResult(from) {
    const value = decodePayload(from?.result);
    if (from?.result?.contentType === RESULT_ERROR_TYPE) {
        return { result: undefined, resultError: String(value) };
    }
    return { result: value, resultError: from?.resultError ?? "" };
}
exports.decodeResult = decodeResult;
function milliseconds(field, value) {
    if (!Number.isFinite(value))
        throw (0, errors_1.badField)(field, `is ${value}: give milliseconds`);
    return value;
}
exports.milliseconds = milliseconds;
function encodeDuration(field, value) {
    if (value === undefined)
        return undefined;
    if (milliseconds(field, value) <= MILLISECONDS_MAX)
        return `${(value / 1000).toFixed(9)}s`;
    throw (0, errors_1.badField)(field, `is ${value}, which looks like a timestamp: give milliseconds from now`);
}
exports.encodeDuration = encodeDuration;
/** Encodes a duration for which the server would read 0 as its default. */
function encodePositive(field, value) {
    const text = encodeDuration(field, value);
    if (text === undefined || parseFloat(text) > 0)
        return text;
    throw (0, errors_1.badField)(field, `is ${value}: give a positive duration, or leave it out for the default`);
}
exports.encodePositive = encodePositive;
function encodeTime(field, value) {
    if (value === undefined)
        return undefined;
    const text = value.toJSON?.();
    if (!text)
        throw (0, errors_1.badField)(field, `is ${value}: give a valid Date`);
    return text;
}
exports.encodeTime = encodeTime;
const decodeTime = (text) => (text ? new Date(text) : undefined);
exports.decodeTime = decodeTime;
const encodeEnum = (prefix, name) => name && prefix + name.toUpperCase();
exports.encodeEnum = encodeEnum;
function decodeEnum(prefix, name = "") {
    return name.slice(prefix.length).toLowerCase();
}
exports.decodeEnum = decodeEnum;
/** Returns the start of a text as valid Unicode, which the server insists on. */
function clip(text, lengthMax) {
    return Buffer.from(text.slice(0, lengthMax)).toString();
}
exports.clip = clip;
/**
 * An empty tenant would silently act for the default one, and an id that the server cannot decode
 * would spoil a request that other callers share.
 */
function checkedId(field, id) {
    if (typeof id === "string" && id && clip(id, 1024) === id)
        return id;
    throw (0, errors_1.badField)(field, `is ${(0, json_1.stringify)(id)?.slice(0, 60)}: give a string of 1 to 128 bytes`);
}
exports.checkedId = checkedId;
