package compare

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/ledger"
	"github.com/fairlead/fairlead/e2e/users"
	"github.com/fairlead/fairlead/e2e/users/testbed"
)

var (
	oldBinary = flag.String("compare.old", "", "the old binary; the last release by default")
	newBinary = flag.String("compare.new", "", "the new binary; this tree by default")
	timed     = flag.Bool("compare.timed", false,
		"also compare waits, and check promises about time")
	seeds = users.Seeds{1, 3}
	days  users.Seeds // none by default, because only their waits can differ
)

// stalledMax is the time for which a busy machine may stop the users. Beyond it, their jobs meet
// different troubles in each cluster.
const stalledMax = 10 * time.Second

// rounds is how often in a row a finding must occur. Each further round is played only while some
// finding has occurred in all earlier ones.
const rounds = 3

func TestMain(m *testing.M) {
	flag.Var(&seeds, "compare.seeds", "the seeds to play, such as 3,10-20")
	flag.Var(&days, "compare.days", "the seeds of the steady days to play")
	harness.SetParallel(2) // seeds, each with three clusters that mostly wait
	os.Exit(harness.Main(m, nil))
}

func TestNoTenantFaresWorse(t *testing.T) {
	harness.NeedCluster(t)
	harness.NeedSignals(t)
	b := testbed.Binaries{Old: *oldBinary, New: *newBinary}
	if b.Old == "" {
		b.Old = harness.Released(t)
	}
	if b.New == "" {
		b.New = harness.Binary(t)
	}

	for _, seed := range seeds {
		t.Run(fmt.Sprint("seed-", seed), func(t *testing.T) {
			t.Logf("to repeat: make compare SEEDS=%d DAYS=", seed)
			comparePlan(t, func() *users.Plan { return users.Generate(seed) }, b)
		})
	}
	for _, seed := range days {
		t.Run(fmt.Sprint("day-", seed), func(t *testing.T) {
			t.Logf("to repeat: make compare SEEDS= DAYS=%d", seed)
			comparePlan(t, func() *users.Plan { return users.SteadyDay(seed) }, b)
		})
	}
}

// comparePlan reports the findings that recur in every round. Each cluster gets its own copy of the
// plan from generate.
func comparePlan(t *testing.T, generate func() *users.Plan, b testbed.Binaries) {
	t.Parallel()
	plan := generate()
	t.Log(plan)
	b.OldFirst = plan.Seed%2 == 0

	found := round(t, generate, b)
	for n := 1; n < rounds && len(found) > 0; n++ {
		t.Log("playing the seed again, to tell these findings from chance:")
		for _, f := range found {
			t.Log(f.text)
		}
		again := round(t, generate, b)
		found = slices.DeleteFunc(found, func(f finding) bool {
			return !slices.ContainsFunc(again, f.same)
		})
	}

	for _, f := range found {
		t.Errorf("seed %d, in each of %d rounds: %s", plan.Seed, rounds, f.text)
	}
}

// A finding is a difference from the old cluster, or a broken promise.
type finding struct {
	// subject is the same whenever the finding recurs.
	subject, text string
}

func newFinding(cluster, subject string, details fmt.Stringer) finding {
	return finding{cluster + " " + subject, fmt.Sprintf("in the %s cluster, %v", cluster, details)}
}

func (f finding) same(o finding) bool { return f.subject == o.subject }

// round plays a seed on the three clusters, and returns the findings that are not intended. The
// clusters run at the same time, so that a busy machine slows them alike.
func round(t *testing.T, generate func() *users.Plan, b testbed.Binaries) []finding {
	var before, after, mixed outcome
	var clusters sync.WaitGroup
	clusters.Go(func() { before = play(t, "old", generate(), testbed.Binaries{Old: b.Old}) })
	clusters.Go(func() { after = play(t, "new", generate(), testbed.Binaries{New: b.New}) })
	clusters.Go(func() { mixed = play(t, "mixed", generate(), b) })
	clusters.Wait()

	findings, intended := slices.Concat(after.breaches, mixed.breaches), intentions(t)
	add := func(cluster string, d Difference) {
		f := newFinding(cluster, d.New.Tenant+" "+string(d.Measure), d)
		if i := slices.IndexFunc(intended, func(in Intention) bool { return in.Covers(d) }); i >= 0 {
			t.Logf("intended: %s. %s", f.text, intended[i].Reason)
		} else {
			findings = append(findings, f)
		}
	}
	for _, d := range Worse(before.fares, after.fares, *timed) {
		add("new", d)
	}

	// A mixed cluster may behave like either release.
	belowNew := Worse(after.fares, mixed.fares, *timed)
	for _, d := range Worse(before.fares, mixed.fares, *timed) {
		if slices.ContainsFunc(belowNew, func(o Difference) bool {
			return o.Measure == d.Measure && o.New.Tenant == d.New.Tenant
		}) {
			add("mixed", d)
		}
	}
	return findings
}

// An outcome is the result of one cluster.
type outcome struct {
	fares    []ledger.Fare
	breaches []finding
}

// play plays a seed on one cluster and checks its promises.
func play(t *testing.T, name string, plan *users.Plan, b testbed.Binaries) (o outcome) {
	t.Run(name, func(t *testing.T) {
		history, err := users.Run(t.Context(), plan, testbed.Start(t, plan.Site, b), *timed)
		if err != nil {
			t.Fatal(err)
		}
		if history.Stalled <= stalledMax {
			o.fares = ledger.Fares(history)
		} else {
			report := t.Logf
			if *timed {
				report = t.Errorf
			}
			report("this cluster cannot be compared: the machine stalled for %v", history.Stalled)
		}

		verdict := ledger.Check(history)
		for _, breach := range verdict.Breaches {
			switch {
			case b.Old != "" && (b.New == "" || breach.Promise.Unreleased):
				// Nobody can fix the old release any more.
			case *timed:
				t.Error(breach)
			default:
				// The users cannot see every way in which a busy machine disturbs a cluster.
				o.breaches = append(o.breaches, newFinding(name, breach.Promise.Name, breach))
			}
		}
		t.Logf("broken cases by promise: %v", verdict.Broken)
	})
	return o
}

func intentions(t *testing.T) []Intention {
	t.Helper()
	text, err := os.ReadFile("intended.txt")
	if err != nil {
		t.Fatal(err)
	}
	list, err := ParseIntentions(string(text))
	if err != nil {
		t.Fatalf("intended.txt: %v", err)
	}
	return list
}
