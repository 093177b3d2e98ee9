package schedule

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
)

// checkStoredTimes checks a stored expression, and the spelling that is offered in its place.
func checkStoredTimes(t *testing.T, stored, same string) {
	t.Helper()
	got, err := StoredCalendar(Times{Cron: stored, Created: origin})
	if err != nil {
		t.Fatal(err)
	}
	checkSameCalendar(t, got, calendar(t, same, "UTC"))
	checkSameTimes(t, Respell(stored), same)
}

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
		"0 0 40-2,*/9 * 1":  "0 0 1,10,19,28 * mon",
		"0 0 40-2 * mon":    "0 0 * * mon",
	} {
		t.Run(given, func(t *testing.T) { checkStoredTimes(t, given, same) })
	}
}

func TestValueBeyondItsFieldIsRejected(t *testing.T) {
	for _, cron := range []string{
		"0 24 * * *", "0 18-24 * * *", "0 24-25 * * *", "0 30-2 * * *", "0 0 0-5 * *", "0 0 0-0 * *",
		"0 0 1 13-0 *", "0 0 1 16-feb *", "0 0 * * 11-2", "0 0 40-2 * ?", "0 0 40-2 * 11-2",
	} {
		if _, err := StoredCalendar(Times{Cron: cron}); err == nil {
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
		t.Run(given, func(t *testing.T) { checkStoredTimes(t, "0 0 * * "+given, "0 0 * * "+same) })
	}

	checkStoredTimes(t, "@every 2w on sat-tue/2 at 09:00", "@every 2w on sat,sun,tue at 09:00")
}

func TestNewExpressionMustHaveOneMeaning(t *testing.T) {
	for cron, want := range map[string]string{
		"0 9 * * SAT-TUE/2":               `sat,mon" to count it once, or "0 9 * * sat,sun,tue"`,
		"@every 2w on fri-mon/2 at 09:00": `write "@every 2w on fri,sun at 09:00"`,
		"0 24-6 * * *":                    `write "0 0-6 * * *"`,
		"0 0 25-0 * *":                    `write "0 0 25-31 * *"`,
	} {
		if _, err := NewCalendar(Times{Cron: cron}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", cron, err, want)
		}
	}

	for _, days := range []string{"FRI-MON", "fri-mon/1", "mon-sun/2", "fri-mon/2,mon", "1-7/2"} {
		cron := "0 9 * * " + days
		if got := calendar(t, cron, "UTC").Warning(); got != "" || Respell(cron) != cron {
			t.Errorf("%s becomes %s, with the warning %q", cron, Respell(cron), got)
		}
	}
}

func TestStoredExpressionMayGrowBeyondTheLimit(t *testing.T) {
	stored := "0 0 " + strings.Repeat("25-0,", 100) + "1 * *"
	got, err := StoredCalendar(Times{Cron: stored})
	if err != nil {
		t.Fatal(err)
	}
	checkSameCalendar(t, got, calendar(t, "0 0 1,25-31 * *", "UTC"))
}

// oddExpression returns an expression whose ranges often wrap around or leave their field.
func oddExpression(r *rand.Rand) string {
	var fields []string
	for i, f := range cronFields() {
		value := func() string {
			if names := strings.Fields(f.names); len(names) > 0 && r.IntN(3) == 0 {
				return names[r.IntN(len(names))]
			}
			within := f.lowest + r.IntN(f.highest-f.lowest+1)
			return strconv.Itoa([]int{0, f.highest + within, within, within, within, within}[r.IntN(6)])
		}

		items := make([]string, 1+r.IntN(2))
		for k := range items {
			items[k] = []string{"*", "?", value(), value() + "-" + value()}[min(r.IntN(9), 3)]
			if r.IntN(2) == 0 {
				items[k] += "/" + strconv.Itoa(1+r.IntN(9))
			}
		}
		if i != dateField && i != weekdayField && r.IntN(4) > 0 {
			items = []string{[]string{"0", "9", "", "*"}[i]}
		}
		fields = append(fields, strings.Join(items, ","))
	}

	if r.IntN(8) == 0 {
		return "@every 2w on " + fields[weekdayField] + " at 09:00"
	}
	return strings.Join(fields, " ")
}

// The digest is that of the same fire times and rejections from NewCalendar of release 0.18.0.
func TestStoredExpressionsFireAsTheyWereWritten(t *testing.T) {
	const want = "5486d58070570c14ecdc77958c638496"

	r, digest := rand.New(rand.NewPCG(1, 2)), sha256.New()
	for range 2000 {
		times := Times{Cron: oddExpression(r), Created: origin}
		stored, err := StoredCalendar(times)
		fmt.Fprintln(digest, times.Cron, err == nil)
		if err != nil {
			continue
		}
		for at, n := origin, 0; n < 20; n++ {
			at = stored.Next(at)
			fmt.Fprintln(digest, int64(at))
		}

		checkSameCalendar(t, calendar(t, Respell(times.Cron), "UTC"), stored)
		if fresh, err := NewCalendar(times); err == nil {
			checkSameCalendar(t, fresh, stored)
		}
	}

	if got := fmt.Sprintf("%x", digest.Sum(nil)[:16]); got != want {
		t.Errorf("the digest is %s, want %s", got, want)
	}
}
