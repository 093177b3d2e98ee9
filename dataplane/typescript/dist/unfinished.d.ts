/** What JSON makes of a result: one that is stored, one that loses a value, or nothing. */
declare type Form = "stored" | "lossy" | "none";
/**
 * Throws if the result holds such a sign. The result may have cycles.
 *
 * A stored result may be a report, such as a mailer's list of rejected recipients. An error counts
 * there only as the whole result, and work only outside of instances. A result without a JSON form
 * is probably a library's object, in whose depths errors and promises are normal. Of its instances,
 * only the outermost are searched, and only for errors.
 *
 * The value of Promise.allSettled is a report in any form, because its handler chose to tolerate
 * rejections. If the result is not stored, a summary of the first rejection is returned.
 */
export declare function requireFinished(result: unknown, form: Form): string | undefined;
export {};
