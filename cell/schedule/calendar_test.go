package schedule

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
)

func instant(tb testing.TB, text string) cell.Instant {
	tb.Helper()
	t, err := time.Parse("2006-01-02 15:04 -0700", text)
	if err != nil {
		tb.Fatal(err)
	}
	return cell.InstantOf(t)
}

// location makes a zone from its POSIX rule, so that no test depends on the machine's database.
func location(tb testing.TB, name string) *time.Location {
	tb.Helper()
	rule := map[string]string{
		"UTC":                 "UTC0",
		"Europe/Berlin":       "CET-1CEST,M3.5.0,M10.5.0/3",
		"America/New_York":    "EST5EDT,M3.2.0,M11.1.0",
		"America/Havana":      "CST5CDT,M3.2.0/0,M11.1.0/1",
		"America/Santiago":    "<-04>4<-03>,M9.1.6/24,M4.1.6/24",
		"America/Sao_Paulo":   "<-03>3<-02>,M11.1.0/0,M2.3.0/0", // until 2019
		"Asia/Tokyo":          "JST-9",
		"Pacific/Kiritimati":  "<+14>-14",
		"Pacific/Pago_Pago":   "SST11",
		"Asia/Kathmandu":      "<+0545>-5:45",
		"Australia/Lord_Howe": "<+1030>-10:30<+11>-11,M10.1.0,M4.1.0",
	}[name]
	// RFC 8536: a header that declares one type and one byte of names, followed by both. The block
	// appears twice.
	block := "TZif2" + strings.Repeat("\x00", 15+4*4) + "\x00\x00\x00\x01\x00\x00\x00\x01" +
		strings.Repeat("\x00", 6+1)
	zone, err := time.LoadLocationFromTZData(name, []byte(block+block+"\n"+rule+"\n"))
	if err != nil || rule == "" {
		tb.Fatal(name, err)
	}
	return zone
}

func calendar(tb testing.TB, expression, zone string) Calendar {
	tb.Helper()
	c, err := NewCalendar(Times{Cron: expression, Zone: location(tb, zone), Created: origin})
	if err != nil {
		tb.Fatal(err)
	}
	return c
}

func TestFireTimes(t *testing.T) {
	for name, c := range map[string]struct{ cron, zone, after, want string }{
		"a time skipped by daylight saving": {
			"30 2 * * *", "Europe/Berlin", "2027-03-27 12:00 +0100",
			"03-28 03:00 +0200, 03-29 02:30 +0200",
		},
		"several skipped times fire once": {
			"*/20 2,3 * * *", "Europe/Berlin", "2027-03-27 12:00 +0100",
			"03-28 03:00 +0200, 03-28 03:20 +0200",
		},
		"a time repeated by daylight saving": {
			"30 2 * * *", "Europe/Berlin", "2027-10-30 12:00 +0200",
			"10-31 02:30 +0200, 11-01 02:30 +0100",
		},
		"asked within the repeated hour": {
			"30 2 * * *", "Europe/Berlin", "2027-10-31 02:10 +0100", "11-01 02:30 +0100",
		},
		"every hour follows real time in autumn": {
			"30 * * * *", "America/New_York", "2027-11-07 01:00 -0400",
			"11-07 01:30 -0400, 11-07 01:30 -0500, 11-07 02:30 -0500",
		},
		"and in spring": {
			"30 * * * *", "America/New_York", "2027-03-14 01:00 -0500",
			"03-14 01:30 -0500, 03-14 03:30 -0400",
		},
		"no midnight": {
			"@daily", "America/Sao_Paulo", "2018-11-03 12:00 -0300",
			"11-04 01:00 -0200, 11-05 00:00 -0200",
		},
		"half an hour is left out": {
			"15 2 * * *", "Australia/Lord_Howe", "2027-10-02 12:00 +1030", "10-03 02:30 +1100",
		},
		"the last day of a leap year": {
			"0 12 * * *", "Europe/Berlin", "2040-12-30 13:00 +0100",
			"12-31 12:00 +0100, 01-01 12:00 +0100",
		},
		"29 February after 2096": {
			"0 0 29 2 *", "UTC", "2096-03-01 00:00 +0000", "02-29 00:00 +0000",
		},
		"Thursday in capitals": {
			"0 9 * * THU", "UTC", "2027-01-01 00:00 +0000", "01-07 09:00 +0000",
		},
		"either day, as in crontab": {
			"0 0 13 * fri", "UTC", "2027-01-07 00:00 +0000", "01-08 00:00 +0000, 01-13 00:00 +0000",
		},
		"the last day": {"0 0 L * *", "UTC", "2027-02-01 00:00 +0000", "02-28 00:00 +0000"},
		"the last Friday": {
			"0 0 * * fri#L", "UTC", "2027-01-01 00:00 +0000", "01-29 00:00 +0000",
		},
		"the second Monday": {
			"0 0 * * mon#2", "UTC", "2027-01-01 00:00 +0000", "01-11 00:00 +0000",
		},
		"the nearest weekday": {
			"0 0 15W * *", "UTC", "2027-05-01 00:00 +0000", "05-14 00:00 +0000, 06-15 00:00 +0000",
		},
		"an interval before its origin": {
			"@every 7h", "UTC", "2026-12-31 12:00 +0000", "12-31 17:00 +0000, 01-01 00:00 +0000",
		},
	} {
		t.Run(name, func(t *testing.T) {
			calendar, at := calendar(t, c.cron, c.zone), instant(t, c.after)
			var got []string
			for range strings.Count(c.want, ",") + 1 {
				at = calendar.Next(at)
				got = append(got, at.Time().In(calendar.times.Zone).Format("01-02 15:04 -0700"))
			}
			if text := strings.Join(got, ", "); text != c.want {
				t.Errorf("got  %s\nwant %s", text, c.want)
			}
		})
	}
}

