package remedy

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/history/flight"
	"github.com/fairlead/fairlead/cell/history/scene"
	"github.com/fairlead/fairlead/cell/policy"
	"github.com/fairlead/fairlead/cell/sched"
	"github.com/fairlead/fairlead/cell/sim"
	"github.com/fairlead/fairlead/cell/sim/replay"
	"github.com/fairlead/fairlead/cell/sim/trace"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/e2e/testenv"
)

const start = cell.Instant(500_000 * time.Hour)

func batch(tenant string) cell.Lane {
	return cell.Lane{Tenant: cell.TenantID(tenant), Class: cell.ClassBatch}
}

// sceneAt returns a cell of workers with four slots each.
func sceneAt(now time.Duration, slots int64) *scene.Scene {
	return &scene.Scene{
		Time: start.Add(now), Sched: sched.DefaultConfig(), Objectives: tenancy.DefaultObjectives(),
		Workers: []scene.Workers{{
			Operations: []cell.Operation{"op"}, Classes: [2]bool{true, true},
			Count: slots / 4, Slots: slots,
		}},
	}
}

// recording records events into a digest.
type recording struct {
	*replay.Digest

	tb    testing.TB
	scene *scene.Scene
	block flight.Builder
	index uint64
}

func newRecording(tb testing.TB, s *scene.Scene) *recording {
	return &recording{tb: tb, scene: s, Digest: replay.NewDigest(s, start, s.Time)}
}

func (r *recording) add(events ...flight.Event) {
	slices.SortStableFunc(events, func(a, b flight.Event) int { return cmp.Compare(a.At, b.At) })
	for _, e := range events {
		r.index++
		r.block.Advance(flight.Position{Index: r.index, At: e.At})
		r.block.Add(&e)
		if r.block.Len() > 1<<16 {
			r.flush()
		}
	}
}

func (r *recording) flush() {
	if err := r.Add(r.block.Seal()); err != nil {
		r.tb.Fatal(err)
	}
}

// finish ends the recording of a period in which the leader found the given cause for all late
// tenants but hooli, whose lateness is its own.
func (r *recording) finish(found cause.Diagnosis) *Case {
	r.add(slotsAt(r.scene.Time.Sub(start), r.scene.Slots()))
	r.flush()
	c := &Case{Scene: r.scene, Work: r.Finish(), Pace: func() error { return nil }}

	recorded := map[cell.Lane]cause.Diagnosis{}
	for _, l := range r.Lanes {
		recorded[l.ID] = found
	}
	recorded[batch("hooli")] = cause.Diagnosis{Cause: cause.OwnVolume}

	c.Diagnosis = Diagnose(&r.Observed, Witness{Recorded: recorded})
	c.Held = c.Peak(&r.Observed)
	return c
}

func byHooli() cause.Diagnosis { return cause.Diagnosis{Cause: cause.Neighbour, Neighbour: "hooli"} }

func slotsAt(at time.Duration, n int64) flight.Event {
	return flight.Event{At: start.Add(at), Kind: flight.Slots, Amount: n}
}

// life returns the arrival, start and end of a job.
func life(tenant string, job int, ready, began, ended time.Duration) []flight.Event {
	e := flight.Event{Lane: batch(tenant), Operation: "op", Job: uint64(job)}
	all := []flight.Event{e, e, e}
	all[0].Kind, all[0].At = flight.Arrival, start.Add(ready)
	all[1].Kind, all[1].At, all[1].Ready = flight.Start, start.Add(began), ready-began
	all[2].Kind, all[2].At, all[2].Ran = flight.End, start.Add(ended), ended-began
	all[2].Flags, all[2].Outcome = flight.Final, uint8(engine.OutcomeSuccess)
	return all
}

