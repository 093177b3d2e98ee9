package compare

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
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
	intended  = flag.String("compare.intended", "intended.txt", "the list of intended differences")
	only      = flag.String("compare.only", "", "play only these plans, such as seed-3,outage-1")
	timed     = flag.Bool("compare.timed", false,
		"also compare health summaries, and check promises about time")
	seeds, days users.Seeds
)

// samplePlans are played unless a flag selects others. They all run at once.
const samplePlans = "seed-3,steady-2,outage-1"

const (
	// stalledMax is the time for which a busy machine may stop the users. Beyond it, their jobs meet
	// different troubles in each cluster.
	stalledMax = 10 * time.Second
	// waitsStalledMax is the same for waits, because a backlog outlasts the stall that caused it.
	waitsStalledMax = 2 * time.Second
)

// rounds is how often in a row a finding must occur. Each further round is played only while some
// finding has occurred in all earlier ones.
const rounds = 3

func TestMain(m *testing.M) {
	flag.Var(&seeds, "compare.seeds", "the seeds to play, such as 3,10-20")
	flag.Var(&days, "compare.days", "the seeds of the steady, outage, hang and crowded days to play")
	harness.SetParallel(3) // plans, whose clusters mostly wait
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

	// A machine can bear only two plans with many replicas or with a disk to fill.
	heavy := make(chan struct{}, 2)
	list := intentions(t)
	for _, name := range selectedPlans(list) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := comparison{name, b, list}
			if site := c.plan(t).Site; replicated(site) || site.DiskBytes > 0 {
				heavy <- struct{}{}
				defer func() { <-heavy }()
			}
			c.run(t)
		})
	}
}

func replicated(site users.Site) bool { return site.Cells[users.CellA] > 1 }

// selectedPlans returns the names of the plans that the flags select.
func selectedPlans(list []Intention) []string {
	if *only != "" {
		return strings.Split(*only, ",")
	}
	if len(seeds)+len(days) == 0 {
		return strings.Split(samplePlans, ",")
	}

	var names []string
	for _, seed := range seeds {
		names = append(names, fmt.Sprint("seed-", seed))
	}
	for _, seed := range days {
		for _, kind := range []string{"steady-", "outage-", "hang-", "crowded-"} {
			names = append(names, fmt.Sprint(kind, seed))
		}
	}
	for _, in := range list {
		if !slices.Contains(names, in.Example) {
			names = append(names, in.Example)
		}
	}
	return names
}

// A comparison plays one plan on two releases.
type comparison struct {
	name       string
	binaries   testbed.Binaries
	intentions []Intention
}

// plan returns a new copy, because clusters must not share one.
func (c comparison) plan(t *testing.T) *users.Plan {
	t.Helper()
	plan, err := planNamed(c.name)
	if err != nil {
		t.Fatal(err)
	}
	return plan
}

// run reports the findings that recur in every round.
func (c comparison) run(t *testing.T) {
	t.Logf("to repeat: make compare ARGS=-compare.only=%s\n%v", c.name, c.plan(t))

	found := c.round(t)
	for n := 1; n < rounds && len(found) > 0; n++ {
		t.Log("playing the plan again, to tell these findings from chance:")
		for _, f := range found {
			t.Log(f.text)
		}
		found = slices.DeleteFunc(c.round(t), func(f finding) bool {
			return !slices.ContainsFunc(found, f.same)
		})
	}

	for _, f := range found {
		t.Errorf("%s, in each of %d rounds: %s", c.name, rounds, f.text)
	}
}

// A finding is a difference from the old cluster, a broken promise or an unused intention.
type finding struct {
	// subject is the same whenever the finding recurs.
	subject, text string
}

func newFinding(cluster, subject string, details fmt.Stringer) finding {
	return finding{cluster + " " + subject, fmt.Sprintf("in the %s cluster, %v", cluster, details)}
}

func (f finding) same(o finding) bool { return f.subject == o.subject }

