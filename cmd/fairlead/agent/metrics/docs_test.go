package metrics

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
)

func readDoc(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile("../../../../docs/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func matches(pattern, text string) [][]string {
	return regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1)
}

func TestEveryMetricIsDocumented(t *testing.T) {
	families, err := newRegistry(fakeAgent{leads: true}.sources()).Gather()
	if err != nil {
		t.Fatal(err)
	}
	rows := map[string]string{} // without the unit, which must be there
	const row = "(?m)^. `(fairlead_\\w+)` \\| \\w[^|]* \\| (.*) \\|$"
	for _, m := range matches(row, readDoc(t, "MONITORING.md")) {
		rows[m[1]] = m[2]
	}
	for _, f := range families {
		var labels []string
		for _, l := range f.GetMetric()[0].GetLabel() {
			labels = append(labels, l.GetName())
		}
		name, kind := f.GetName(), strings.ToLower(f.GetType().String())
		want := fmt.Sprintf("%s | %s | %s", kind, strings.Join(labels, ", "), f.GetHelp())
		if strings.HasPrefix(name, "fairlead_") && rows[name] != want {
			t.Errorf("MONITORING.md lacks: | `%s` | UNIT | %s |", name, want)
		}
		delete(rows, name)
	}
	for name := range rows {
		t.Errorf("MONITORING.md lists %s, which no agent has", name)
	}
}

// That the queries parse is checked with promtool, in e2e/observe.
func TestQueriesNameRealSeries(t *testing.T) {
	series := map[string][]string{}
	for _, m := range matches(`(?m)^(fairlead_\w+)(.*)`, fakeAgent{leads: true}.scrape(t)) {
		series[m[1]] = append(series[m[1]], m[2])
	}
	for _, file := range []string{
		"alerts.yml", "dashboard.json", "keda.yml", "hpa.yml", "hpa-adapter.yml", "../OPERATIONS.md",
	} {
		text := strings.ReplaceAll(readDoc(t, "monitoring/"+file), `\"`, `"`)
		for _, selector := range matches(`(fairlead_\w+)(\{.*?\})?`, text) {
			all := strings.Join(series[selector[1]], "\n")
			if all == "" {
				t.Errorf("%s: no agent has %s", file, selector[1])
			}
			for _, m := range matches(`(\w+)[=!~]+"(.*?)"`, selector[2]) {
				for value := range strings.SplitSeq(m[2], "|") {
					want, _, _ := strings.Cut(m[1]+`="`+value+`"`, "$") // a variable is any value
					if !strings.Contains(all, want) {
						t.Errorf("%s: %s has no series with %s", file, selector[1], want)
					}
				}
			}
		}
	}
}

func TestEveryAlertHasARunbookAndATest(t *testing.T) {
	sections := map[string]string{}
	for section := range strings.SplitSeq(readDoc(t, "OPERATIONS.md"), "\n### ") {
		heading, text, _ := strings.Cut(section, "\n")
		sections[strings.ReplaceAll(strings.ToLower(heading), " ", "-")] = text
	}
	alerts, tests := readDoc(t, "monitoring/alerts.yml"), readDoc(t, "monitoring/alerts_test.yml")
	found := matches(`(?s)- alert: (\w+).*?runbook: docs/OPERATIONS.md#(\S+)`, alerts)
	if len(found) != strings.Count(alerts, "expr:") {
		t.Error("an alert has no runbook")
	}
	for _, m := range found {
		if !strings.Contains(sections[m[2]], "`"+m[1]+"`") {
			t.Errorf("OPERATIONS.md#%s is missing, or does not name %s", m[2], m[1])
		}
		if !strings.Contains(tests, "alertname: "+m[1]+"\n") {
			t.Errorf("alerts_test.yml never fires %s", m[1])
		}
	}
}
