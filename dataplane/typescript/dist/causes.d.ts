import { Fatal, RetryAfter, Snooze, Waiting, Yield } from "./task";
export declare const ERROR_LENGTH_MAX: number;
declare type Control = Fatal | RetryAfter | Snooze | Waiting | Yield;
/**
 * Returns the error that decides the attempt's outcome, if any. The outermost one counts. Within a
 * group the most severe one counts, and a real failure outweighs a Snooze, a Yield or a wait.
 */
export declare function findControl(error: unknown, seen?: Map<unknown, Control | undefined>): Control | undefined;
/**
 * Returns the text of a failure. It leaves out the errors' other properties, which often hold a
 * request with its credentials, because tenants can read the text.
 */
export declare function describe(error: unknown): string;
export {};
