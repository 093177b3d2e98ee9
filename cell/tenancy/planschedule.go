package tenancy

import (
	"cmp"
	"strings"
)

// PlanSchedules holds the definitions of a plan's schedules, as an encoded StoredPlanSchedules
// message. It is a string so that == compares policies and tenants can share one copy. A nonzero
// value needs [cell.Level6].
type PlanSchedules string

// Limits of a plan's schedules. A change is sent to every tenant of the plan, so they are small.
const (
	PlanSchedulesMax       = 16
	PlanSchedulesBytesMax  = 8 << 10
	PlanScheduleIDBytesMax = 100
)

// TimeZone is the name of an IANA time zone, or empty for none. Package timezone checks that it
// exists. A nonzero value needs [cell.Level6].
type TimeZone string

const timeZoneBytesMax = 64

// ParseTimeZone reads a zone's name, or "none". It returns a *[cell.FieldError] naming field.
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
