package report

import (
	"strings"
	"testing"
	"time"
)

func TestStarvedTenantDoesNotWaitLess(t *testing.T) {
	served := func(name string) Group {
		return Group{Name: name, Completed: 1, Wait: Quantiles{P95: time.Second}}
	}
	r := &Report{runs: []*Summary{
		{Policy: "fair", All: served("all"), Tenants: []Group{served("a"), served("b")}},
		{
			Policy: "fifo", All: served("all"),
			Tenants: []Group{served("a"), {Name: "b", Waiting: 1}},
		},
	}}
	if got := strings.Join(r.plainReading(), " "); !strings.Contains(got, "and 1 longer") {
		t.Errorf("the reading is %q", got)
	}
}