// night is three hours of three steady tenants on 40 slots, and a flood of hooli's.
func night(seed uint64, slotsEach float64, flood int, run time.Duration) (jobs []sim.Job) {
	random := rand.New(rand.NewPCG(seed, 0))
	add := func(tenant string, at, run time.Duration) {
		jobs = append(jobs, sim.Job{
			Traits: &trace.Traits{
				Tenant: tenant, Cohort: tenant, Class: cell.ClassBatch, Operation: "op",
			},
			ID: len(jobs), Arrival: at.Round(time.Millisecond),
			Service: time.Duration(float64(run) * (0.9 + random.Float64()/5)).Round(time.Millisecond),
		})
	}
	for range flood {
		add("hooli", time.Minute, run)
	}
	const each = 3 * time.Minute
	for _, tenant := range []string{"acme", "initech", "umbrella"} {
		for at := 10 * time.Minute; at < 3*time.Hour; {
			at += time.Duration((0.5 + random.Float64()) * float64(each) / slotsEach)
			add(tenant, at, each)
		}
	}
	trace.Sort(jobs)
	return jobs
}

// simulate runs every job through the simulator, which shares only the scheduler with a trial.
func simulate(t *testing.T, jobs []sim.Job, r *Remedy) (events []flight.Event, late int64) {
	t.Helper()
	p := policy.Default()
	p.Tenants = r.Policies

	// In a Slice, reservations begin as lent out. A mitigation's are new, so they are held.
	s := &sim.Scenario{
		Name: "night", Jobs: jobs, Unit: cell.UnitSlotSeconds,
		Workers: []sim.Workers{{Slots: 40 + 4*int(r.Workers)}},
	}
	run, err := sim.Simulate(s, sim.PolicyOf("test", p), nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, x := range run.Records {
		events = append(events, life(x.Job.Tenant, x.Job.ID, x.Job.Arrival, x.Start, x.End)...)
		if x.Job.Tenant != "hooli" && x.Start-x.Job.Arrival > time.Minute {
			late++
		}
	}
	return events, late
}

func caseOf(t *testing.T, jobs []sim.Job, found cause.Diagnosis) (*Case, int64) {
	t.Helper()
	events, late := simulate(t, jobs, &Remedy{})
	r := newRecording(t, sceneAt(12*time.Hour, 40))
	r.add(events...)
	return r.finish(found), late
}

func compare(tb testing.TB, c *Case) (*Comparison, map[Kind]*Remedy) {
	tb.Helper()
	x, err := Compare(c)
	if err != nil {
		tb.Fatal(err)
	}
	byKind := map[Kind]*Remedy{}
	for _, r := range x.Remedies {
		byKind[r.Kind] = r
	}
	return x, byKind
}

func TestEachMitigationMatchesItsPrediction(t *testing.T) {
	var lateInAll int64
	bias := map[Kind]int64{}
	for seed := range uint64(3) {
		jobs := night(seed, 6, 140, 50*time.Minute)
		c, late := caseOf(t, jobs, byHooli())
		if c.Neighbour != "hooli" || len(c.Affected) != 3 ||
			c.Affected[0].Late+c.Affected[1].Late+c.Affected[2].Late != late {
			t.Fatalf("seed %d: %+v, want hooli to have made %d jobs late", seed, c.Diagnosis, late)
		}
		x, kinds := compare(t, c)
		if len(kinds) != int(RunningMaxAndWorkers)+1 || x.Remedies[0].Kind != RunningMax ||
			kinds[Weight].Helps {
			t.Errorf("seed %d: %v is the first of %d", seed, x.Remedies[0].Kind, len(kinds))
		}

		lateInAll += late
		for _, r := range x.Remedies {
			_, want := simulate(t, jobs, r)
			bias[r.Kind] += r.Late - want
			// Chance decides which tenant is idle when a slot frees up, and the effect lasts an
			// hour.
			if math.Abs(float64(r.Late-want)) > 0.5*float64(late) {
				t.Errorf("seed %d, %v: %d late jobs predicted, and %d are",
					seed, r.Kind, r.Late, want)
			}
		}
	}

	for kind, jobs := range bias {
		if max(jobs, -jobs) > lateInAll/5 {
			t.Errorf("%v: predictions are off by %d jobs in all, want at most %d",
				kind, jobs, lateInAll/5)
		}
	}
}

func TestOnlyMoreWorkersFixAShortage(t *testing.T) {
	c, _ := caseOf(t, night(1, 17, 0, 0), cause.Diagnosis{Cause: cause.TooFewWorkers})
	x, _ := compare(t, c)
	if best := x.Remedies[0]; c.Cause != cause.TooFewWorkers || best.Kind != Workers ||
		best.Workers != 3 || x.Remedies[1] != x.Nothing {
		t.Errorf("%v: %+v, then %v", c.Cause, best, x.Remedies[1].Kind)
	}
}

// backlogged forecasts a cell of eight slots that has run acme's backlog for three minutes.
func backlogged(t *testing.T, jobs, runningMax int64) *Case {
	t.Helper()
	const now, run, slots = 3 * time.Minute, 4 * time.Second, 8

	s := sceneAt(now, slots)
	p := s.Policy("acme")
	p.RunningMax = runningMax
	s.SetPolicy(p)

	queue := scene.Jobs{Lane: batch("acme"), Operation: "op", Since: start}
	events := []flight.Event{slotsAt(0, slots)}
	for i := range jobs {
		began := time.Duration(i/slots) * run
		all := life("acme", int(i), 0, began, began+run)
		if began+run > now {
			all = all[:1]
			queue.Count++
		}
		events = append(events, all...)
	}
	s.Queues = []scene.Jobs{queue}

	r := newRecording(t, s)
	r.add(events...)
	c := r.finish(cause.Diagnosis{Cause: cause.TooFewWorkers})
	c.Work = r.Forecast(c.Outlook(&r.Observed, start.Add(time.Minute)))
	return c
}

// The backlog takes 100 minutes, and the forecast covers ten, so most of it stays overdue.
func TestWorkersHelpABacklogThatOutlastsTheForecast(t *testing.T) {
	for name, c := range map[string]struct {
		runningMax int64
		helps      bool
	}{
		"the workers are short":  {0, true},
		"a cap leaves them idle": {9, false},
	} {
		x, kinds := compare(t, backlogged(t, 12_000, c.runningMax))
		r := kinds[Workers]
		if r.Helps != c.helps || (x.Remedies[0] == r) != c.helps || r.Kept != 0 {
			t.Errorf("%s: %v is first, and workers have %+v", name, x.Remedies[0].Kind, r)
		}
	}
}

func TestAFloodOfShortJobsAffectsNoOthers(t *testing.T) {
	c, _ := caseOf(t, night(1, 2, 5000, 20*time.Second), byHooli())
	if len(c.Affected) > 0 || !c.Own[batch("hooli")] {
		t.Errorf("%+v", c.Diagnosis)
	}
}

// With the average number of slots, no job would be late.
func TestAReplayFollowsTheSlots(t *testing.T) {
	const m = time.Minute
	events := []flight.Event{slotsAt(0, 40), slotsAt(10*m, 0), slotsAt(20*m, 40)}
	for i := range 5 {
		events = append(events, life("acme", i, 11*m, 20*m, 21*m)...)
	}
	r := newRecording(t, sceneAt(time.Hour, 40))
	r.add(events...)
	c := r.finish(cause.Diagnosis{Cause: cause.NoWorker})
	x, kinds := compare(t, c)
	if c.Cause != cause.NoWorker || x.Nothing.Late != 5 || x.Nothing.Longest != 9*m ||
		kinds[Workers].Late != 0 {
		t.Errorf("%v: %+v, with workers %+v", c.Cause, x.Nothing, kinds[Workers])
	}
}

// flooded is ten minutes in which hooli holds every slot with jobs of 20 minutes, and has ten
// million more. The jobs of the other tenants, which need 20 slots, all wait.
func flooded(tb testing.TB, jobs, tenants int) *Case {
	const now = 10 * time.Minute
	s := sceneAt(now, 40)
	long := scene.Jobs{
		Lane: batch("hooli"), Operation: "op", Count: 1e7, Since: start, Estimate: 12e8,
	}
	s.Queues, s.Running = []scene.Jobs{long}, slices.Repeat([]scene.Jobs{long}, 40)
	r, gap := newRecording(tb, s), now/time.Duration(jobs)
	for i := range 40 {
		r.add(life("hooli", i, 0, 0, 0)[:2]...)
	}
	for i := range jobs {
		tenant := fmt.Sprint("t", i%tenants)
		r.add(life(tenant, i, time.Duration(i)*gap, 0, 0)[0])
		if i < tenants {
			s.Queues = append(s.Queues, scene.Jobs{
				Lane: batch(tenant), Operation: "op", Count: int64(jobs / tenants), Since: start,
				Estimate: cell.Cost(20 * gap.Microseconds()),
			})
		}
	}
	c := r.finish(byHooli())
	if len(c.Work.Batches) > 100_000 || c.Neighbour != "hooli" {
		tb.Fatalf("%d batches; %v", len(c.Work.Batches), c.Diagnosis)
	}
	c.Work = r.Forecast(c.Outlook(&r.Observed, start))
	return c
}

func TestAForecastOfMillionsIsBounded(t *testing.T) {
	testenv.NeedFull(t, "it forecasts a large backlog")
	jobs := testenv.Size(600, 150_000)
	c, paces := flooded(t, jobs, 3), 0
	c.Pace = func() error {
		paces++
		return nil
	}
	x, kinds := compare(t, c)
	if paces*paceEvery > 20*2*stepsPerStart*replay.DefaultBounds().StartsMax {
		t.Errorf("about %d steps", paces*paceEvery)
	}
	// No slot is free for ten minutes, so only new ones help before that. More than twice the fleet is
	// not tried, so the incident may last somewhat longer.
	free, best := c.Work.From.Add(10*time.Minute), x.Remedies[0]
	if best.Workers == 0 || best.Kept == 0 || best.Kept > free.Add(time.Minute) ||
		kinds[RunningMax].Spells[0].To < free {
		t.Errorf("%+v; with a cap %+v", best, kinds[RunningMax])
	}
	stop := errors.New("stop")
	c.Pace = func() error { return stop }
	if _, err := Compare(c); !errors.Is(err, stop) {
		t.Errorf("stopped: %v", err)
	}
}

func TestNothingMoreIsRecommendedOnceACapIsEnough(t *testing.T) {
	testenv.NeedFull(t, "it compares all mitigations twice")
	c := flooded(t, 600, 3)
	p := c.Scene.Policy("hooli")
	p.RunningMax = 4
	c.Scene.SetPolicy(p)
	if x, _ := compare(t, c); x.Remedies[0].Workers == 0 {
		t.Errorf("ten minutes before the cap frees a slot: %v", x.Remedies[0].Kind)
	}
	c.Work.Running = c.Work.Running[:4]
	for i := range c.Work.Batches {
		if b := &c.Work.Batches[i]; !b.Expected {
			b.Jobs = 30
		}
	}
	if x, kinds := compare(t, c); x.Remedies[0] != x.Nothing || !kinds[Workers].Helps {
		t.Errorf("with a short backlog left: %v; workers: %+v", x.Remedies[0].Kind, kinds[Workers])
	}
}

func BenchmarkIncident(b *testing.B) {
	for _, size := range [][2]int{{20_000, 3}, {2_000_000, 3}, {2_000_000, 10_000}} {
		b.Run(fmt.Sprintf("jobs=%d/tenants=%d", size[0], size[1]), func(b *testing.B) {
			for b.Loop() {
				compare(b, flooded(b, size[0], size[1]))
			}
		})
	}
}
