package compare

import (
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/e2e/ledger"
)

const oneAttempt = "failures | mail, few | at most 4 jobs, each of 1 attempt"

// intend parses lines that lack their example and their reason.
func intend(t *testing.T, lines ...string) []Intention {
	t.Helper()
	const end = " | seed-1 | A reason.\n"
	list, err := ParseIntentions(strings.Join(lines, end) + end)
	if err != nil {
		t.Fatal(err)
	}
	return list
}

// differences compares tenants with ones that had 20 jobs each and no trouble.
func differences(tenants int, is ledger.Fare) []Difference {
	is.Jobs = 20
	return Worse(alike(tenants, ledger.Fare{Jobs: 20, Reports: 6}), alike(tenants, is))
}

func TestIntentionHasAConditionAndABound(t *testing.T) {
	failed := func(jobs ledger.Tally) ledger.Fare { return ledger.Fare{Unsuccessful: jobs} }
	slow := ledger.Fare{Waits: ledger.Waits{8 * time.Second}, Reports: 6}
	for name, test := range map[string]struct {
		line    string
		tenants int
		is      ledger.Fare
		want    bool
	}{
		"at the bound":      {oneAttempt, 1, failed(ledger.Tally{1: 4}), true},
		"over the bound":    {oneAttempt, 1, failed(ledger.Tally{1: 5}), false},
		"other jobs":        {oneAttempt, 1, failed(ledger.Tally{3: 4}), false},
		"other jobs too":    {oneAttempt, 1, failed(ledger.Tally{1: 4, 3: 4}), false},
		"another by chance": {oneAttempt, 1, failed(ledger.Tally{1: 4, 3: 1}), true},
		"a group":           {oneAttempt, 8, failed(ledger.Tally{1: 4}), true},
		"a group's others":  {oneAttempt, 8, failed(ledger.Tally{1: 4, 3: 1}), false},
		"another measure":   {oneAttempt, 1, ledger.Fare{Rejected: ledger.Tally{1: 4}}, false},
		"other tenants":     {"waits | mail, backlog | at most 8s", 1, slow, false},
		"a wait":            {"waits | mail | at most 8s", 1, slow, true},
		"a longer wait":     {"waits | mail | at most 7s", 1, slow, false},
		"calls":             {"calls | few | at most 30 calls", 1, ledger.Fare{Calls: 30}, true},
		"more calls":        {"calls | few | at most 30 calls", 1, ledger.Fare{Calls: 31}, false},
		"reports":           {"reports | few | at most 6 reports", 1, ledger.Fare{Wasted: 1}, true},
		"more reports":      {"reports | few | at most 5 reports", 1, ledger.Fare{Wasted: 1}, false},
	} {
		d := differences(test.tenants, test.is)[0]
		if got := intend(t, test.line)[0].Covers(d); got != test.want {
			t.Errorf("%s: got %v, want %v for %v", name, got, test.want, d)
		}
	}
}

func TestIntentionThatExcusesNothingIsUnused(t *testing.T) {
	list := intend(t, oneAttempt, "waits | mail | at most 8s", oneAttempt)
	found := differences(1, ledger.Fare{Unsuccessful: ledger.Tally{1: 4}})

	if got := Unused(list, "seed-1", found); !reflect.DeepEqual(got, list[1:]) {
		t.Errorf("got %+v, want all but the first line", got)
	}
	if got := Unused(list, "seed-2", nil); got != nil {
		t.Errorf("got %+v in a plan that is not their example", got)
	}
}

func TestMalformedIntentionsAreRejected(t *testing.T) {
	for line, want := range map[string]string{
		"failures | few | A reason.":                            "BOUND",
		"failures | | at most 4 jobs | seed-1 | A reason.":      "TRAITS",
		"speed | few | at most 4 jobs | seed-1 | A reason.":     "not a measure",
		"failures | few | any | seed-1 | A reason.":             "not a bound",
		"failures | few | at most 0 jobs | seed-1 | A reason.":  "not a bound",
		"failures | few | at most 4 calls | seed-1 | A reason.": "not a bound",
		"calls | few | at most 4 jobs | seed-1 | A reason.":     "not a bound",
		"waits | few | at most 4 | seed-1 | A reason.":          "not a bound",
		"waits | few | at most 4s | rainy-1 | A reason.":        "not a plan",
	} {
		_, err := ParseIntentions("# A comment.\n" + line)
		if err == nil || !strings.HasPrefix(err.Error(), "line 2: ") ||
			!strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want an error in line 2 with %q", line, err, want)
		}
	}
}

func TestIntentionsIgnoreAnEditorsHabits(t *testing.T) {
	want := intend(t, "#", oneAttempt)
	for _, end := range []string{"\n", "\r\n", "\r"} {
		got, err := ParseIntentions("\ufeff#" + end +
			"failures|mail,few\t|  at most 4\u00a0jobs, each of 1 attempt|seed-1|A reason. " + end)
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("with %q: got %+v, %v, want %+v", end, got, err, want)
		}
	}
}

func TestIntendedDifferencesAreInTheChangelog(t *testing.T) {
	text, err := os.ReadFile("../../docs/reference/changelog.md")
	if err != nil {
		t.Fatal(err)
	}
	changelog := strings.Join(strings.Fields(string(text)), " ")
	for _, in := range intentions(t) {
		t.Logf("%+v", in)
		if !strings.Contains(changelog, in.Reason) {
			t.Errorf("the changelog does not say: %s", in.Reason)
		}
	}
}
