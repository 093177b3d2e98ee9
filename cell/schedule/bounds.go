package schedule

import (
	"slices"
	"strconv"
	"strings"

	cron "github.com/netresearch/go-cron"
)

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
		if len(items) > 0 {
			rewritten[field] = strings.Join(items, ",")
		}
	}
	return rewritten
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
	end, err := strconv.Atoi(endText)
	if i := slices.Index(strings.Fields(f.names), endText); i >= 0 {
		end, err = f.lowest+i, nil
	}
	if err == nil && end <= f.highest && start > end {
		return item, true
	}
	return strconv.Itoa(start) + item[len(startText):], false
}
