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
		"0,120/30 * * * *":  "0 * * * *",
		"0 0 32-4 * *":      "0 0 1-4 * *",
		"0 0 25-0 * *":      "0 0 25-31 * *",
		"0 0 25-0/9 * *":    "0 0 25 * *",
		"0 0 1 nov-0 *":     "0 0 1 11,12 *",
		"0 0 1 13-feb *":    "0 0 1 1,2 *",
		"0 0 * * 8-3":       "0 0 * * sun-wed",
		"0 0 13 * 11-2":     "0 0 13 * *", // either day field may match, and one selects nothing
		"0 0 2,*/9 * 11-2":  "0 0 1,2,10,19,28 * *",
		"0 0 40-2 * mon":    "0 0 * * mon",
	} {
		t.Run(given, func(t *testing.T) { checkSameTimes(t, given, same) })
	}
}

func TestValueBeyondItsFieldIsRejected(t *testing.T) {
	for _, cron := range []string{
		"0 24 * * *", "0 18-24 * * *", "0 24-25 * * *", "0 30-2 * * *", "0 0 0-5 * *", "0 0 0-0 * *",
		"0 0 1 13-0 *", "0 0 1 16-feb *", "0 0 * * 11-2", "0 0 40-2 * ?", "0 0 40-2 * 11-2",
	} {
		if _, err := NewCalendar(Times{Cron: cron}); err == nil {
			t.Errorf("%s is accepted", cron)
		}
	}
}

// Stored schedules keep their days, although the parser counts Sunday once.
func TestStepOverAWeekendCountsSundayTwice(t *testing.T) {
	for given, same := range map[string]string{
		"fri-mon/2":       "fri,sun,mon",
		"FRI-TUE/2":       "fri,sun,mon",
		"7-3/2":           "sun,mon,wed",
		"sat-fri/7":       "sat,fri",
		"mon-sun/7":       "mon,sun",
		"wed#2,sat-1/2,4": "wed#2,sat,sun,thu",
		"fri-mon/5":       "fri",
		"fri-mon/1":       "fri,sat,sun,mon",
		"8-3/2":           "sun,tue",
		"1-7/2":           "mon,wed,fri,sun",
	} {
		t.Run(given, func(t *testing.T) { checkSameTimes(t, "0 0 * * "+given, "0 0 * * "+same) })
	}
}