// round plays the plan once, and returns the findings that are not intended. The clusters run at
// the same time, so that a busy machine slows them alike.
func (c comparison) round(t *testing.T) []finding {
	var before, after, mixed outcome
	var clusters sync.WaitGroup
	b := c.binaries
	clusters.Go(func() { before = c.play(t, "old", testbed.Binaries{Old: b.Old}) })
	clusters.Go(func() { after = c.play(t, "new", testbed.Binaries{New: b.New}) })
	if plan := c.plan(t); replicated(plan.Site) {
		both := testbed.Binaries{Old: b.Old, New: b.New, OldFirst: plan.Seed%2 == 0}
		clusters.Go(func() { mixed = c.play(t, "mixed", both) })
	}
	clusters.Wait()

	if before.fares == nil || after.fares == nil {
		if breaches := slices.Concat(after.breaches, mixed.breaches); len(breaches) > 0 {
			return breaches
		}
		t.Skip("the releases were not compared, because a cluster stalled or did not start")
	}

	// A mixed cluster may behave like either release.
	inNew, belowNew := Worse(before.fares, after.fares), Worse(after.fares, mixed.fares)
	inMixed := slices.DeleteFunc(Worse(before.fares, mixed.fares), func(d Difference) bool {
		return !slices.ContainsFunc(belowNew, func(o Difference) bool {
			return o.Subject() == d.Subject()
		})
	})
	findings := slices.Concat(after.breaches, mixed.breaches,
		c.unintended(t, "new", after, inNew), c.unintended(t, "mixed", mixed, inMixed))

	for _, in := range Unused(c.intentions, c.name, slices.Concat(inNew, inMixed)) {
		text := fmt.Sprintf("line %d of %s excuses nothing: correct or delete it", in.Line, *intended)
		findings = append(findings, finding{text, text})
	}
	return findings
}

// unintended returns a finding for each difference that no intention covers.
func (c comparison) unintended(
	t *testing.T, cluster string, o outcome, differences []Difference,
) []finding {
	var findings []finding
	for _, d := range differences {
		if !*timed && (d.Measure == Reports || d.Measure == Waits && o.stalled > waitsStalledMax) {
			t.Logf("ignored, because the machine may be the cause: %v", d)
			continue
		}

		f := newFinding(cluster, d.Subject(), d)
		i := slices.IndexFunc(c.intentions, func(in Intention) bool { return in.Covers(d) })
		if i >= 0 {
			t.Logf("intended: %s. %s", f.text, c.intentions[i].Reason)
		} else {
			findings = append(findings, f)
		}
	}
	return findings
}

// An outcome is the result of one cluster.
type outcome struct {
	fares    []ledger.Fare
	breaches []finding
	stalled  time.Duration
}

// play plays the plan on one cluster and checks its promises.
func (c comparison) play(t *testing.T, name string, b testbed.Binaries) (o outcome) {
	t.Run(name, func(t *testing.T) {
		plan := c.plan(t)
		history, err := users.Run(t.Context(), plan, testbed.Start(t, plan.Site, b), *timed)
		if err != nil {
			t.Fatal(err)
		}

		o.stalled = history.Stalled
		if history.Stalled <= stalledMax {
			o.fares = ledger.Fares(history)
			t.Log(summary(o.fares))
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

// summary describes each kind of tenant, to show the differences within the margins too.
func summary(fares []ledger.Fare) string {
	var s strings.Builder
	for _, p := range groups(fares) {
		fmt.Fprintf(&s, "\n%v: %d jobs wait %v", p, p.jobs(), p.waits())
		for _, m := range measures() {
			if n := p.sum(m.count); n > 0 {
				fmt.Fprintf(&s, ", %d %s", n, m)
			}
		}
	}
	return s.String()
}

func intentions(t *testing.T) []Intention {
	t.Helper()
	text, err := os.ReadFile(*intended)
	if err != nil {
		t.Fatal(err)
	}
	list, err := ParseIntentions(string(text))
	if err != nil {
		t.Fatalf("%s: %v", *intended, err)
	}
	return list
}
