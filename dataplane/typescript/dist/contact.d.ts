import type { FairleadError } from "./errors";
export declare class Contact {
    #private;
    private readonly warn;
    constructor(warn: (message: string) => void);
    answered(): void;
    isFinal(now: number, { code, message }: FairleadError): boolean;
}
