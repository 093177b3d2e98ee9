export declare class Turns {
    #private;
    /** Makes a call when its tenant has room. `until` ends its time for retries. */
    take<T>(tenant: string, until: number, call: () => Promise<T>): Promise<T>;
}
