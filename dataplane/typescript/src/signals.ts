// Lets the session's thread hear SIGINT and SIGTERM. Node calls an application's signal listeners
// from its event loop, so they never run while a handler blocks it.

import { constants } from "node:os";

/** A terminal signals the whole process group, and npm forwards the signal too. */
export const SIGNAL_ECHO = 1000;

interface SignalHandle {
  onsignal: () => void;
  start(signal: number): void;
}

interface Bindings {
  noDeprecation: boolean;
  binding(name: "signal_wrap"): { Signal: new () => SignalHandle };
}

/**
 * Calls stop at each signal that is not an echo, until this thread ends. Node has no public API for
 * signals in a thread. Where it withholds the binding, only the application's thread hears them.
 */
export function onStopSignalInThread(stop: () => void): void {
  let last = -Infinity;
  const receive = () => {
    if (performance.now() - last < SIGNAL_ECHO) return;
    last = performance.now();
    stop();
  };

  try {
    const bindings = process as unknown as Bindings;
    if (!bindings.noDeprecation) bindings.noDeprecation = true; // affects only this thread
    const { Signal } = bindings.binding("signal_wrap");
    for (const signal of [constants.signals.SIGINT, constants.signals.SIGTERM]) {
      const handle = new Signal();
      handle.onsignal = receive;
      handle.start(signal);
    }
  } catch {
    // The watchdog still ends a blocked process after its handler's timeout.
  }
}
