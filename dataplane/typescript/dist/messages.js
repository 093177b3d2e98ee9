"use strict";
// A worker has two halves. Its slots run handlers on the application's thread. Its session talks to
// the server from a thread of its own, so that a handler that blocks cannot keep leases from being
// extended. The slots answer every lease with exactly one outcome. Messages travel as JSON text,
// which is cheaper than cloning objects.
Object.defineProperty(exports, "__esModule", { value: true });
exports.TICK = void 0;
/** The precision of execution time-outs and of lease ends, in milliseconds. */
exports.TICK = 100;
