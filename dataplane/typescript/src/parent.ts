// Finds the job whose handler submits another. The server keeps the submission's idempotency key
// for as long as that job can be retried.

import { AsyncLocalStorage } from "node:async_hooks";

const JOB_ID = /^job_[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;

/** A worker and a client may come from different copies of this package. */
const shared = globalThis as unknown as Record<symbol, AsyncLocalStorage<string> | undefined>;
export const runningJob = (shared[Symbol.for("fairlead.runningJob")] ??= new AsyncLocalStorage());

/**
 * Returns the id, unless the job has no key or the server would reject it. `fairlead worker --exec`
 * sets the variable.
 */
export function parentOf(job: { key: string | undefined; parent?: string }): string | undefined {
  if (!job.key) return undefined;
  const id = job.parent ?? runningJob.getStore() ?? process.env.FAIRLEAD_JOB_ID;
  return id && JOB_ID.test(id) ? id : undefined;
}
