package compare

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/e2e/ledger"
)

// alike returns tenants that have the same traits and fared the same.
func alike(tenants int, f ledger.Fare) []ledger.Fare {
	fares := make([]ledger.Fare, tenants)
	for i := range fares {
		fares[i] = f
		fares[i].Tenant = fmt.Sprint("tenant-", i)
		fares[i].Traits = []string{"few", "mail", "short"}
	}
	return fares
}

func TestWorse(t *testing.T) {
	type fare = ledger.Fare
	jobs := func(n int) ledger.Tally { return ledger.Tally{3: n} }
	failed := func(n, of int) fare { return fare{Jobs: of, Unsuccessful: jobs(n)} }
	rejected := func(n, of int) fare { return fare{Jobs: of - n, Rejected: jobs(n)} }
	waited := func(n int, wait time.Duration) fare {
		return fare{Jobs: n, Waits: slices.Repeat(ledger.Waits{wait}, n)}
	}

	for name, test := range map[string]struct {
		tenants int
		was, is fare
		want    Measure
	}{
		"failures":           {1, failed(4, 40), failed(12, 40), Failures},
		"failures by chance": {1, failed(4, 40), failed(7, 40), ""},
		"more jobs":          {1, failed(4, 40), failed(12, 120), ""},
		"the only job":       {1, failed(0, 1), failed(1, 1), Failures},
		"most of a few jobs": {1, failed(0, 3), failed(2, 3), Failures},
		"one of a few jobs":  {1, failed(0, 3), failed(1, 3), ""},
		"one job of each":    {8, failed(0, 3), failed(1, 3), Failures},

		"rejections":           {1, rejected(0, 40), rejected(4, 40), Rejections},
		"rejections by chance": {1, rejected(20, 40), rejected(24, 40), ""},
		"nothing accepted":     {1, rejected(0, 2), rejected(2, 2), Rejections},
		"even fewer accepted":  {1, rejected(80, 100), rejected(95, 100), Rejections},

		"evicted failures": {1, fare{}, fare{EvictedFailures: jobs(1)}, EvictedFailures},
		"evicted results":  {1, fare{}, fare{EvictedResults: jobs(1)}, EvictedResults},

		"calls":                {1, fare{Calls: 60}, fare{Calls: 120}, Calls},
		"calls by chance":      {1, fare{Calls: 60}, fare{Calls: 80}, ""},
		"calls that save jobs": {1, fare{Calls: 60, Unsuccessful: jobs(4)}, fare{Calls: 120}, ""},

		"waits":           {1, waited(20, time.Second), waited(20, 9*time.Second), Waits},
		"waits by chance": {1, waited(20, time.Second), waited(20, 5*time.Second), ""},
		"many waits":      {8, waited(20, time.Second), waited(20, 5*time.Second), Waits},

		"silence":           {1, fare{Wasted: 9, Reports: 6}, fare{Wasted: 9}, Reports},
		"nothing to report": {1, fare{Wasted: 9, Reports: 6}, fare{}, ""},
	} {
		var got Measure
		for _, d := range Worse(alike(test.tenants, test.was), alike(test.tenants, test.is)) {
			got += d.Measure
		}
		if got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func TestWorseComparesOnlyTheTenantsOfBothRuns(t *testing.T) {
	after := alike(3, ledger.Fare{})
	after[0].Calls = 900
	if got := Worse(alike(3, ledger.Fare{})[1:], after); got != nil {
		t.Errorf("got %v, want no difference", got)
	}
}
