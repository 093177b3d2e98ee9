export declare function stringify(value: unknown): string | undefined;
export declare function parse(text: string): unknown;
