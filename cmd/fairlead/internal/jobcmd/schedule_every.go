package jobcmd

import (
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
)

// everyParts returns the parts of "@every INTERVAL on WEEKDAYS at CLOCK" by the flags that set them.
// It returns no parts for any other expression.
func everyParts(expression string) map[string]string {
	parts, words := map[string]string{}, strings.Fields(strings.ToLower(expression))
	for ; len(words) >= 2 && (words[0] == "@every" || len(parts) > 0); words = words[2:] {
		parts[strings.TrimPrefix(words[0], "@")] = words[1]
	}
	return parts
}

// everyExpression returns the cron expression for --every, --on and --at, or "" if the flags do not
// describe an interval. Parts without a flag are taken from the current expression.
func everyExpression(cmd *cobra.Command, current string) (string, error) {
	value := func(flag string) string { return cmd.Flags().Lookup(flag).Value.String() }
	parts, given := everyParts(current), cmd.Flags().Changed
	_, notClock := time.Parse("15:04", value("at"))
	retimes := parts["every"] != "" && (notClock == nil || value("at") == tenancy.None)
	if !given("every") && !given("on") && !retimes {
		return "", nil
	}
	if value("at") == tenancy.None {
		delete(parts, "on")
	}
	for _, flag := range []string{"every", "on", "at"} {
		if value(flag) == tenancy.None && flag != "every" {
			delete(parts, flag)
		} else if given(flag) {
			parts[flag] = value(flag)
		}
	}
	every, hasEvery := parts["every"]
	weekdays, hasWeekdays := parts["on"]
	clock, hasClock := parts["at"]
	days := wholeDays(every)
	switch {
	case !hasEvery || hasWeekdays && !hasClock:
		return "", failure.Usagef("write it as --every 2w --on mon,thu --at 09:00",
			"--on requires --every and --at")
	case hasClock && !given("at") && days == 0:
		return "", failure.Usagef("add --at none to remove the time of day",
			"the schedule fires at %s, so --every must be in days or weeks", clock)
	case hasWeekdays && !given("on") && days%7 != 0:
		return "", failure.Usagef("add --on none to remove the weekdays",
			"the schedule fires on %s, so --every must be in whole weeks", weekdays)
	case hasWeekdays:
		return "@every " + every + " on " + strings.ReplaceAll(weekdays, ", ", ",") + " at " + clock, nil
	case hasClock:
		return "@every " + every + " at " + clock, nil
	case days != 0:
		every = strconv.FormatUint(days, 10) + "d"
	}
	if d, err := cell.ParseDuration(every); err == nil {
		every = cli.NewDuration(d).String() // equal intervals must give equal specs
	}
	return "@every " + every, nil
}

// wholeDays returns the days in an interval such as 3d or 2w, or 0.
func wholeDays(interval string) uint64 {
	for unit, days := range map[string]uint64{"d": 1, "w": 7} {
		number, ok := strings.CutSuffix(interval, unit)
		if n, err := strconv.ParseUint(number, 10, 16); ok && err == nil {
			return n * days
		}
	}
	return 0
}
