package schedule

import (
	"strings"
	"testing"
)

func TestStepBeyondItsRangeSelectsTheFirstValue(t *testing.T) {
	for given, same := range map[string]string{
		"*/60 * * * *":        "0 * * * *",
		"*/90 * * * *":        "0 * * * *",
		"0 */24 * * *":        "0 0 * * *",
		"30/30 9-17/12 * * *": "30 9 * * *",
		"5-10/6,*/20 * * * *": "0,5,20,40 * * * *",
		"0 22-2/5 * * *":      "0 22 * * *",
		"0 0 */31 */12 *":     "0 0 1 1 *",
		"0 0 * * */7":         "0 0 * * sun",
		"0 0 * * */8":         "0 0 * * sun",
		"0 0 * * MON-FRI/5":   "0 0 * * mon",
		"0 0 1-7 * */8":       "0 0 * * sun#1", // after an asterisk, both day fields must match
		"0 0 1-31/31 * sun":   "0 0 1 * sun",
	} {
		t.Run(given, func(t *testing.T) { checkSameTimes(t, given, same) })
	}
}

func checkSameTimes(t *testing.T, given, same string) {
	t.Helper()
	checkSameCalendar(t, calendar(t, given, "UTC"), calendar(t, same, "UTC"))
}

func checkSameCalendar(t *testing.T, got, want Calendar) {
	t.Helper()
	for at, n := origin, 0; n < 20; at, n = want.Next(at), n+1 {
		if got.Next(at) != want.Next(at) {
			t.Fatalf("fire time %d of %q is %v, want %v as for %q",
				n, got.times.Cron, got.Next(at), want.Next(at), want.times.Cron)
		}
	}
}

func TestLargeStepHidesNoMistake(t *testing.T) {
	for _, minute := range []string{"*/0", "*/-60", "*/x", "0-99/100", "60/60", "/60", "*/60/60"} {
		if _, err := NewCalendar(Times{Cron: minute + " * * * *"}); err == nil {
			t.Errorf("the minute %s is accepted", minute)
		}
	}
}

func TestStepBeyondItsRangeWarnsOfTheRealInterval(t *testing.T) {
	for cron, want := range map[string]string{
		"*/90 * * * *":      `every hour, not every 90 minutes; for that interval, use "@every 90m"`,
		"*/60 */36 * * *":   `every day, not every 36 hours; for that interval, use "@every 36h"`,
		"0 0 */45 * *":      `every month, not every 45 days; for that interval, use "@every 45d"`,
		"0 0 1 */18 *":      "every year, not every 18 months",
		"0 0 * * */14":      `every week, not every 14 days; for that interval, use "@every 14d"`,
		"15,30/30 * * * *":  `"30/30" selects only its first value, so it repeats every hour`,
		"0 9-17/12 * * *":   "every day, not every 12 hours",
		"0 0 * * MON-FRI/5": "every week, not every 5 days",
	} {
		if got := calendar(t, cron, "UTC").Warning(); !strings.Contains(got, want) {
			t.Errorf("%s has the warning %q, want %q", cron, got, want)
		}
	}
}

func TestStepThatMeansWhatItSaysHasNoWarning(t *testing.T) {
	for _, cron := range []string{
		"*/60 * * * *", "30/60 * * * *", "0 */24 * * *", "0 0 1 */12 *", "0 0 * * */7",
		"*/15 9-17/2 */2 * *", "@daily", "@every 90m", "@every 45d at 09:00",
	} {
		if got := calendar(t, cron, "UTC").Warning(); got != "" {
			t.Errorf("%s has the warning %q", cron, got)
		}
	}
}
