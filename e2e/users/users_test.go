package users_test

import (
	"flag"
	"fmt"
	"os"
	"runtime/debug"
	"sync"
	"testing"
	"time"

	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/ledger"
	"github.com/fairlead/fairlead/e2e/simulated"
	"github.com/fairlead/fairlead/e2e/testenv"
	"github.com/fairlead/fairlead/e2e/users"
	"github.com/fairlead/fairlead/e2e/users/testbed"
)

// The seeds of a sample, a brief run and a full one. Eight consecutive seeds have every kind of
// fault, and the others add cases of the promises that seldom apply.
const sampleSeeds, briefSeeds, fullSeeds = "2", "1-8", "1-9,13,24,33"

var seeds users.Seeds

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // the clusters allocate heavily on a small live heap
	flag.Var(&seeds, "users.seeds", "the seeds to play, such as 3,10-20")
	os.Exit(harness.Main(m, nil))
}

// coverage adds up what the seeds exercised.
type coverage struct {
	mu                     sync.Mutex
	seeds                  int
	events, moments, cases map[string]int
}

func (c *coverage) add(h *ledger.History, v ledger.Verdict) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.seeds++
	for event, n := range h.Events {
		c.events[event] += n
	}
	for moment, n := range ledger.Moments(h) {
		c.moments[moment] += n
	}
	for promise, n := range v.Cases {
		c.cases[promise] += n
	}
}

func (c *coverage) check(t *testing.T, required bool) {
	var missing []string
	for _, event := range users.Events() {
		if c.events[event] == 0 {
			missing = append(missing, "the event "+event)
		}
	}
	for moment, n := range c.moments {
		if n == 0 {
			missing = append(missing, "the moment when "+moment)
		}
	}
	for _, p := range ledger.Promises() {
		if c.cases[p.Name] == 0 && !users.HasErrand(p.Name) {
			missing = append(missing, "a case of the promise "+p.Name)
		}
	}

	report := t.Logf
	if required && len(missing) > 0 {
		report = t.Errorf
	}
	report("events: %v\nmoments: %v\ncases: %v\nno seed had: %q",
		c.events, c.moments, c.cases, missing)
}

func TestPromisesAreKept(t *testing.T) {
	played := seeds
	if played == nil {
		testenv.NeedFull(t, "it simulates a busy cluster for each plan")
		if err := played.Set(testenv.Seeds(sampleSeeds, briefSeeds, fullSeeds)); err != nil {
			t.Fatal(err)
		}
	}

	covered := &coverage{
		events: map[string]int{}, moments: map[string]int{}, cases: map[string]int{},
	}
	t.Cleanup(func() {
		allSeeds := seeds == nil && testenv.Full() && !testenv.Brief()
		covered.check(t, allSeeds && covered.seeds == len(played))
	})
	for _, seed := range played {
		t.Run(fmt.Sprint("seed-", seed), func(t *testing.T) {
			t.Parallel()
			simulated.Test(t, func(t *testing.T) {
				play(t, users.Generate(seed).AddRarities(), covered)
			})
		})
	}
}

func TestPromisesAreKeptOnASteadyDay(t *testing.T) {
	if !testenv.Full() {
		t.Skip("set FAIRLEAD_FULL=1 to play the plan that make compare uses")
	}

	simulated.Test(t, func(t *testing.T) {
		plan := users.SteadyDay(1)
		c := testbed.Start(t, plan.Site, testbed.Binaries{})
		history, err := users.Run(t.Context(), plan, c, true)
		if err != nil {
			t.Fatal(err)
		}

		judge(t, history)
		t.Logf("the dominant tenant: %+v", ledger.Fares(history)[0])
	})
}

func TestPromisesAreKeptOnErrands(t *testing.T) {
	testenv.NeedFull(t, "it simulates a cluster for each upheaval")
	for _, u := range users.Upheavals() {
		t.Run(string(u), func(t *testing.T) {
			t.Parallel()
			simulated.Test(t, func(t *testing.T) {
				c := testbed.Start(t, u.Site(), testbed.Binaries{})
				history, err := users.Tour(t.Context(), u, c)
				if err != nil {
					t.Fatal(err)
				}
				judge(t, history)
				logFirstFailures(t, history.Probes)
			})
		})
	}
}

// logFirstFailures names every line of an errand that failed. A verdict has only one for each
// promise.
func logFirstFailures(t *testing.T, probes []ledger.Probe) {
	const failuresPerLine = 8
	logged := map[string]int{}
	for _, p := range probes {
		if p.Wrong != "" && logged[p.What] < failuresPerLine {
			logged[p.What]++
			t.Logf("at %v, %s: %s", p.At.Round(time.Millisecond), p.What, p.Wrong)
		}
	}
}

func judge(t *testing.T, history *ledger.History) ledger.Verdict {
	verdict := ledger.Check(history)
	for _, breach := range verdict.Breaches {
		t.Error(breach)
	}
	if len(verdict.Broken) > 0 {
		t.Logf("broken cases: %v", verdict.Broken)
	}
	return verdict
}

func play(t *testing.T, plan *users.Plan, covered *coverage) {
	t.Logf("to repeat: go test ./e2e/users -run 'Kept$' -users.seeds %d\n%v", plan.Seed, plan)
	history, err := users.Run(t.Context(), plan, testbed.Start(t, plan.Site, testbed.Binaries{}),
		true)
	if err != nil {
		t.Fatal(err)
	}
	covered.add(history, judge(t, history))
}
