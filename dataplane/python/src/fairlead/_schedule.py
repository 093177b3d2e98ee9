"""Cron schedules. The coroutines run on the network thread, for both kinds of client."""

from __future__ import annotations

import logging
import secrets
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import date, datetime, time, timezone
from typing import Any, Literal, get_args
from zoneinfo import ZoneInfo

from . import _wire as wire
from ._channel import Call
from ._errors import AlreadyExists, bad_field
from ._job import JobSpec, to_message
from ._wire import Duration, Message

log = logging.getLogger("fairlead")

Overlap = Literal["skip", "queue", "allow", "cancel"]
CatchUp = Literal["none", "one", "all"]


class Schedule:
    """A job that the server submits at set times."""

    def __init__(
        self,
        id: str,
        job: JobSpec[Any],
        *,
        cron: str | None = None,
        every: Duration | None = None,
        every_days: int | None = None,
        every_weeks: int | None = None,
        weekdays: Sequence[str] | None = None,
        local_time: str | None = None,
        at: datetime | None = None,
        time_zone: str = "",
        start: datetime | None = None,
        end: datetime | date | None = None,
        overlap: Overlap | None = None,
        catch_up: CatchUp | None = None,
        catch_up_window: Duration | None = None,
        spread: Duration | None = None,
    ) -> None:
        """Describe a schedule. Give one of cron, every, every_days, every_weeks and at.

        Args:
            job: It cannot have a key, a batch, dependencies or a webhook.
            cron: Five crontab fields, or a shortcut such as "@daily".
            every: A fixed interval in whole seconds.
            every_days: A number of calendar days, counted from `start` or the schedule's creation.
            every_weeks: The same in weeks.
            weekdays: The days of those weeks, such as ["mon", "thu"].
            local_time: The time of day for every_days and every_weeks, such as "09:00".
            at: The only fire time.
            time_zone: The IANA name of the zone for cron and local_time; UTC by default.
            start: No fire time is earlier.
            end: No fire time is later. A date includes that whole day in the time zone.
            overlap: What happens while the previous job is unfinished; "skip" by default.
            catch_up: Which missed fire times get a job after an outage; "one" by default.
            catch_up_window: How late such a job may be; a day by default.
            spread: Lets the server delay jobs by up to this long, to smooth its load.
        """
        if sum(when is not None for when in (cron, every, every_days, every_weeks, at)) != 1:
            problem = "needs exactly one of cron, every, every_days, every_weeks and at"
            raise bad_field("schedule", problem)
        cron = _calendar_interval(every_days, every_weeks, weekdays, local_time) or cron
        if end is not None and not isinstance(end, datetime):
            end = _end_of_day(end, time_zone)
        if every is not None:
            cron = "@every " + wire.encode_duration("every", every).replace(".000000", "")
        self.id = id
        self._spec: Message = {"job": to_message(job), "cron": cron or "", "timeZone": time_zone}
        for name, field, moment in (
            ("at", "at", at),
            ("start", "startTime", start),
            ("end", "endTime", end),
        ):
            if moment is not None:
                self._spec[field] = wire.encode_time(name, moment)
        if overlap is not None:
            self._spec["overlap"] = _choice("overlap", overlap, Overlap)
        if catch_up is not None:
            self._spec["catchUp"] = _choice("catch_up", catch_up, CatchUp)
        if catch_up_window is not None:
            self._spec["catchUpWindow"] = wire.encode_positive("catch_up_window", catch_up_window)
        if spread is not None:
            self._spec["spread"] = wire.encode_duration("spread", spread)


