/** Returns milliseconds. An unreadable header gives the minimum: the provider still throttles. */
export declare function headerDelay(text: string, now: number): number;
/** Returns 0 for an unreadable header or a past date. All SDKs read the same forms. */
export declare function headerMilliseconds(text: string, now: number): number;
