"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.BatchError = exports.JobFailed = exports.Job = exports.Client = void 0;
const api_1 = require("./api");
const batch_1 = require("./batch");
const brand_1 = require("./brand");
const channel_1 = require("./channel");
const endpoint_1 = require("./endpoint");
const errors_1 = require("./errors");
const job_1 = require("./job");
const schedule_1 = require("./schedule");
const tracing_1 = require("./tracing");
const wire_1 = require("./wire");
/** The server keeps the keys that the client makes for 3 minutes after their job. */
const RETRY_FOR_MAX = 150000;
const OPTIONS = { ...endpoint_1.CONNECTION_OPTIONS, tenant: true, retryFor: true };
/** Submits and follows jobs. Make one for the process. It connects on first use. */
class Client {
    #channel;
    #tenant;
    #ownsChannel;
    constructor(options = {}, shared) {
        this.#tenant = options.tenant === undefined ? "" : (0, wire_1.checkedId)("tenant", options.tenant);
        this.#ownsChannel = !shared;
        if (shared) {
            this.#channel = shared;
            return;
        }
        (0, errors_1.checkOptions)("a client", options, OPTIONS);
        const retryFor = (0, errors_1.inRange)("retryFor", options.retryFor ?? channel_1.RETRY_FOR_DEFAULT, 0, RETRY_FOR_MAX);
        const endpoint = (0, endpoint_1.resolve)("application", options);
        this.#channel = new channel_1.Channel(endpoint, retryFor, (0, tracing_1.findTracing)(options.openTelemetry));
        this.#tenant ||= process.env.FAIRLEAD_TENANT || endpoint.tenant;
    }
    /** Returns a client for one tenant. It shares connections, so make one for each request. */
    forTenant(tenant) {
        return new Client({ tenant: (0, wire_1.checkedId)("tenant", tenant) }, this.#channel);
    }
    /** Resolves once the job is on the server's disk, or rejects with a FairleadError. */
    async submit(job, options) {
        const [result] = await this.#submit([job], options, (0, job_1.checkedSpec)(job));
        if (result instanceof errors_1.FairleadError)
            throw result;
        return result;
    }
    /**
     * Submits any number of jobs. If some are rejected, throws a BatchError after the others. Under a
     * rate limit, it continues for as long as jobs are accepted, or until `timeout`.
     */
    async submitBatch(jobs, options) {
        const results = await this.#submit(jobs, options);
        if (results.every((result) => result instanceof Job))
            return results;
        throw new BatchError(results);
    }
    /** Returns the handle of a job that was submitted earlier. */
    job(id) {
        return new Job(this.#channel, this.#tenant, { jobId: (0, wire_1.checkedId)("id", id) });
    }
    /** Waits until all the jobs have ended in any way, and returns them in order. */
    async waitAll(jobs, options = {}) {
        const handles = [...jobs];
        if (!handles.every((job) => typeof job?.ended === "function")) {
            throw new TypeError("that is not a job's handle: await submit(), or use client.job(id)");
        }
        const all = (signal) => Promise.all(handles.map((job) => job.ended(signal)));
        return this.#channel.within(options, all);
    }
    /** Lists the tenant's jobs, newest first, without payloads and results. */
    async *jobs(filter = {}, options) {
        (0, errors_1.checkOptions)("a list", filter, { operation: true, states: true, labels: true });
        const request = {
            operation: typeof filter.operation === "string" ? filter.operation : filter.operation?.name,
            states: filter.states?.map((state) => (0, wire_1.encodeEnum)("JOB_STATE_", state)),
            labels: filter.labels,
            pageSize: api_1.BATCH_ITEMS_MAX,
            pageToken: "",
        };
        for (const name of ["operation", "states", "labels"]) {
            // The server would list every job.
            if (filter[name] !== undefined && Object.keys(request[name] ?? "").length === 0) {
                throw (0, errors_1.badField)(name, "is empty: give a value, or leave it out to list jobs with any");
            }
        }
        do {
            const page = await this.#channel.call(this.#tenant, "JobService/ListJobs", request, options);
            for (const job of page.jobs ?? [])
                yield (0, job_1.decodeJob)(job);
            request.pageToken = page.nextPageToken ?? "";
        } while (request.pageToken);
    }
    /** Opens a job batch. It is safe to repeat until the batch is done. */
    async createBatch(id, batch = {}, options) {
        const handle = this.batch(id);
        const request = (0, batch_1.encodeBatch)(id, batch);
        await this.#channel.call(this.#tenant, "BatchService/CreateBatch", request, options);
        return handle;
    }
    /** Returns the handle of a job batch that was created earlier. */
    batch(id) {
        return new batch_1.Batch(this.#channel, this.#tenant, (0, wire_1.checkedId)("id", id));
    }
    /** Creates a schedule, or replaces its job and times. It is safe to call at every start. */
    async setSchedule(id, job, times, options) {
        const [handle, channel, tenant] = [this.schedule(id), this.#channel, this.#tenant];
        const { schedule } = await channel.within(options, async (signal) => {
            const request = { id, spec: await (0, schedule_1.encodeSchedule)(job, times) };
            try {
                const create = { ...request, paused: times.paused };
                return await channel.call(tenant, "ScheduleService/CreateSchedule", create, { signal });
            }
            catch (error) {
                if ((0, errors_1.failedCall)(error).code !== "already_exists")
                    throw error;
                return await channel.call(tenant, "ScheduleService/UpdateSchedule", request, { signal });
            }
        });
        const warning = schedule?.status?.warning;
        if (warning)
            console.warn(`fairlead: schedule ${id}: ${warning}`);
        return handle;
    }
    /** Returns the handle of a schedule that was created earlier. */
    schedule(id) {
        return new schedule_1.Schedule(this.#channel, this.#tenant, (0, wire_1.checkedId)("id", id));
    }
    /** Lists the tenant's schedules. */
    async *schedules(options) {
        const [to, request] = ["ScheduleService/ListSchedules", { pageToken: "" }];
        do {
            const page = await this.#channel.call(this.#tenant, to, request, options);
            for (const schedule of page.schedules ?? [])
                yield (0, schedule_1.decodeSchedule)(schedule);
            request.pageToken = page.nextPageToken ?? "";
        } while (request.pageToken);
    }
    /**
     * Creates a tenant. The API key needs the scope `provision` or `admin`. Rejects with the code
     * already_exists and changes nothing if the tenant exists, which can also follow a lost response.
     * Call `setPlan` in that case.
     */
    async createTenant(id, tenant = {}, options) {
        (0, errors_1.checkOptions)("a tenant", tenant, { plan: true, displayName: true });
        const request = { ...tenant, id: (0, wire_1.checkedId)("id", id) };
        await this.#channel.call("", "TenantService/CreateTenant", request, options);
    }
    /** Changes a tenant's plan, with the same scope as `createTenant`. It is safe to repeat. */
    async setPlan(id, plan, options) {
        // An empty plan would remove the tenant's plan, and so its limits.
        const request = { id: (0, wire_1.checkedId)("id", id), plan: (0, wire_1.checkedId)("plan", plan) };
        await this.#channel.call("", "TenantService/UpdateTenant", request, options);
    }
    /**
     * Refuses new calls and closes the connections. An idle client keeps no process alive, so this
     * is optional. Does nothing on a `forTenant` client.
     */
    close() {
        if (this.#ownsChannel)
            this.#channel.close();
    }
    async #submit(jobs, options, single) {
        const [channel, tenant] = [this.#channel, this.#tenant];
        const span = channel.tracing?.send(tenant, single?.operation?.name, single?.traceparent);
        const submit = (signal) => channel.submitter.submit(tenant, jobs, { signal, traceparent: span?.traceparent });
        try {
            const results = await channel.within(options, submit);
            span?.end(results.flatMap((r) => (r instanceof errors_1.FairleadError ? [] : r.jobId)), results.find((r) => r instanceof errors_1.FairleadError));
            return results.map((r) => (r instanceof errors_1.FairleadError ? r : new Job(channel, tenant, r)));
        }
        catch (error) {
            span?.end([], error);
            throw error;
        }
    }
}
exports.Client = Client;
/** The handle of an accepted job. */
class Job {
    id;
    /** The server already had this job, under its idempotency key or its unique key. */
    duplicate;
    /** The waiting job that this one replaced under its unique key, or empty. */
    replacedId;
    /** The job is beyond its tenant's limits, and runs only in room that nobody else wants. */
    sidelined;
    /** Why the job will probably miss its deadline, or empty. */
    deadlineWarning;
    /** Which of the tenant's quotas is nearly used up, or empty. */
    quotaWarning;
    #channel;
    #tenant;
    /** @internal */
    constructor(channel, tenant, accepted) {
        this.id = accepted.jobId;
        this.duplicate = accepted.duplicate ?? false;
        this.replacedId = accepted.replacedJobId ?? "";
        this.sidelined = accepted.sidelined ?? false;
        this.deadlineWarning = accepted.deadlineWarning ?? "";
        this.quotaWarning = accepted.quotaWarning ?? "";
        this.#channel = channel;
        this.#tenant = tenant;
    }
    /** Waits for the result. Rejects with JobFailed if the job ends without success. */
    async result(options) {
        const job = await this.wait(options);
        if (job.state !== "succeeded")
            throw new JobFailed(job);
        if (job.resultError) {
            const message = `${job.id} succeeded, but its result was not stored: ${job.resultError}`;
            throw new errors_1.FairleadError("not_found", message, { reason: "RESULT_NOT_STORED" });
        }
        if (!job.resultExpired)
            return job.result;
        const message = `${job.id} succeeded, but its result is no longer kept`;
        throw new errors_1.FairleadError("not_found", message, { reason: "RESULT_EXPIRED" });
    }
    /** Waits until the job has ended in any way. */
    wait(options) {
        return this.#channel.within(options, (signal) => this.ended(signal));
    }
    /** Fetches the job as it stands, with its progress and attempts. `logs` adds their logs. */
    async info(options) {
        const { logs, ...rest } = { ...options };
        const request = { jobId: this.id, includeLogs: logs || undefined };
        const { job } = await this.#channel.call(this.#tenant, "JobService/GetJob", request, rest);
        return (0, job_1.decodeJob)(job);
    }
    /**
     * Wakes the job: ends its delay, backoff, snooze or wait for a wake-up. Resolves with false if it
     * was in none of these. An early wake-up ends the job's next wait for one.
     */
    async runNow(options) {
        return (await this.#call("JobService/RunJobNow", options)).changed ?? false;
    }
    /** Ends the job and stops its handler. Resolves with false if it had ended by itself. */
    async cancel(options) {
        return (await this.#call("JobService/CancelJob", options)).cancelled ?? false;
    }
    /** Runs a job again that finished without success. It keeps its conditions by default. */
    async retry(options) {
        const { now, dropDeadline, attemptTimeout, ...rest } = { ...options };
        const flags = { now: now || undefined, dropDeadline: dropDeadline || undefined };
        const executionTimeout = (0, wire_1.encodePositive)("attemptTimeout", attemptTimeout);
        const request = { jobId: this.id, ...flags, executionTimeout };
        await this.#channel.call(this.#tenant, "JobService/RetryJob", request, rest);
    }
    /** Says why the job is waiting. */
    async explain(options) {
        return (await this.#call("JobService/ExplainJob", options)).message;
    }
    /** @internal */
    async ended(signal) {
        return (0, job_1.decodeJob)(await this.#channel.waiter.wait(this.#tenant, this.id, signal));
    }
    #call(to, options) {
        return this.#channel.call(this.#tenant, to, { jobId: this.id }, options);
    }
}
exports.Job = Job;
/** The job ended without success. `job.state` says how, and `job.error` why. */
class JobFailed extends Error {
    job;
    name = "JobFailed";
    constructor(job) {
        super(`${job.id} (${job.operation}) ended as ${job.state}${job.error && ": "}${job.error}`);
        this.job = job;
    }
}
exports.JobFailed = JobFailed;
/** Some jobs of a batch were not accepted. The others were. */
class BatchError extends Error {
    results;
    name = "BatchError";
    /** @param results For each job in order, its handle or its error. */
    constructor(results) {
        super(summarize(results));
        this.results = results;
        Object.defineProperty(this, "results", { enumerable: false }); // or logs would list them all
    }
}
exports.BatchError = BatchError;
function summarize(results) {
    const errors = results.filter((r) => r instanceof errors_1.FairleadError);
    const first = `job ${results.indexOf(errors[0])}: ${errors[0]?.message}`;
    return `${errors.length} of ${results.length} jobs not accepted; ${first}`;
}
(0, brand_1.brand)(JobFailed, "JobFailed");
(0, brand_1.brand)(BatchError, "BatchError");
