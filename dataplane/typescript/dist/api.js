"use strict";
// The API's messages in their JSON form, as far as the SDK reads them. Zero values are absent.
Object.defineProperty(exports, "__esModule", { value: true });
exports.leaseKey = exports.BATCH_BYTES_MAX = exports.BATCH_ITEMS_MAX = void 0;
/** What one SubmitBatch or Report carries. */
exports.BATCH_ITEMS_MAX = 500;
exports.BATCH_BYTES_MAX = 1 << 20;
/** A worker may hold an old and a new lease of the same job, so the id alone is not enough. */
const leaseKey = (ref) => ref.jobId + ref.token;
exports.leaseKey = leaseKey;
