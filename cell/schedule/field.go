package schedule

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	cron "github.com/netresearch/go-cron"
)

// syntax is what the parser accepts.
const syntax = cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow | cron.Descriptor |
	cron.Extended

// The indexes of the two day fields.
const dateField, weekdayField = 2, 4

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

// value parses a number, or one of the field's names.
func (f cronField) value(text string) (int, error) {
	if i := slices.Index(strings.Fields(f.names), text); i >= 0 {
		return f.lowest + i, nil
	}
	return strconv.Atoi(text)
}

// weekdayName returns the name of a day from 0 to 7, both of which are Sunday.
func weekdayName(day int) string {
	return strings.Fields(cronFields()[weekdayField].names)[day%daysPerWeek]
}

// accepts reports whether an item is valid in the field with the given index.
func accepts(field int, item string) bool {
	fields := []string{"*", "*", "*", "*", "*"}
	fields[field] = item
	_, err := cron.MustNewParser(syntax).Parse(strings.Join(fields, " "))
	return err == nil
}

// remedyFor returns the advice for fields that the parser rejects.
func remedyFor(fields []string) string {
	if kinds := cronFields(); len(fields) == len(kinds) {
		// Other schedulers write the last Friday of the month as 5L.
		weekdays := kinds[weekdayField]
		for item := range strings.SplitSeq(fields[weekdayField]+","+fields[dateField], ",") {
			text, last := strings.CutSuffix(item, "l")
			day, err := weekdays.value(text)
			if last && err == nil && day >= 0 && day <= weekdays.highest {
				return fmt.Sprintf("for the last %v of the month, write %s#L as the day of week",
					time.Weekday(day%daysPerWeek), weekdayName(day))
			}
		}
	}

	return `write minute, hour, day of month, month and day of week, such as "30 2 * * mon-fri", ` +
		"or @hourly, @daily, @weekly, @monthly, @yearly or @every 10m"
}
