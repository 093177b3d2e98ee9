/** A terminal signals the whole process group, and npm forwards the signal too. */
export declare const SIGNAL_ECHO = 1000;
/**
 * Calls stop at each signal that is not an echo, until this thread ends. Node has no public API for
 * signals in a thread. Where it withholds the binding, only the application's thread hears them.
 */
export declare function onStopSignalInThread(stop: () => void): void;
