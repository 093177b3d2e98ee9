/** What one SubmitBatch or Report carries. */
export declare const BATCH_ITEMS_MAX = 500;
export declare const BATCH_BYTES_MAX: number;
export interface Payload {
    json?: string;
    data?: string;
    contentType?: string;
}
export interface Rejection {
    code: string;
    message: string;
    reason?: string;
    field?: string;
    limit?: string;
    scope?: string;
    value?: string;
    bound?: string;
    retryAfter?: string;
    existingJobId?: string;
}
export interface JobSpec {
    operation: string;
    class?: string;
    payload?: Payload;
    idempotencyKey?: string;
    executionTimeout?: string;
    retry?: {
        attemptsMax?: number;
        atMostOnce?: boolean;
    };
    traceparent?: string;
    labels?: Record<string, string>;
    batchId?: string;
}
export interface SubmitResult {
    jobId: string;
    duplicate?: boolean;
    sidelined?: boolean;
    deadlineWarning?: string;
    quotaWarning?: string;
    replacedJobId?: string;
    rejection?: Rejection;
}
export interface Job {
    id: string;
    state: string;
    operation?: string;
    class?: string;
    idempotencyKey?: string;
    labels?: Record<string, string>;
    payload?: Payload;
    result?: Payload;
    resultExpired?: boolean;
    resultError?: string;
    error?: string;
    progress?: {
        fraction?: number;
        text?: string;
    };
    attempt?: number;
    failedAttempts?: number;
    lostAttempts?: number;
    worker?: string;
    createTime?: string;
    finishTime?: string;
    attempts?: Attempt[];
    sequence?: string;
    uniqueKey?: string;
    replacedByJobId?: string;
    waits?: WaitRecord[];
    wakeUpPending?: boolean;
}
export interface Wait {
    name: string;
    jobIds: string[];
    batchIds: string[];
    timeout?: string;
}
export interface WaitRecord {
    name?: string;
    jobIds?: string[];
    batchIds?: string[];
    result?: string;
    startTime?: string;
    timeoutTime?: string;
    succeeded?: string;
    failed?: string;
    unfinished?: string;
}
export interface Attempt {
    number?: number;
    worker?: string;
    startTime?: string;
    duration?: string;
    outcome?: string;
    error?: string;
    log?: string;
    logBytes?: number;
    logTruncated?: boolean;
    logDropped?: boolean;
}
export interface LeaseRef {
    jobId: string;
    token: string;
}
export interface Lease extends LeaseRef {
    /** Set for a shared worker. */
    cell?: string;
    tenant: string;
    operation: string;
    class: string;
    attempt: number;
    attemptsMax?: number;
    atMostOnce?: boolean;
    /** The handler must wait until a response lists the lease in `starts`. */
    confirmStart?: boolean;
    attemptsFailed?: number;
    payload?: Payload;
    labels?: Record<string, string>;
    deadline?: string;
    executionTimeout?: string;
    traceparent?: string;
    checkpoint?: Payload;
    logBytesMax?: number;
    /** It waits while this many jobs of its tenant run. */
    tenantSlotsMax?: number;
    reportUsageEvery?: Record<string, number>;
    sequence?: string;
    waits?: WaitRecord[];
}
export interface Outcome extends LeaseRef {
    checkpoint?: Payload;
    success?: {
        result?: Payload;
    };
    failure?: {
        error: string;
        fatal?: boolean;
        retryAfter?: string;
        timedOut?: boolean;
    };
    release?: {
        delay?: string;
    };
    wait?: Wait;
    progress?: {
        fraction: number;
        text: string;
    };
    stepped?: boolean;
    runTime?: string;
    resources?: Record<string, number>;
    log?: string;
    logTruncated?: boolean;
}
export interface WorkerAnswer {
    leases?: Lease[];
    results?: {
        rejection?: Rejection;
        state?: string;
    }[];
    cancels?: LeaseRef[];
    recalls?: LeaseRef[];
    yields?: LeaseRef[];
    starts?: LeaseRef[];
    checkpoints?: (LeaseRef & {
        rejection?: Rejection;
    })[];
}
export interface Assignment {
    cell?: string;
    group?: number;
    unassigned?: boolean;
    mayShare?: boolean;
    sharedGroup?: number;
    reason?: string;
    interval?: string;
}
export interface Schedule {
    id: string;
    spec?: {
        cron?: string;
        timeZone?: string;
        job?: {
            operation: string;
        };
    };
    paused?: boolean;
    plan?: string;
    status?: {
        nextTimes?: string[];
        runs?: {
            fireTime: string;
            kind: string;
            jobId?: string;
            state?: string;
        }[];
        submitted?: string;
        skipped?: string;
        missed?: string;
        refusal?: string;
        warning?: string;
    };
}
export interface Batch {
    id: string;
    class: string;
    state: string;
    counts?: Record<string, string>;
    thenJobId?: string;
    onSuccessJobId?: string;
    onFailureJobId?: string;
    timeLeft?: string;
}
/** The answer of each procedure. */
export interface Answers {
    "JobService/SubmitBatch": {
        results?: SubmitResult[];
    };
    "JobService/GetJob": {
        job: Job;
    };
    "JobService/ListJobs": {
        jobs?: Job[];
        nextPageToken?: string;
    };
    "JobService/CancelJob": {
        job?: Job;
        cancelled?: boolean;
    };
    "JobService/RetryJob": {
        job: Job;
    };
    "JobService/RunJobNow": {
        changed?: boolean;
    };
    "JobService/ExplainJob": {
        message: string;
    };
    "JobService/WaitJob": {
        job: Job;
        done?: boolean;
    };
    "JobService/WaitJobs": {
        jobs?: Job[];
        rejections?: Record<string, Rejection>;
    };
    "ScheduleService/CreateSchedule": {
        schedule: Schedule;
    };
    "ScheduleService/UpdateSchedule": {
        schedule: Schedule;
    };
    "ScheduleService/GetSchedule": {
        schedule: Schedule;
    };
    "ScheduleService/ListSchedules": {
        schedules?: Schedule[];
        nextPageToken?: string;
    };
    "ScheduleService/PauseSchedule": object;
    "ScheduleService/ResumeSchedule": object;
    "ScheduleService/DeleteSchedule": object;
    "ScheduleService/RunSchedule": {
        jobId: string;
    };
    "ScheduleService/BackfillSchedule": {
        backfill?: {
            total?: string;
        };
    };
    "BatchService/CreateBatch": {
        batch: Batch;
    };
    "BatchService/CloseBatch": {
        batch: Batch;
    };
    "BatchService/CancelBatch": {
        batch: Batch;
    };
    "BatchService/DeleteBatch": object;
    "BatchService/GetBatch": {
        batch: Batch;
    };
    "BatchService/WaitBatch": {
        batch: Batch;
        done?: boolean;
    };
    "TenantService/CreateTenant": object;
    "TenantService/UpdateTenant": object;
    "FleetService/Assign": Assignment;
    "WorkerService/Lease": WorkerAnswer;
    "WorkerService/Report": WorkerAnswer;
}
export declare type Procedure = keyof Answers;
/** A worker may hold an old and a new lease of the same job, so the id alone is not enough. */
export declare const leaseKey: (ref: LeaseRef) => string;
