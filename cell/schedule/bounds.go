package schedule

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	cron "github.com/netresearch/go-cron"
)

// The indexes of the two day fields.
const dateField, weekdayField = 2, 4

// withinBounds rewrites the ranges that wrap around from a value outside their field, such as the
// hours 24-6, which mean 0-6. The parser rejects them, but stored schedules can have them.
func withinBounds(parser cron.Parser, fields []string) []string {
	kinds := cronFields()
	if len(fields) != len(kinds) {
		return fields
	}

	rewritten := slices.Clone(fields)
	for field, text := range fields {
		var items []string
		for item := range strings.SplitSeq(text, ",") {
			switch wrapped, empty := kinds[field].wrapStart(item); {
			case empty:
			case wrapped != item && accepts(parser, field, wrapped):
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

// withWeekdaysListed replaces each step over weekdays that wrap around, such as fri-mon/2, with its
// days. Stored schedules count Sunday as both 7 and 0 there, but the parser counts it once.
func withWeekdaysListed(parser cron.Parser, fields []string) []string {
	kinds := cronFields()
	if len(fields) != len(kinds) {
		return fields
	}

	weekdays, items := kinds[weekdayField], strings.Split(fields[weekdayField], ",")
	for i, item := range items {
		span, stepText, _ := strings.Cut(item, "/")
		startText, endText, _ := strings.Cut(span, "-")
		start, startErr := weekdays.value(startText)
		end, endErr := weekdays.value(endText)
		step, stepErr := strconv.Atoi(stepText)
		if cmp.Or(startErr, endErr, stepErr) != nil || start <= end ||
			!accepts(parser, weekdayField, item) {
			continue
		}

		var days []string
		for day, values := start, weekdays.highest+1; day <= end+values; day += step {
			days = append(days, strconv.Itoa(day%values))
		}
		items[i] = strings.Join(days, ",")
	}
	return append(slices.Clone(fields[:weekdayField]), strings.Join(items, ","))
}

// value parses a number, or one of the field's names.
func (f cronField) value(text string) (int, error) {
	if i := slices.Index(strings.Fields(f.names), text); i >= 0 {
		return f.lowest + i, nil
	}
	return strconv.Atoi(text)
}
