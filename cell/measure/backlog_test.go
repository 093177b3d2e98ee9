package measure

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
)

// stretch is a time in which one part holds up a lane, whose wait changes by growth in each second.
type stretch struct {
	part    cell.WaitPart
	seconds int
	growth  float64
}

// accountAfter returns a lane's account after some stretches. Its oldest job saw the latest ones.
func accountAfter(target time.Duration, stretches ...stretch) cause.Account {
	f := newLeader(func(c *Config) { c.Objectives[1].Within = target })
	f.c.Ready(batch("acme"), start)

	var past []cell.WaitPart
	var wait float64
	for _, s := range stretches {
		for range s.seconds {
			past, wait = append(past, s.part), wait+s.growth
			sample := LaneSample{Ready: 100, Running: 2}
			for _, part := range past[len(past)-int(wait):] {
				sample.Oldest.Parts[part] += time.Second
			}
			f.lanes["acme"] = sample
			f.pass(time.Second)
		}
	}
	return new(f.standing("acme")).Account()
}

func TestTheTimeBeyondTheTargetDecidesWhoIsResponsible(t *testing.T) {
	const short, long = 5 * time.Second, time.Minute
	own := func(seconds int) stretch { return stretch{cell.WaitKey, seconds, 1} }
	outage := func(seconds int) stretch { return stretch{cell.WaitNoWorker, seconds, 1} }
	move := stretch{cell.WaitSuspended, 40, 1}
	const tenant, platform, both = "the tenant", "the platform", "the tenant and the platform"

	for name, c := range map[string]struct {
		target    time.Duration
		stretches []stretch
		want      string
	}{
		"a burst before an outage":    {short, []stretch{own(8), outage(65)}, platform},
		"most of the wait is its own": {long, []stretch{own(55), outage(20)}, platform},
		"the outage came first":       {long, []stretch{outage(50), own(25)}, platform},
		"a brief outage in an import": {long, []stretch{own(100), outage(10), own(50)}, tenant},
		"neither is clear":            {short, []stretch{own(60), outage(40)}, both},
		"a key catches up":            {short, []stretch{move, {cell.WaitKey, 100, -0.25}}, platform},
		"a key falls behind":          {short, []stretch{move, own(120)}, tenant},
		"a backlog levels off": {
			short, []stretch{move, {cell.WaitKey, 32, -1}, {cell.WaitKey, 600, 0}}, tenant,
		},
		"the last jobs of an import": {
			long, []stretch{own(200), outage(10), {cell.WaitKey, 148, -1}}, tenant,
		},
	} {
		if a := accountAfter(c.target, c.stretches...); a.ResponsibleText() != c.want {
			t.Errorf("%s: got %s for %s, want %s", name, a.ResponsibleText(), a.Parts.Text(), c.want)
		}
	}
}

func TestADivisionAddsUpToTheWait(t *testing.T) {
	a := accountAfter(time.Minute, stretch{cell.WaitKey, 30, 1}, stretch{cell.WaitNoWorker, 60, 1})
	near := func(got, want cause.Part) bool {
		return got.Cause == want.Cause && max(got.Seconds-want.Seconds, want.Seconds-got.Seconds) < 3
	}

	want := cause.Parts{{Cause: cause.NoWorker, Seconds: 60}, {Cause: cause.ConcurrencyKey, Seconds: 30}}
	if !slices.EqualFunc(a.Parts, want, near) {
		t.Errorf("got %s, want %s", a.Parts.Text(), want.Text())
	}
}

func TestMoveIsNotBlamedForTheWaitOfACopy(t *testing.T) {
	for before, want := range map[time.Duration]cause.Reason{
		0: cause.Move, time.Second: cause.ConcurrencyKey,
	} {
		f := newLeader(nil)
		f.c.Ready(batch("acme"), start.Add(-time.Hour))
		f.lanes["acme"] = LaneSample{Ready: 9, Oldest: cell.Wait{Parts: cell.WaitParts{
			cell.WaitUnknown: before, cell.WaitSuspended: time.Hour, cell.WaitKey: time.Minute,
		}}}
		f.pass(time.Second)

		if got := f.standing("acme").Now.Cause; got != want {
			t.Errorf("copied after %v: %v, want %v", before, got, want)
		}
	}
}

func TestATenantThatIsDeletedDuringARoundLeavesEveryCharge(t *testing.T) {
	f := newLeader(nil)
	f.run("whale", "mail", 0, time.Second)
	f.c.Ready(batch("acme"), start.Add(-time.Hour))
	f.lanes["acme"] = LaneSample{Ready: 9, Oldest: waitFor(cell.WaitKey, time.Hour)}
	f.pass(time.Second)
	ledger := &f.c.byID["acme"].lanes[1].lateness.backlog.ledger
	minor := cause.Diagnosis{Cause: cause.Neighbour, Neighbour: "whale"}
	ledger.Charge(cause.Account{Diagnosis: minor}, 1)

	f.c.Advance(f.c.now.Add(time.Second))
	r := f.c.BeginRound()
	r.Prepare()
	for r.Collect() {
	}
	f.c.Forget("whale")
	r.Decide()
	for r.Apply() {
	}

	if kept := fmt.Sprintf("%+v", *ledger); strings.Contains(kept, "whale") {
		t.Errorf("the ledger is %s", kept)
	}
}
