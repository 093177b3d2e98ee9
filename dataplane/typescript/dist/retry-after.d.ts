/** Returns milliseconds. An unreadable header gives the minimum: the provider still throttles. */
export declare function headerDelay(text: string, now: number): number;
