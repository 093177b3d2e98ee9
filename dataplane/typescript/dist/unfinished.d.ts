/**
 * Throws if the result holds such a sign. `encoded` says that JSON could write the result, which
 * makes all of its objects data. Otherwise it is probably a library's object, in whose depths
 * errors and promises are normal. Of instances, only the outermost are then searched, and only for
 * errors. The result may have cycles.
 */
export declare function requireFinished(result: unknown, encoded: boolean): void;
