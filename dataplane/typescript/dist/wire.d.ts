import type { Payload } from "./api";
import { type Change } from "./intact";
/** Rejects a value that JSON would change. `judge` may return another change to reject, or none. */
export declare function encodePayload(field: string, value: unknown, type?: string, judge?: (change: Change, _json: string) => Change | undefined): Payload | undefined;
export declare function decodePayload(payload?: Payload): unknown;
export declare function encodeResultError(why: string): Payload;
/** Reads a job or a success. A success has a result's error in place of the result. */
export declare function decodeResult<R>(from?: {
    result?: Payload;
    resultError?: string;
}): {
    result: R | undefined;
    resultError: string;
};
export declare function milliseconds(field: string, value: number): number;
export declare function encodeDuration(field: string, value?: number): string | undefined;
/** Encodes a duration for which the server would read 0 as its default. */
export declare function encodePositive(field: string, value?: number): string | undefined;
export declare function encodeTime(field: string, value?: Date): string | undefined;
export declare const decodeTime: (text?: string) => Date | undefined;
export declare const encodeEnum: (prefix: string, name?: string) => string | undefined;
export declare function decodeEnum<T extends string>(prefix: string, name?: string): T;
/** Returns the start of a text as valid Unicode, which the server insists on. */
export declare function clip(text: string, lengthMax: number): string;
/**
 * An empty tenant would silently act for the default one, and an id that the server cannot decode
 * would spoil a request that other callers share.
 */
export declare function checkedId(field: string, id: string): string;
