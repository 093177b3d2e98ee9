/**
 * Makes `instanceof` accept the instances of every copy of a class. `resembles` recognizes those of
 * releases that have no brand.
 */
export declare function brand(kind: Function, name: string, resembles?: (value: any) => boolean): void;
