/// <reference types="node" />
import { AsyncLocalStorage } from "node:async_hooks";
export declare const runningJob: AsyncLocalStorage<string>;
/**
 * Returns the id, unless the job has no key or the server would reject it. `fairlead worker --exec`
 * sets the variable.
 */
export declare function parentOf(job: {
    key: string | undefined;
    parent?: string;
}): string | undefined;
