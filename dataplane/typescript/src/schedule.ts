// Schedules, which submit a job at set times.

import { randomUUID } from "node:crypto";
import type * as api from "./api";
import type { CallOptions, Channel } from "./channel";
import { badField, checkOptions, type Names } from "./errors";
import { type JobSpec, type JobState, toMessage } from "./job";
import * as wire from "./wire";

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

const OPTIONS: Names<ScheduleOptions> = {
  cron: true,
  every: true,
  everyDays: true,
  everyWeeks: true,
  weekdays: true,
  localTime: true,
  at: true,
  timeZone: true,
  start: true,
  end: true,
  overlap: true,
  catchUp: true,
  catchUpWindow: true,
  spread: true,
  paused: true,
};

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

export async function encodeSchedule(job: JobSpec, options: ScheduleOptions): Promise<object> {
  checkOptions("a schedule", options, OPTIONS);
  const { cron, every, everyDays, everyWeeks, at, end } = options ?? {};
  if ([cron, every, everyDays, everyWeeks, at].filter((x) => x !== undefined).length !== 1) {
    const names = "cron, every, everyDays, everyWeeks and at";
    throw badField("options", `of a schedule need exactly one of ${names}`);
  }
  if (every !== undefined && !(every > 0 && every % 1000 === 0)) {
    throw badField("every", `is ${every}: give milliseconds in steps of 1000`);
  }
  return {
    cron: calendarInterval(options) ?? (every ? `@every ${every / 1000}s` : cron),
    at: wire.encodeTime("at", at),
    timeZone: options.timeZone,
    startTime: wire.encodeTime("start", options.start),
    endTime: wire.encodeTime("end", typeof end === "string" ? endOfDay(end, options) : end),
    overlap: wire.encodeEnum("OVERLAP_", options.overlap),
    catchUp: wire.encodeEnum("CATCH_UP_", options.catchUp),
    catchUpWindow: wire.encodePositive("catchUpWindow", options.catchUpWindow),
    spread: wire.encodeDuration("spread", options.spread),
    job: await toMessage(job),
  };
}

function calendarInterval({ everyDays, everyWeeks, weekdays, localTime }: ScheduleOptions) {
  if (weekdays && everyWeeks === undefined) throw badField("weekdays", "needs everyWeeks");
  if (weekdays?.length === 0) throw badField("weekdays", "is empty: give a day, or leave it out");
  if (((everyDays ?? everyWeeks) === undefined) !== (localTime === undefined)) {
    throw badField("localTime", 'goes with everyDays or everyWeeks, as in "09:00"');
  }
  if (localTime === undefined) return undefined;
  const interval = everyWeeks === undefined ? `${everyDays}d` : `${everyWeeks}w`;
  return `@every ${interval}${weekdays?.length ? ` on ${weekdays}` : ""} at ${localTime}`;
}

const DAY = 86_400_000;

/** Searches for the last second that has the date in the zone, whatever its clocks do that day. */
function endOfDay(date: string, { timeZone }: ScheduleOptions): Date {
  const utc = new Date(`${date}T00:00:00Z`);
  if (utc.toJSON()?.slice(0, 10) !== date) {
    throw badField("end", `is "${date}": give a Date, or a date such as "2027-03-31"`);
  }
  let local: Intl.DateTimeFormat;
  try {
    local = new Intl.DateTimeFormat("en-US", { timeZone: timeZone || "UTC", dateStyle: "medium" });
  } catch {
    throw badField("timeZone", `is "${timeZone}": give a name such as Europe/Berlin`);
  }
  let [within, after] = [utc.getTime() - DAY, utc.getTime() + 2 * DAY];
  while (after - within > 1000) {
    const middle = within + 1000 * Math.floor((after - within) / 2000);
    if (Date.parse(`${local.format(middle)} UTC`) > utc.getTime()) after = middle;
    else within = middle;
  }
  return new Date(within);
}

export function decodeSchedule(schedule: api.Schedule): ScheduleInfo {
  const { id, spec, paused, plan = "", status = {} } = schedule;
  return {
    id,
    operation: spec?.job?.operation ?? "",
    cron: spec?.cron ?? "",
    timeZone: spec?.timeZone ?? "",
    paused: paused ?? false,
    nextTimes: (status.nextTimes ?? []).map((time) => new Date(time)),
    runs: (status.runs ?? []).map((run) => ({
      fireTime: new Date(run.fireTime),
      kind: wire.decodeEnum("RUN_KIND_", run.kind),
      jobId: run.jobId ?? "",
      state: run.state ? wire.decodeEnum<JobState>("JOB_STATE_", run.state) : undefined,
    })),
    submitted: Number(status.submitted ?? 0),
    skipped: Number(status.skipped ?? 0),
    missed: Number(status.missed ?? 0),
    rejection: status.refusal ?? "",
    plan,
  };
}

/** The handle of a schedule. */
export class Schedule {
  readonly #channel: Channel;
  readonly #tenant: string;

  /** @internal */
  constructor(channel: Channel, tenant: string, readonly id: string) {
    this.#channel = channel;
    this.#tenant = tenant;
  }

  /** Fetches the schedule with its next fire times and its recent runs. */
  async info(options?: CallOptions): Promise<ScheduleInfo> {
    return decodeSchedule((await this.#call("ScheduleService/GetSchedule", {}, options)).schedule);
  }

  /** Fire times during the pause are skipped. */
  async pause(options?: CallOptions): Promise<void> {
    await this.#call("ScheduleService/PauseSchedule", {}, options);
  }

  async resume(options?: CallOptions): Promise<void> {
    await this.#call("ScheduleService/ResumeSchedule", {}, options);
  }

  /** Submits the job now, and resolves with its id. `force` overrides the overlap policy. */
  async run(options?: CallOptions & { force?: boolean }): Promise<string> {
    const { force, ...rest } = { ...options };
    const request = { force, requestId: randomUUID() };
    return (await this.#call("ScheduleService/RunSchedule", request, rest)).jobId;
  }

  /**
   * Starts submitting jobs for past fire times, and resolves with their number. `again` includes
   * those that already had a job.
   */
  async backfill(period: { start: Date; end?: Date; again?: boolean }, options?: CallOptions) {
    checkOptions("a backfill", period, { start: true, end: true, again: true });
    const request = {
      startTime: wire.encodeTime("start", period.start),
      endTime: wire.encodeTime("end", period.end),
      again: period.again,
      requestId: randomUUID(),
    };
    const { backfill } = await this.#call("ScheduleService/BackfillSchedule", request, options);
    return Number(backfill?.total ?? 0);
  }

  /** Keeps the jobs that it has submitted. */
  async delete(options?: CallOptions): Promise<void> {
    await this.#call("ScheduleService/DeleteSchedule", {}, options);
  }

  #call<P extends api.Procedure>(to: P, fields: object, options?: CallOptions) {
    return this.#channel.call(this.#tenant, to, { id: this.id, ...fields }, options);
  }
}
