package schedule

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
)

// withoutLargeSteps replaces each range whose step passes its end, such as */60, with its first
// value. That is its meaning in a crontab, but the parser rejects it. The warning is about the
// first such step that differs from the real interval.
func withoutLargeSteps(fields []string) (rewritten []string, warning string) {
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
			if accepts(field, item) || !accepts(field, span+"/1") {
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

// Warning describes an expression that does not mean what it seems to, or is empty.
func (c Calendar) Warning() string { return c.warning }
