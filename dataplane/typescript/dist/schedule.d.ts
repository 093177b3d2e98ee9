import type * as api from "./api";
import type { CallOptions } from "./channel";
import { type JobSpec, type JobState } from "./job";
/** Set one of `cron`, `every`, `everyDays`, `everyWeeks` and `at`. Durations are milliseconds. */
export interface ScheduleOptions {
    /** Five crontab fields, or a shortcut such as "@daily". */
    cron?: string;
    /** A fixed interval, in whole seconds. */
    every?: number;
    /** A number of calendar days, counted from `start` or the schedule's creation. */
    everyDays?: number;
    /** The same in weeks. */
    everyWeeks?: number;
    /** The days of those weeks. */
    weekdays?: ("mon" | "tue" | "wed" | "thu" | "fri" | "sat" | "sun")[];
    /** The time of day for `everyDays` and `everyWeeks`, such as "09:00". */
    localTime?: string;
    /** The only fire time. */
    at?: Date;
    /** The IANA time zone of `cron` and `localTime`; UTC by default. */
    timeZone?: string;
    start?: Date;
    /** A date such as "2027-03-31" includes that whole day in the time zone. */
    end?: Date | string;
    /** What happens while the previous job is unfinished; "skip" by default. */
    overlap?: "skip" | "queue" | "allow" | "cancel";
    /** Which missed fire times still get a job; "one" by default. */
    catchUp?: "none" | "one" | "all";
    /** How late a job may still be submitted; a day by default. */
    catchUpWindow?: number;
    /** Delays the jobs by a fixed offset up to this long, so that few schedules fire together. */
    spread?: number;
    /** Creates the schedule paused. It has no effect on an existing schedule. */
    paused?: boolean;
}
/** A schedule as it stood when the server answered. */
export interface ScheduleInfo {
    id: string;
    operation: string;
    cron: string;
    timeZone: string;
    paused: boolean;
    /** The next 5 fire times, or only one in a list. */
    nextTimes: Date[];
    /** The last 10 runs, newest first. */
    runs: ScheduleRun[];
    /** How many fire times got a job, and how many did not. */
    submitted: number;
    skipped: number;
    missed: number;
    /** Why the job is being rejected, or empty. */
    rejection: string;
    /** The plan that defines the schedule, or empty for the tenant's own. */
    plan: string;
}
export interface ScheduleRun {
    fireTime: Date;
    kind: "scheduled" | "manual" | "backfill" | "skipped" | "missed";
    /** Empty if there was no job. */
    jobId: string;
    state: JobState | undefined;
}
export declare function encodeSchedule(job: JobSpec, options: ScheduleOptions): Promise<object>;
export declare function decodeSchedule(schedule: api.Schedule): ScheduleInfo;
/** The handle of a schedule. */
export declare class Schedule {
    #private;
    readonly id: string;
    /** Fetches the schedule with its next fire times and its recent runs. */
    info(options?: CallOptions): Promise<ScheduleInfo>;
    /** Fire times during the pause are skipped. */
    pause(options?: CallOptions): Promise<void>;
    resume(options?: CallOptions): Promise<void>;
    /** Submits the job now, and resolves with its id. `force` overrides the overlap policy. */
    run(options?: CallOptions & {
        force?: boolean;
    }): Promise<string>;
    /**
     * Starts submitting jobs for past fire times, and resolves with their number. `again` includes
     * those that already had a job.
     */
    backfill(period: {
        start: Date;
        end?: Date;
        again?: boolean;
    }, options?: CallOptions): Promise<number>;
    /** Keeps the jobs that it has submitted. */
    delete(options?: CallOptions): Promise<void>;
}
