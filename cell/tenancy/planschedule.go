package tenancy

import (
	"strings"
)

// PlanSchedules holds the definitions of a plan's schedules, as an encoded StoredPlanSchedules
// message. It is a string so that == compares policies and tenants can share one copy.
type PlanSchedules string

// Limits of a plan's schedules. A change is sent to every tenant of the plan, so they are small.
const (
	PlanSchedulesMax       = 16
	PlanSchedulesBytesMax  = 8 << 10
	PlanScheduleIDBytesMax = 100
)

// TimeZone is the name of an IANA time zone, or empty for none. Package timezone checks that it
// exists.
type TimeZone string

const timeZoneBytesMax = 64

// parseTimeZone reads a zone's name, or "none".
func parseTimeZone(field, text string) (string, error) {
	if text == None {
		return "", nil
	}
	invisible := func(r rune) bool { return r <= ' ' || r > '~' }
	if len(text) > timeZoneBytesMax || strings.ContainsFunc(text, invisible) {
		return text, notA(field, text, "a time zone",
			"use an IANA time zone name, such as Europe/Berlin or UTC")
	}
	return text, nil
}
