"use strict";
// Schedules, which submit a job at set times.
var __createBinding = (this && this.__createBinding) || (Object.create ? (function(o, m, k, k2) {
    if (k2 === undefined) k2 = k;
    var desc = Object.getOwnPropertyDescriptor(m, k);
    if (!desc || ("get" in desc ? !m.__esModule : desc.writable || desc.configurable)) {
      desc = { enumerable: true, get: function() { return m[k]; } };
    }
    Object.defineProperty(o, k2, desc);
}) : (function(o, m, k, k2) {
    if (k2 === undefined) k2 = k;
    o[k2] = m[k];
}));
var __setModuleDefault = (this && this.__setModuleDefault) || (Object.create ? (function(o, v) {
    Object.defineProperty(o, "default", { enumerable: true, value: v });
}) : function(o, v) {
    o["default"] = v;
});
var __importStar = (this && this.__importStar) || function (mod) {
    if (mod && mod.__esModule) return mod;
    var result = {};
    if (mod != null) for (var k in mod) if (k !== "default" && Object.prototype.hasOwnProperty.call(mod, k)) __createBinding(result, mod, k);
    __setModuleDefault(result, mod);
    return result;
};
Object.defineProperty(exports, "__esModule", { value: true });
exports.Schedule = exports.decodeSchedule = exports.encodeSchedule = void 0;
const node_crypto_1 = require("node:crypto");
const errors_1 = require("./errors");
const job_1 = require("./job");
const wire = __importStar(require("./wire"));
const OPTIONS = {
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
async function encodeSchedule(job, options) {
    (0, errors_1.checkOptions)("a schedule", options, OPTIONS);
    const { cron, every, everyDays, everyWeeks, at, end } = options ?? {};
    if ([cron, every, everyDays, everyWeeks, at].filter((x) => x !== undefined).length !== 1) {
        const names = "cron, every, everyDays, everyWeeks and at";
        throw (0, errors_1.badField)("options", `of a schedule need exactly one of ${names}`);
    }
    if (every !== undefined && !(every > 0 && every % 1000 === 0)) {
        throw (0, errors_1.badField)("every", `is ${every}: give milliseconds in steps of 1000`);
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
        job: await (0, job_1.toMessage)(job),
    };
}
exports.encodeSchedule = encodeSchedule;
function calendarInterval({ everyDays, everyWeeks, weekdays, localTime }) {
    if (weekdays && everyWeeks === undefined)
        throw (0, errors_1.badField)("weekdays", "needs everyWeeks");
    if (weekdays?.length === 0)
        throw (0, errors_1.badField)("weekdays", "is empty: give a day, or leave it out");
    if (((everyDays ?? everyWeeks) === undefined) !== (localTime === undefined)) {
        throw (0, errors_1.badField)("localTime", 'goes with everyDays or everyWeeks, as in "09:00"');
    }
    if (localTime === undefined)
        return undefined;
    const interval = everyWeeks === undefined ? `${everyDays}d` : `${everyWeeks}w`;
    return `@every ${interval}${weekdays?.length ? ` on ${weekdays}` : ""} at ${localTime}`;
}
const DAY = 86400000;
/** Searches for the last second that has the date in the zone, whatever its clocks do that day. */
function endOfDay(date, { timeZone }) {
    const utc = new Date(`${date}T00:00:00Z`);
    if (utc.toJSON()?.slice(0, 10) !== date) {
        throw (0, errors_1.badField)("end", `is "${date}": give a Date, or a date such as "2027-03-31"`);
    }
    let local;
    try {
        local = new Intl.DateTimeFormat("en-US", { timeZone: timeZone || "UTC", dateStyle: "medium" });
    }
    catch {
        throw (0, errors_1.badField)("timeZone", `is "${timeZone}": give a name such as Europe/Berlin`);
    }
    let [within, after] = [utc.getTime() - DAY, utc.getTime() + 2 * DAY];
    while (after - within > 1000) {
        const middle = within + 1000 * Math.floor((after - within) / 2000);
        if (Date.parse(`${local.format(middle)} UTC`) > utc.getTime())
            after = middle;
        else
            within = middle;
    }
    return new Date(within);
}
function decodeSchedule(schedule) {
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
            state: run.state ? wire.decodeEnum("JOB_STATE_", run.state) : undefined,
        })),
        submitted: Number(status.submitted ?? 0),
        skipped: Number(status.skipped ?? 0),
        missed: Number(status.missed ?? 0),
        rejection: status.refusal ?? "",
        plan,
    };
}
exports.decodeSchedule = decodeSchedule;
/** The handle of a schedule. */
class Schedule {
    id;
    #channel;
    #tenant;
    /** @internal */
    constructor(channel, tenant, id) {
        this.id = id;
        this.#channel = channel;
        this.#tenant = tenant;
    }
    /** Fetches the schedule with its next fire times and its recent runs. */
    async info(options) {
        return decodeSchedule((await this.#call("ScheduleService/GetSchedule", {}, options)).schedule);
    }
    /** Fire times during the pause are skipped. */
    async pause(options) {
        await this.#call("ScheduleService/PauseSchedule", {}, options);
    }
    async resume(options) {
        await this.#call("ScheduleService/ResumeSchedule", {}, options);
    }
    /** Submits the job now, and resolves with its id. `force` overrides the overlap policy. */
    async run(options) {
        const { force, ...rest } = { ...options };
        const request = { force, requestId: (0, node_crypto_1.randomUUID)() };
        return (await this.#call("ScheduleService/RunSchedule", request, rest)).jobId;
    }
    /**
     * Starts submitting jobs for past fire times, and resolves with their number. `again` includes
     * those that already had a job.
     */
    async backfill(period, options) {
        (0, errors_1.checkOptions)("a backfill", period, { start: true, end: true, again: true });
        const request = {
            startTime: wire.encodeTime("start", period.start),
            endTime: wire.encodeTime("end", period.end),
            again: period.again,
            requestId: (0, node_crypto_1.randomUUID)(),
        };
        const { backfill } = await this.#call("ScheduleService/BackfillSchedule", request, options);
        return Number(backfill?.total ?? 0);
    }
    /** Keeps the jobs that it has submitted. */
    async delete(options) {
        await this.#call("ScheduleService/DeleteSchedule", {}, options);
    }
    #call(to, fields, options) {
        return this.#channel.call(this.#tenant, to, { id: this.id, ...fields }, options);
    }
}
exports.Schedule = Schedule;
