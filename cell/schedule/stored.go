package schedule

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/fairlead/fairlead/cell"
)

// Releases up to 0.18.0 read two kinds of expression differently from the parser: a range with a
// bound outside its field, and a step over weekdays that wrap around, which counted Sunday as both
// 7 and 0. A record does not say which release wrote it. NewCalendar therefore rejects every
// expression on which the readings differ, so a stored one always has the old meaning.

// StoredCalendar is [NewCalendar] for a stored expression, whose fire times must not change.
func StoredCalendar(t Times) (Calendar, error) {
	if err := t.check(); err != nil {
		return Calendar{}, err
	}

	stored := t.Cron
	t.Cron = Respell(stored)
	c, err := parseCalendar(t)
	if t.Cron != stored {
		c.warning = cmp.Or(c.warning, fmt.Sprintf(
			"the cron expression %q fires as %q; write that instead, as a new schedule must",
			stored, t.Cron))
	}
	return c, err
}

// Respell returns an expression that has the fire times of a stored one, and that [NewCalendar]
// accepts. It returns a plain or an invalid expression unchanged.
func Respell(stored string) string {
	if len(stored) > CronBytesMax {
		return stored
	}

	respelled := rewriteFields(stored, func(fields []string) []string {
		return withWeekdaysListed(withinBounds(fields), daysPerWeek+1)
	})
	if respelled == stored {
		return stored
	}

	meant, err := parseCalendar(Times{Cron: respelled})
	if err != nil {
		return stored
	}

	// Only the weekdays can differ if the parser accepts both.
	plain, err := parseCalendar(Times{Cron: stored})
	if err == nil && plain.fields.Dow == meant.fields.Dow {
		return stored
	}
	return respelled
}

// checkSpelling rejects a new expression that would have other fire times once it is stored.
func checkSpelling(expression string) error {
	stored := Respell(expression)
	if stored == expression {
		return nil
	}

	if _, err := parseCalendar(Times{Cron: expression}); err != nil {
		return fault("cron", fmt.Sprintf("is %.60q, which has a value outside its field", expression),
			fmt.Sprintf("write %q", stored))
	}

	plain := rewriteFields(expression, func(fields []string) []string {
		return withWeekdaysListed(fields, daysPerWeek)
	})
	return fault("cron",
		fmt.Sprintf("is %.60q, whose step can count Sunday once or twice", expression),
		fmt.Sprintf("list the days: write %q to count it once, or %q for the days of an existing "+
			"schedule with this expression", plain, stored))
}

// rewriteFields applies rewrite to the five fields of an expression, or to the weekdays of one such
// as "@every 2w on mon,thu at 09:00". If no field changes, it keeps the case and the spaces too.
func rewriteFields(expression string, rewrite func(fields []string) []string) string {
	words := strings.Fields(strings.ToLower(expression))
	rewritten := slices.Clone(words)
	switch {
	case len(words) == 6 && words[0] == "@every" && words[2] == "on":
		rewritten[3] = rewrite([]string{"*", "*", "*", "*", words[3]})[weekdayField]
	case len(words) == weekdayField+1 && words[0] != "@every":
		rewritten = rewrite(words)
	}

	if slices.Equal(rewritten, words) {
		return expression
	}
	return strings.Join(rewritten, " ")
}

// withWeekdaysListed replaces each step over weekdays that wrap around, such as fri-mon/2, with its
// days. A week of eight values has Sunday at both ends.
func withWeekdaysListed(fields []string, values int) []string {
	weekdays := cronFields()[weekdayField]
	var items []string
	for item := range strings.SplitSeq(fields[weekdayField], ",") {
		span, stepText, _ := strings.Cut(item, "/")
		startText, endText, _ := strings.Cut(span, "-")
		start, startErr := weekdays.value(startText)
		end, endErr := weekdays.value(endText)
		step, stepErr := strconv.Atoi(stepText)
		if cmp.Or(startErr, endErr, stepErr) != nil || start <= end || !accepts(weekdayField, item) {
			items = append(items, item)
			continue
		}

		for day := start; day <= end+values; day += step {
			if name := weekdayName(day % values); !slices.Contains(items, name) {
				items = append(items, name)
			}
		}
	}
	return append(slices.Clone(fields[:weekdayField]), strings.Join(items, ","))
}

// withinBounds rewrites the ranges that wrap around from a value outside their field, such as the
// hours 24-6, which mean 0-6.
func withinBounds(fields []string) []string {
	kinds, rewritten := cronFields(), slices.Clone(fields)
	for field, text := range fields {
		var items []string
		for item := range strings.SplitSeq(text, ",") {
			switch wrapped, empty := kinds[field].wrapStart(item); {
			case empty:
			case wrapped != item && accepts(field, wrapped):
				items = append(items, wrapped)
			default:
				items = append(items, kinds[field].wrapEnd(item))
			}
		}
		switch {
		case len(items) > 0:
			rewritten[field] = strings.Join(items, ",")
		case (field == dateField || field == weekdayField) &&
			!isWildcard(rewritten[dateField]) && !isWildcard(rewritten[weekdayField]):
			rewritten[field] = "*" // either day field may match, so the other one decides
		}
	}

	// A step that has become the first item must not make a date match both day fields.
	for _, field := range []int{dateField, weekdayField} {
		rest, starred := strings.CutPrefix(rewritten[field], "*")
		if starred && rest != "" && fields[field][0] != '*' {
			rewritten[field] = "?" + rest
		}
	}
	return rewritten
}

// isWildcard reports whether a day field requires dates to match the other day field too.
func isWildcard(field string) bool {
	items := strings.Split(field, ",")
	listsAll := slices.Contains(items, "*") || slices.Contains(items, "?")
	return listsAll || strings.HasPrefix(field, "*")
}

// wrapEnd replaces the end of a range with the field's highest value if it precedes the lowest.
func (f cronField) wrapEnd(item string) string {
	span, _, _ := strings.Cut(item, "/")
	start, endText, _ := strings.Cut(span, "-")
	if end, err := strconv.Atoi(endText); err != nil || end != f.lowest-1 || end < 0 {
		return item
	}
	return start + "-" + strconv.Itoa(f.highest) + item[len(span):]
}

// wrapStart moves the start of a range into the field if it follows the highest value. It reports
// whether the range then starts after its end, and so selects nothing.
func (f cronField) wrapStart(item string) (wrapped string, empty bool) {
	span, _, hasStep := strings.Cut(item, "/")
	startText, endText, hasEnd := strings.Cut(span, "-")
	start, err := strconv.Atoi(startText)
	if err != nil || start <= f.highest || (!hasEnd && !hasStep) {
		return item, false
	}

	start -= f.highest - f.lowest + 1
	if !hasEnd {
		endText = strconv.Itoa(f.highest)
	}
	if end, err := f.value(endText); err == nil && end <= f.highest && start > end {
		return item, true
	}
	return strconv.Itoa(start) + item[len(startText):], false
}

// LimitOffset shortens an offset that reaches a later fire time, as earlier releases could choose
// one, and reports whether it did.
func (s *Schedule) LimitOffset(now cell.Instant) bool {
	window := s.spreadWindow(now)
	if window == 0 || s.Offset < window {
		return false
	}
	s.Offset %= window
	return true
}
