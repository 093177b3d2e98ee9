"use strict";
// The timers and the clock of the application's thread. They are read once, at import, so that mock
// timers in an application's tests do not stop the SDK.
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
exports.startTimeout = exports.queueMicrotask = exports.nextTick = exports.performance = exports.sleep = exports.nextTurn = exports.setTimeout = exports.setInterval = exports.setImmediate = exports.clearTimeout = exports.clearInterval = void 0;
const hooks = __importStar(require("node:perf_hooks"));
const timers = __importStar(require("node:timers"));
const promises = __importStar(require("node:timers/promises"));
exports.clearInterval = timers.clearInterval, exports.clearTimeout = timers.clearTimeout, exports.setImmediate = timers.setImmediate, exports.setInterval = timers.setInterval, exports.setTimeout = timers.setTimeout;
exports.nextTurn = promises.setImmediate, exports.sleep = promises.setTimeout;
exports.performance = hooks.performance;
exports.nextTick = process.nextTick;
exports.queueMicrotask = globalThis.queueMicrotask;
/** Starts a timeout that a test can also reach by advancing mock timers. The result cancels it. */
function startTimeout(expire, delay) {
    const real = (0, exports.setTimeout)(expire, delay);
    const { setTimeout: setMock, clearTimeout: clearMock } = globalThis;
    const mock = setMock === exports.setTimeout ? undefined : setMock(expire, delay);
    return () => {
        (0, exports.clearTimeout)(real);
        if (mock !== undefined)
            clearMock(mock);
    };
}
exports.startTimeout = startTimeout;
