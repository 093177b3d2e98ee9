// Reads the jobs that a wait was for.

import { BATCH_ITEMS_MAX } from "./api";
import type { Channel } from "./channel";
import { failedCall, FairleadError } from "./errors";
import { explained, type Family } from "./fan-out";
import { decodeJob, type JobInfo, type WaitInfo } from "./job";

export async function* readJobs<R>(
  tenant: string,
  record: WaitInfo,
  { connect, supplied }: Family,
): AsyncGenerator<JobInfo<R>> {
  const total = record.succeeded + record.failed + record.unfinished;
  let found = 0;
  try {
    const jobs = connect ? fetchJobs(connect(), tenant, record) : supplied?.get(record.name) ?? [];
    for await (const job of jobs) {
      found++;
      yield decodeJob(job);
    }

    if (found < total) {
      throw new FairleadError("not_found", `only ${found} of ${total} are still kept`);
    }
  } catch (error) {
    throw explained(`read the jobs of "${record.name}"`, failedCall(error));
  }
}

async function* fetchJobs(channel: Channel, tenant: string, record: WaitInfo) {
  for (const jobId of record.jobIds) {
    yield (await channel.call(tenant, "JobService/GetJob", { jobId })).job;
  }

  for (const batchId of record.batchIds) {
    const { batch } = await channel.call(tenant, "BatchService/GetBatch", { batchId });
    const filter = { labels: { "fairlead.batch": batchId }, class: batch.class, whole: true };

    // Stop at the batch's last job, or the server would search all the tenant's older jobs.
    for (let left = Number(batch.counts?.total ?? 0), pageToken = ""; left > 0; ) {
      const request = { ...filter, pageToken, pageSize: Math.min(left, BATCH_ITEMS_MAX) };
      const page = await channel.call(tenant, "JobService/ListJobs", request);
      const { jobs = [], nextPageToken = "" } = page;
      yield* jobs;
      [left, pageToken] = [nextPageToken ? left - jobs.length : 0, nextPageToken];
    }
  }
}
