"use strict";
// Reads the HTTP header Retry-After (RFC 9110, section 10.2.3).
Object.defineProperty(exports, "__esModule", { value: true });
exports.headerMilliseconds = exports.headerDelay = void 0;
/** A provider's delay is kept within these milliseconds, as in `fairlead worker --http`. */
const [DELAY_MIN, DELAY_MAX] = [1000, 24 * 3600000];
/** Returns milliseconds. An unreadable header gives the minimum: the provider still throttles. */
function headerDelay(text, now) {
    return Math.min(Math.max(DELAY_MIN, headerMilliseconds(text, now)), DELAY_MAX);
}
exports.headerDelay = headerDelay;
/** Returns 0 for an unreadable header or a past date. All SDKs read the same forms. */
function headerMilliseconds(text, now) {
    return Math.max(0, parse(text.trim(), now) || 0);
}
exports.headerMilliseconds = headerMilliseconds;
function parse(text, now) {
    if (/^\d+(\.\d+)?$/.test(text))
        return 1000 * Number(text);
    // Date.parse finds a date in almost any text, and reads one without a zone as local time.
    if (!/\d\d:\d\d:\d\d/.test(text) || /:\d\d:\d\d(\.\d+)?$/.test(text))
        return NaN;
    return Date.parse(/ \d{4}$/.test(text) ? `${text} GMT` : text) - now;
}
