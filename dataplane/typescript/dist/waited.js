"use strict";
// Reads the jobs that a wait was for.
Object.defineProperty(exports, "__esModule", { value: true });
exports.readJobs = void 0;
const api_1 = require("./api");
const errors_1 = require("./errors");
const fan_out_1 = require("./fan-out");
const job_1 = require("./job");
async function* readJobs(tenant, record, { connect, supplied }) {
    const total = record.succeeded + record.failed + record.unfinished;
    let found = 0;
    try {
        const jobs = connect ? fetchJobs(connect(), tenant, record) : supplied?.get(record.name) ?? [];
        for await (const job of jobs) {
            found++;
            yield (0, job_1.decodeJob)(job);
        }
        if (found < total) {
            throw new errors_1.FairleadError("not_found", `only ${found} of ${total} are still kept`);
        }
    }
    catch (error) {
        throw (0, fan_out_1.explained)(`read the jobs of "${record.name}"`, (0, errors_1.failedCall)(error));
    }
}
exports.readJobs = readJobs;
async function* fetchJobs(channel, tenant, record) {
    for (const jobId of record.jobIds) {
        yield (await channel.call(tenant, "JobService/GetJob", { jobId })).job;
    }
    for (const batchId of record.batchIds) {
        const { batch } = await channel.call(tenant, "BatchService/GetBatch", { batchId });
        const filter = { labels: { "fairlead.batch": batchId }, class: batch.class, whole: true };
        // Stop at the batch's last job, or the server would search all the tenant's older jobs.
        for (let left = Number(batch.counts?.total ?? 0), pageToken = ""; left > 0;) {
            const request = { ...filter, pageToken, pageSize: Math.min(left, api_1.BATCH_ITEMS_MAX) };
            const page = await channel.call(tenant, "JobService/ListJobs", request);
            const { jobs = [], nextPageToken = "" } = page;
            yield* jobs;
            [left, pageToken] = [nextPageToken ? left - jobs.length : 0, nextPageToken];
        }
    }
}
