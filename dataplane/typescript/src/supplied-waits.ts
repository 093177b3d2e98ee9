// The waits that a test sees and supplies.

import type * as api from "./api";
import { badField } from "./errors";
import { type JobSpec, toMessage } from "./job";
import { decodePayload, encodeEnum, encodePayload } from "./wire";

/** What a handler waits for. Without jobs and batches, it waits for a wake-up. */
export interface Wait {
  name: string;
  jobIds: string[];
  batchIds: string[];
  timeout: number | undefined;
}

/** A job that a handler would have submitted. */
export interface Child {
  job: JobSpec;
  operation: string;
  payload: unknown;
}

/** A job that a handler has waited for. It has succeeded, unless `error` or `unfinished` is set. */
export interface EndedChild {
  job: JobSpec;
  result?: unknown;
  error?: string;
  /** The wait timed out before this job had finished. */
  unfinished?: boolean;
}

export type EndedWaits = Record<string, "woken" | "timed_out" | EndedChild[]>;

export function decodeWait({ timeout, ...rest }: api.Wait): Wait {
  return { ...rest, timeout: timeout ? Math.round(1000 * parseFloat(timeout)) : undefined };
}

export async function decodeChild(job: JobSpec): Promise<Child> {
  const { operation, payload } = await toMessage(job);
  return { job, operation, payload: decodePayload(payload) };
}

/** Returns the records for a lease, and the jobs of each. */
export async function supply(ended: EndedWaits = {}) {
  const [records, supplied] = [[] as api.WaitRecord[], new Map<string, api.Job[]>()];
  for (const [name, end] of Object.entries(ended)) {
    if (Array.isArray(end)) {
      const jobs = await Promise.all(end.map((c, i) => encodeChild(`job_test_${name}_${i}`, c)));
      supplied.set(name, jobs);
      records.push(recordOf(name, jobs));
    } else if (end === "woken" || end === "timed_out") {
      supplied.set(name, []);
      records.push({ name, result: encodeEnum("WAIT_RESULT_", end) });
    } else {
      throw badField("waits", `has ${end}: give "woken", "timed_out" or an array of children`);
    }
  }
  return { records, supplied };
}

function recordOf(name: string, jobs: api.Job[]): api.WaitRecord {
  const count = (state: string) => `${jobs.filter((job) => job.state === state).length}`;
  const unfinished = count("JOB_STATE_READY");
  return {
    name,
    result: unfinished === "0" ? "WAIT_RESULT_FINISHED" : "WAIT_RESULT_TIMED_OUT",
    succeeded: count("JOB_STATE_SUCCEEDED"),
    failed: count("JOB_STATE_FAILED"),
    unfinished,
  };
}

async function encodeChild(id: string, child: EndedChild): Promise<api.Job> {
  const state = child.unfinished ? "READY" : child.error ? "FAILED" : "SUCCEEDED";
  return {
    class: "CLASS_INTERACTIVE",
    ...(await toMessage(child.job)),
    id,
    state: `JOB_STATE_${state}`,
    result: encodePayload("result", child.result),
    error: child.error,
  };
}