def _calendar_interval(
    days: int | None, weeks: int | None, weekdays: Sequence[str] | None, local_time: str | None
) -> str | None:
    if weekdays and weeks is None:
        raise bad_field("weekdays", "needs every_weeks")
    if weeks is not None and weekdays is not None and not weekdays:
        raise bad_field("weekdays", "is empty: give at least one day, or None")
    if (days is None and weeks is None) != (local_time is None):
        raise bad_field("local_time", 'goes with every_days or every_weeks, as in "09:00"')
    if local_time is None:
        return None
    names = weekdays if isinstance(weekdays, str) else ",".join(weekdays or ())
    interval = f"{days}d" if weeks is None else f"{weeks}w"
    return f"@every {interval}{names and ' on '}{names} at {local_time}"


def _end_of_day(day: date, time_zone: str) -> datetime:
    if not isinstance(day, date):
        raise bad_field("end", f"is {day!r:.60}: give a date, or a datetime with a time zone")
    try:
        zone = ZoneInfo(time_zone) if time_zone else timezone.utc
    except (KeyError, ValueError, OSError):
        remedy = "check the name, install tzdata, or give the end as a datetime"
        raise bad_field("time_zone", f"is {time_zone!r:.60}, which is unknown: {remedy}") from None
    return datetime.combine(day, time(23, 59, 59, fold=1), zone)


@dataclass(frozen=True)
class ScheduleInfo:
    """A schedule's state when the server answered."""

    id: str
    operation: str
    cron: str
    time_zone: str
    paused: bool
    next_times: list[datetime]
    """The next five fire times, or only one in a listing."""
    submitted: int
    skipped: int
    missed: int
    rejection: str
    """Why the schedule's job is currently rejected, or empty."""
    plan: str = ""
    """The plan that defines the schedule, or empty for the tenant's own."""


async def put(call: Call, schedule: Schedule) -> ScheduleInfo:
    request = {"id": schedule.id, "spec": schedule._spec}
    try:
        answer = await call("ScheduleService/CreateSchedule", request)
    except AlreadyExists:
        answer = await call("ScheduleService/UpdateSchedule", request)

    if warning := answer["schedule"].get("status", {}).get("warning"):
        log.warning("schedule %s: %s", schedule.id, warning)
    return _decode(answer["schedule"])


async def act(call: Call, verb: str, schedule_id: str) -> ScheduleInfo:
    return _decode((await call(f"ScheduleService/{verb}Schedule", {"id": schedule_id}))["schedule"])


async def delete(call: Call, schedule_id: str) -> None:
    await call("ScheduleService/DeleteSchedule", {"id": schedule_id})


async def run(call: Call, schedule_id: str, force: bool) -> Message:
    request = {"id": schedule_id, "requestId": secrets.token_hex(16), "force": force}
    return await call("ScheduleService/RunSchedule", request)


async def list_all(call: Call) -> list[ScheduleInfo]:
    found: list[ScheduleInfo] = []
    request: Message = {"pageSize": wire.BATCH_ITEMS_MAX, "pageToken": ""}
    while request["pageToken"] is not None:
        page = await call("ScheduleService/ListSchedules", request)
        found += map(_decode, page.get("schedules", ()))
        request["pageToken"] = page.get("nextPageToken")
    return found


def _choice(field: str, value: str, options: Any) -> str:
    if value not in get_args(options):
        raise bad_field(field, f"is {value!r}: give one of {', '.join(get_args(options))}")
    return f"{field}_{value}".upper()


def _decode(schedule: Message) -> ScheduleInfo:
    spec, status = schedule.get("spec", {}), schedule.get("status", {})
    return ScheduleInfo(
        id=schedule["id"],
        operation=spec.get("job", {}).get("operation", ""),
        cron=spec.get("cron", ""),
        time_zone=spec.get("timeZone", ""),
        paused=schedule.get("paused", False),
        next_times=list(filter(None, map(wire.decode_time, status.get("nextTimes", ())))),
        submitted=int(status.get("submitted", 0)),
        skipped=int(status.get("skipped", 0)),
        missed=int(status.get("missed", 0)),
        rejection=status.get("refusal", ""),
        plan=schedule.get("plan", ""),
    )
