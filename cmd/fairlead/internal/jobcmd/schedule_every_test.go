package jobcmd

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestEveryFlagsChangeOnlyTheirPart(t *testing.T) {
	const cycle = "@every 2w on mon at 09:00"
	for _, c := range []struct{ current, flags, want, problem string }{
		{cycle, "--every 3w", "@every 3w on mon at 09:00", ""},
		{cycle, "--at 10:00", "@every 2w on mon at 10:00", ""},
		{cycle, "--on tue", "@every 2w on tue at 09:00", ""},
		{cycle, "--every 3d --on none", "@every 3d at 09:00", ""},
		{cycle, "--every 5s --at none", "@every 5s", ""},
		{cycle, "--at 2030-01-31", "", ""}, // a single run
		{cycle, "--spread 1m", "", ""},
		{cycle, "--every 3d", "", "whole weeks"},
		{cycle, "--every 5s", "", "days or weeks"},
		{"@every 2d", "--at 10:00", "@every 2d at 10:00", ""},
		{"@daily", "--on tue --at 10:00", "", "requires --every"},
		{"", "--every 2w --on mon", "", "requires --every and --at"},
		{"", "--every 2w --on mon --at 09:00", cycle, ""},
	} {
		cmd := &cobra.Command{}
		new(scheduleFlags).add(cmd)
		if err := cmd.ParseFlags(strings.Fields(c.flags)); err != nil {
			t.Fatal(err)
		}
		got, err := everyExpression(cmd, c.current)
		if got != c.want || (err != nil) != (c.problem != "") ||
			err != nil && !strings.Contains(err.Error(), c.problem) {
			t.Errorf("%q with %s: %q, %v", c.current, c.flags, got, err)
		}
	}
}
