package schedule

import (
	"strconv"
	"strings"

	cron "github.com/netresearch/go-cron"
)

// withoutLargeSteps replaces each range whose step passes its end, such as */60, with its first
// value. That is its meaning in a crontab, but the parser rejects it.
func withoutLargeSteps(parser cron.Parser, fields []string) []string {
	lowest := [...]string{"0", "0", "1", "1", "0"}
	if len(fields) != len(lowest) {
		return fields
	}

	rewritten := make([]string, len(fields))
	for field, text := range fields {
		items := strings.Split(text, ",")
		for i, item := range items {
			span, step, _ := strings.Cut(item, "/")
			if n, err := strconv.Atoi(step); err != nil || n < 2 {
				continue
			}

			// The parser knows the size of a range, which may have names or wrap around.
			if accepts(parser, field, item) || !accepts(parser, field, span+"/1") {
				continue
			}
			items[i], _, _ = strings.Cut(span, "-")
			if items[i] == "*" || items[i] == "?" {
				items[i] = lowest[field]
			}
		}
		rewritten[field] = strings.Join(items, ",")
	}
	return rewritten
}

// accepts reports whether an item is valid in the field with the given index.
func accepts(parser cron.Parser, field int, item string) bool {
	fields := []string{"*", "*", "*", "*", "*"}
	fields[field] = item
	_, err := parser.Parse(strings.Join(fields, " "))
	return err == nil
}
