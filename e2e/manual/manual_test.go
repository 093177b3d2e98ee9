package manual_test

import (
	"testing"

	"github.com/fairlead/fairlead/e2e/manual"
)

func block(mark, text string) string {
	return "<!-- example: " + mark + " -->\n```text\n" + text + "\n```\n"
}

func TestMatches(t *testing.T) {
	for _, tc := range []struct {
		mark, printed string
		want          bool
	}{
		{"output", "acme\n  waited 1.5s and moved", true},
		{"output", "acme waited 20 ms and moved", false},
		{"sample", "acme waited 20 ms and moved", true},
		{"sample", "acme waited 20 ms and failed", false},
	} {
		all, _ := manual.Examples("page",
			block("run", "")+block(tc.mark, "acme waited 1.5s ... moved"))
		if got := all[0].Matches(tc.printed); got != tc.want {
			t.Errorf("%s matches %q: got %v", tc.mark, tc.printed, got)
		}
	}
}

func TestConsecutiveProgramsShareTheirOutput(t *testing.T) {
	page := block("terminal", "") + block("run", "") + block("run", "") + block("output", "done")
	all, _ := manual.Examples("page", page)
	for i, want := range []string{"", "done\n", "done\n"} {
		if all[i].Output != want {
			t.Errorf("example %d expects %q, want %q", i, all[i].Output, want)
		}
	}
}
