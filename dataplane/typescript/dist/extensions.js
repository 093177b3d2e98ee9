"use strict";
// The session's side of lease extensions and the checkpoints that they carry.
Object.defineProperty(exports, "__esModule", { value: true });
exports.answerCheckpoints = exports.extensionOf = exports.takeChunk = void 0;
const api_1 = require("./api");
/** Keeps a Report below the server's request size limit, even if every byte is escaped. */
const CHECKPOINTS_MAX = 32;
/** The same for logs. */
const LOGS_BYTES_MAX = 96 << 10;
/** Removes and returns the first leases, as many as one Report may extend. */
function takeChunk(all) {
    let [count, checkpoints, logs] = [0, 0, 0];
    for (const held of all) {
        const full = checkpoints === CHECKPOINTS_MAX || logs > LOGS_BYTES_MAX;
        if (full || count === api_1.BATCH_ITEMS_MAX)
            break;
        if (held.checkpoint)
            checkpoints++;
        logs += held.log?.bytesDue ?? 0;
        count++;
    }
    return all.splice(0, count);
}
exports.takeChunk = takeChunk;
function extensionOf(held) {
    const { ref, lease, started, progress, used: resources, checkpoint, canYield } = held;
    const unstarted = lease && started === undefined ? true : undefined;
    const fields = { progress, resources, unstarted, canYield, checkpoint: checkpoint?.state };
    return { ...ref, ...fields, stepped: held.stepped, ...held.log?.forExtension() };
}
exports.extensionOf = extensionOf;
/** Passes the response to an extension on to the handlers. `sent` has each lease's checkpoint. */
function answerCheckpoints(part, sent, { checkpoints = [], yields = [] }, send) {
    const results = new Map(checkpoints.map((result) => [(0, api_1.leaseKey)(result), result]));
    const asked = new Set(yields.map(api_1.leaseKey));
    part.forEach((held, i) => {
        const [key, checkpoint] = [(0, api_1.leaseKey)(held.ref), sent[i]];
        if (asked.has(key) !== !!held.asked) {
            send({ type: "yield", key, asked: (held.asked = asked.has(key)) });
        }
        if (!checkpoint)
            return;
        const result = results.get(key);
        const error = result ? result.rejection?.message : "its lease is no longer valid";
        if (!error && held.checkpoint === checkpoint)
            held.checkpoint = undefined;
        const again = result?.rejection?.retryAfter !== undefined;
        send({ type: "stored", key, version: checkpoint.version, error, again });
    });
}
exports.answerCheckpoints = answerCheckpoints;
