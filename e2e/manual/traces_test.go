package manual

import (
	"fmt"
	"math"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// The scorecard is rewritten by a test, so the benchmarks' summary of it would go stale unnoticed.
func TestBenchmarksQuoteTheScorecard(t *testing.T) {
	read := func(file string) string {
		page, err := os.ReadFile("../../" + file)
		if err != nil {
			t.Fatal(err)
		}
		return string(page)
	}
	scorecard := read("cell/sim/scorecard.md")

	const header = "| Percent of | Azure | LPC | LCG |\n|---|--:|--:|--:|\n"
	_, table, found := strings.Cut(read("docs/reference/benchmarks.md"), header)
	if !found {
		t.Fatal("the benchmarks have no table of real traces")
	}
	table, _, _ = strings.Cut(table, "\n\n")

	for row := range strings.SplitSeq(table, "\n") {
		score := strings.TrimSpace(strings.Split(row, "|")[1])
		want := "| " + score + " |"
		for _, system := range []string{"azure", "lpc", "lcg"} {
			want += fmt.Sprintf(" %.0f |", math.Round(balanced(t, scorecard, "real-"+system, score)))
		}
		if row != want {
			t.Errorf("the benchmarks have the row\n%s\nbut the scorecard says\n%s", row, want)
		}
	}
}

// balanced returns a score of the default policy.
func balanced(t *testing.T, scorecard, scenes, score string) float64 {
	t.Helper()
	prefix := regexp.QuoteMeta("| `" + scenes + "` | " + score + " | ")
	match := regexp.MustCompile(prefix + `\S+ \| (\S+)`).FindStringSubmatch(scorecard)
	if match == nil {
		t.Fatalf("the scorecard has no row %q for %s", score, scenes)
	}

	value, err := strconv.ParseFloat(match[1], 64)
	if err != nil {
		t.Fatal(err)
	}
	return value
}
