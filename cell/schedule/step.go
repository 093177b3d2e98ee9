package schedule

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	cron "github.com/netresearch/go-cron"
)

// cronField describes one of the five fields of an expression.
type cronField struct {
	lowest, highest int

	names  string // of its values from the lowest, separated by spaces
	unit   string // of its values, in the plural
	suffix string // of that unit in @every; empty if it has none
	period string // after which its values start again
	size   int    // the units in a period; 0 if that varies
}

func cronFields() [5]cronField {
	return [...]cronField{
		{lowest: 0, highest: 59, unit: "minutes", suffix: "m", period: "hour", size: 60},
		{lowest: 0, highest: 23, unit: "hours", suffix: "h", period: "day", size: 24},
		{lowest: 1, highest: 31, unit: "days", suffix: "d", period: "month"},
		{
			lowest: 1, highest: 12, unit: "months", period: "year", size: 12,
			names: "jan feb mar apr may jun jul aug sep oct nov dec",
		},
		{
			lowest: 0, highest: 7, unit: "days", suffix: "d", period: "week", size: 7,
			names: "sun mon tue wed thu fri sat",
		},
	}
}

// withoutLargeSteps replaces each range whose step passes its end, such as */60, with its first
// value. That is its meaning in a crontab, but the parser rejects it. The warning is about the
// first such step that differs from the real interval.
func withoutLargeSteps(parser cron.Parser, fields []string) (rewritten []string, warning string) {
	kinds := cronFields()
	if len(fields) != len(kinds) {
		return fields, ""
	}

	rewritten = make([]string, len(fields))
	for field, text := range fields {
		items := strings.Split(text, ",")
		for i, item := range items {
			span, stepText, _ := strings.Cut(item, "/")
			step, err := strconv.Atoi(stepText)
			if err != nil || step < 2 {
				continue
			}

			// The parser knows the size of a range, which may have names or wrap around.
			if accepts(parser, field, item) || !accepts(parser, field, span+"/1") {
				continue
			}
			items[i], _, _ = strings.Cut(span, "-")
			if items[i] == "*" || items[i] == "?" {
				items[i] = strconv.Itoa(kinds[field].lowest)
			}
			warning = cmp.Or(warning, kinds[field].stepWarning(item, step))
		}
		rewritten[field] = strings.Join(items, ",")
	}
	return rewritten, warning
}

// stepWarning describes an item whose step passes the end of its range. It is empty if the step
// equals the field's period, as in */60, because the item then means what it says.
func (f cronField) stepWarning(item string, step int) string {
	if step == f.size {
		return ""
	}

	text := fmt.Sprintf("the cron step %q selects only its first value, so it repeats every %s, "+
		"not every %d %s", item, f.period, step, f.unit)
	if f.suffix != "" {
		text += fmt.Sprintf(`; for that interval, use "@every %d%s"`, step, f.suffix)
	}
	return text
}

// Warning describes a step of the expression that differs from the real interval, or is empty.
func (c Calendar) Warning() string { return c.warning }

// accepts reports whether an item is valid in the field with the given index.
func accepts(parser cron.Parser, field int, item string) bool {
	fields := []string{"*", "*", "*", "*", "*"}
	fields[field] = item
	_, err := parser.Parse(strings.Join(fields, " "))
	return err == nil
}
