/// <reference types="node" />
/// <reference types="node" />
/// <reference types="node" />
import * as hooks from "node:perf_hooks";
import * as promises from "node:timers/promises";
export declare const clearInterval: typeof globalThis.clearInterval, clearTimeout: typeof globalThis.clearTimeout, setImmediate: typeof globalThis.setImmediate, setInterval: typeof globalThis.setInterval, setTimeout: typeof globalThis.setTimeout;
export declare const nextTurn: typeof promises.setImmediate, sleep: typeof promises.setTimeout;
export declare const performance: hooks.Performance;
export declare const nextTick: (callback: Function, ...args: any[]) => void;
export declare const queueMicrotask: typeof globalThis.queueMicrotask;
/** Starts a timeout that a test can also reach by advancing mock timers. The result cancels it. */
export declare function startTimeout(expire: () => void, delay: number): () => void;