// The model walks a year in steps of 15 minutes, using only the local time.
func TestAYearAgreesWithTheLocalClock(t *testing.T) {
	const step = 15 * time.Minute
	for _, zone := range []string{
		"Europe/Berlin", "America/Santiago", "America/Havana", "Australia/Lord_Howe",
		"Asia/Kathmandu",
	} {
		for expression, matches := range map[string]func(time.Time) bool{
			"0 0 * * *":       func(t time.Time) bool { return t.Hour() == 0 && t.Minute() == 0 },
			"*/15 23,2 * * *": func(t time.Time) bool { return t.Hour() == 23 || t.Hour() == 2 },
			"45 1 * * sun": func(t time.Time) bool {
				return t.Weekday() == time.Sunday && t.Hour() == 1 && t.Minute() == 45
			},
		} {
			c := calendar(t, expression, zone)
			shown := func(at cell.Instant) time.Time {
				return at.Time().Add(time.Duration(offsetAt(at.Time().In(c.times.Zone))) * time.Second)
			}
			end, reached := origin.Add(365*24*time.Hour), shown(origin)
			var want, got []cell.Instant
			for at := origin.Add(step); at <= end; at = at.Add(step) {
				fires := false
				for local := shown(at); reached.Before(local); {
					reached = reached.Add(step)
					fires = fires || matches(reached)
				}
				if fires {
					want = append(want, at)
				}
			}
			for at := c.Next(origin); at <= end; at = c.Next(at) {
				got = append(got, at)
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s in %s: %d fire times, and %d by the model",
					expression, zone, len(got), len(want))
			}
		}
	}
}

func TestBadTimes(t *testing.T) {
	for want, times := range map[string]Times{
		"cron is missing":                  {},
		"at cannot be combined with cron":  {Cron: "@daily", At: origin},
		"at cannot be combined with start": {At: origin, Start: origin},
		"end_time is before":               {Cron: "@daily", Start: origin, End: origin - 1},
		`cron is "61 * * * *"`:             {Cron: "61 * * * *"},
		`cron is "* * * * * *"`:            {Cron: "* * * * * *"},
		`cron is " "`:                      {Cron: " "},
		"cron names a time zone":           {Cron: "CRON_TZ=UTC @daily"},
		`cron has the interval "1`:         {Cron: "@every 1500ms"},
		`cron has the interval ""`:         {Cron: "@every"},
		"cron has 513 bytes":               {Cron: strings.Repeat("1", CronBytesMax+1)},
	} {
		if _, err := NewCalendar(times); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%v; want %s", err, want)
		}
	}
	if err := (Rule{Calendar: calendar(t, "0 0 30 2 *", "UTC")}).Upcoming(origin); err == nil {
		t.Error("30 February has a next fire time")
	}
}

func TestLastWeekdayOfOtherSchedulersNamesOurs(t *testing.T) {
	for cron, want := range map[string]string{
		"0 9 * * 5L":     "for the last Friday of the month, write fri#L",
		"0 9 5L * *":     "fri#L",
		"0 9 ? * 1,FRIL": "fri#L",
		"0 9 * * 7L":     "sun#L",
		"0 9 * * 8L":     "write minute, hour",
		"0 9 * * -1L":    "write minute, hour",
	} {
		if _, err := NewCalendar(Times{Cron: cron}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", cron, err, want)
		}
	}
}

func FuzzCalendar(f *testing.F) {
	for _, seed := range []string{"*/5 22-2 L * fri#2", "@every 7d", "@yearly", "0 0 31W 2 *"} {
		f.Add(seed, int64(origin))
	}
	zone := calendar(f, "@daily", "America/Santiago").times.Zone
	f.Fuzz(func(t *testing.T, expression string, after int64) {
		c, err := NewCalendar(Times{Cron: expression, Zone: zone, Created: origin})
		if err != nil {
			if !errors.As(err, new(*cell.FieldError)) {
				t.Errorf("an error without a field: %v", err)
			}
			return
		}
		next := c.Next(cell.Instant(after))
		if next != 0 && (next <= cell.Instant(after) || c.Next(next-1) != next) {
			t.Errorf("Next(%d) = %d, but Next(%d) = %d", after, next, next-1, c.Next(next-1))
		}
	})
}
