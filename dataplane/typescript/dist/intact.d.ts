export interface Change {
    /** Where the value is, such as .files[0].body. */
    path: string;
    what: string;
    remedy: string;
}
/** The value must have no cycle. A Date or another object with toJSON chooses its own form. */
export declare function findChange(value: any): Change | undefined;
/** Whether JSON writes {} for the value, whatever it holds. */
export declare const isLoss: ({ what }: Change) => boolean;
/** Finds such a loss even behind other changes. `json` is the value's encoding. */
export declare function findLoss(value: unknown, json: string): Change | undefined;
/** Finds a number that JSON writes as null, even behind other changes. */
export declare function findNonFinite(value: unknown): Change | undefined;
export declare const tagOf: (value: object) => string;
export declare function explain({ path, what, remedy }: Change): string;
