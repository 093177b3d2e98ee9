package cell

import (
	"cmp"
	"strings"
)

// PlanSchedules holds the definitions of a plan's schedules, as an encoded StoredPlanSchedules
// message. It is a string so that == compares policies and tenants can share one copy. A nonzero
// value needs [Level6].
type PlanSchedules string

// Limits of a plan's schedules. A change is sent to every tenant of the plan, so they are small.
const (
	PlanSchedulesMax       = 16
	PlanSchedulesBytesMax  = 8 << 10
	PlanScheduleIDBytesMax = 100
)

// PlanSchedulePrefix starts the ID that a plan's schedule has among a tenant's schedules. [CheckID]
// rejects the slash, so no tenant's own schedule has such an ID.
const PlanSchedulePrefix = "plan/"

// CheckScheduleID returns a *[FieldError] unless s can identify one of a tenant's schedules, either
// its own or its plan's.
func CheckScheduleID(field, s string) error {
	return CheckID(field, strings.TrimPrefix(s, PlanSchedulePrefix))
}

// CheckNewTenantID returns a *[FieldError] for an ID that a new tenant must not get, because its
// author almost certainly meant all tenants. Existing tenants may have such an ID.
func CheckNewTenantID(field string, id TenantID) error {
	if id != "*" {
		return nil
	}
	return &FieldError{
		Field: field, Problem: `is "*", which is not a wildcard`,
		Remedy: "name one tenant; to run a job for every tenant, put a schedule on their plan " +
			"with fairlead schedule create --plan",
	}
}

// TimeZone is the name of an IANA time zone, or empty for none. Package timezone checks that it
// exists. A nonzero value needs [Level6].
type TimeZone string

const timeZoneBytesMax = 64

// ParseTimeZone reads a zone's name, or "none". It returns a *[FieldError] naming field.
func ParseTimeZone(field, text string) (TimeZone, error) {
	if text == None || text == "0" {
		return "", nil
	}
	return TimeZone(text), TimeZone(text).check(field)
}

func (z TimeZone) check(field string) error {
	invisible := func(r rune) bool { return r <= ' ' || r > '~' }
	if len(z) > timeZoneBytesMax || strings.ContainsFunc(string(z), invisible) {
		return notA(field, string(z), "a time zone",
			"use an IANA time zone name, such as Europe/Berlin or UTC")
	}
	return nil
}

// timeZoneValue implements value for [SettingTimeZone].
type timeZoneValue TimeZone

func (v *timeZoneValue) String() string { return cmp.Or(string(*v), "0") }

func (v *timeZoneValue) parse(field, text string) error {
	zone, err := ParseTimeZone(field, text)
	*v = timeZoneValue(zone)
	return err
}
