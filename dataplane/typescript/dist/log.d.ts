/** Takes the same arguments as `console`. */
export declare type Logger = Record<"debug" | "info" | "warn" | "error", (...values: unknown[]) => void>;
export declare function createLogger(write: (line: string) => void): Logger;
/** The last bytes of a log. */
export declare class Tail {
    #private;
    private readonly bytesMax;
    constructor(bytesMax: number);
    add(line: string): void;
    /** The log as an Outcome or an Extension carries it. */
    get fields(): {
        log: string;
        logTruncated: boolean;
    };
    /** The most bytes of log that the next extension carries. */
    get bytesDue(): number;
    /** Like `fields`, but undefined if a recent extension had the same log. */
    forExtension(): Tail["fields"] | undefined;
    /** Notes that an extension did not arrive. */
    resend(): void;
}
