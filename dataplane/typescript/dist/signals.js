"use strict";
// Lets the session's thread hear SIGINT and SIGTERM. Node calls an application's signal listeners
// from its event loop, so they never run while a handler blocks it.
Object.defineProperty(exports, "__esModule", { value: true });
exports.onStopSignalInThread = exports.SIGNAL_ECHO = void 0;
const node_os_1 = require("node:os");
/** A terminal signals the whole process group, and npm forwards the signal too. */
exports.SIGNAL_ECHO = 1000;
/**
 * Calls stop at each signal that is not an echo, until this thread ends. Node has no public API for
 * signals in a thread. Where it withholds the binding, only the application's thread hears them.
 */
function onStopSignalInThread(stop) {
    let last = -Infinity;
    const receive = () => {
        if (performance.now() - last < exports.SIGNAL_ECHO)
            return;
        last = performance.now();
        stop();
    };
    try {
        const bindings = process;
        if (!bindings.noDeprecation)
            bindings.noDeprecation = true; // affects only this thread
        const { Signal } = bindings.binding("signal_wrap");
        for (const signal of [node_os_1.constants.signals.SIGINT, node_os_1.constants.signals.SIGTERM]) {
            const handle = new Signal();
            handle.onsignal = receive;
            handle.start(signal);
        }
    }
    catch {
        // The watchdog still ends a blocked process after its handler's timeout.
    }
}
exports.onStopSignalInThread = onStopSignalInThread;
