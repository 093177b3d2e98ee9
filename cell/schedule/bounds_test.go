package schedule

import "testing"

// Stored schedules can have these expressions, so they must keep their fire times.
func TestRangeBeyondItsFieldWrapsAround(t *testing.T) {
	for given, same := range map[string]string{
		"0 24-6 * * *":      "0 0-6 * * *",
		"0 12,25-6/2 * * *": "0 1,3,5,12 * * *",
		"0 12,30-2 * * *":   "0 12 * * *",
		"60/15 * * * *":     "*/15 * * * *",
		"*/60 24-6 * * *":   "0 0-6 * * *",
		"0 0 32-4 * *":      "0 0 1-4 * *",
		"0 0 25-0 * *":      "0 0 25-31 * *",
		"0 0 25-0/9 * *":    "0 0 25 * *",
		"0 0 1 nov-0 *":     "0 0 1 11,12 *",
		"0 0 1 13-feb *":    "0 0 1 1,2 *",
		"0 0 * * 8-3":       "0 0 * * sun-wed",
	} {
		t.Run(given, func(t *testing.T) { checkSameTimes(t, given, same) })
	}
}

func TestValueBeyondItsFieldIsRejected(t *testing.T) {
	for _, cron := range []string{
		"0 24 * * *", "0 18-24 * * *", "0 24-25 * * *", "0 30-2 * * *", "0 0 0-5 * *", "0 0 0-0 * *",
		"0 0 1 13-0 *", "0 0 1 16-feb *",
	} {
		if _, err := NewCalendar(Times{Cron: cron}); err == nil {
			t.Errorf("%s is accepted", cron)
		}
	}
}

func TestStepOverAWeekendCountsSundayOnce(t *testing.T) {
	checkSameTimes(t, "0 0 * * fri-tue/2", "0 0 * * fri,sun,tue")
}
