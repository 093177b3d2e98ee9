// The timers and the clock of the application's thread. They are read once, at import, so that mock
// timers in an application's tests do not stop the SDK.

import * as hooks from "node:perf_hooks";
import * as timers from "node:timers";
import * as promises from "node:timers/promises";

export const { clearInterval, clearTimeout, setImmediate, setInterval, setTimeout } = timers;
export const { setImmediate: nextTurn, setTimeout: sleep } = promises;
export const { performance } = hooks;
export const { nextTick } = process;
export const { queueMicrotask } = globalThis;

/** Starts a timeout that a test can also reach by advancing mock timers. The result cancels it. */
export function startTimeout(expire: () => void, delay: number): () => void {
  const real = setTimeout(expire, delay);
  const { setTimeout: setMock, clearTimeout: clearMock } = globalThis;
  const mock = setMock === setTimeout ? undefined : setMock(expire, delay);
  return () => {
    clearTimeout(real);
    if (mock !== undefined) clearMock(mock);
  };
}
