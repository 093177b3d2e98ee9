package remedy

import (
	"cmp"
	"encoding/binary"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched"
	"github.com/fairlead/fairlead/cell/sim/driver"
	"github.com/fairlead/fairlead/cell/sim/replay"
	"github.com/fairlead/fairlead/cell/tenancy"
)

const (
	// stepsPerStart limits the instants and starts of the baseline trial. The other trials must
	// cover the same time with more slots, and may take stepsFactor times as many.
	stepsPerStart, stepsFactor = 4, 5
	paceEvery                  = 1024 // steps
)

// trial drives the production scheduler as a cell's leader does, under one remedy.
type trial struct {
	*comparer

	remedy      *Remedy
	sched       *driver.Driver
	now         cell.Instant
	fleetStates []fleetState // by fleet
	queues      []*queue
	front       int // see frontSize
	arrivals    timeline[*queue]
	ends        timeline[*job]
	jobs        map[cell.JobID]*job // that the scheduler has
	seq         uint64
	steps       int
	score       score
}

// fleetState is a fleet in a trial.
type fleetState struct {
	offer       sched.OfferID
	slots, busy int64
}

// job is one job, or a group of short ones.
type job struct {
	timer
	sched.Item

	queue      *queue
	batch      replay.Batch // of itself alone
	run        time.Duration
	fleetState *fleetState // nil while it waits
	counted    bool        // its wait has been counted
}

// try fills in a remedy's outcome. It returns a *cell.FieldError for a policy that is refused.
func (comp *comparer) try(r *Remedy) error {
	t := &trial{comparer: comp, remedy: r, now: comp.Work.From, jobs: map[cell.JobID]*job{}}
	if err := t.setUp(); err != nil {
		return err
	}

	stepsMax := stepsPerStart * comp.Work.Bounds.StartsMax
	most, counts := stepsMax*stepsFactor, comp.Work.Slots
	if r.Kind == Nothing {
		most = stepsMax
	}

	for paced := 0; t.now < comp.Until && t.steps < most; t.steps++ {
		if t.steps >= paced {
			if err := comp.Pace(); err != nil {
				return err
			}
			paced = t.steps + paceEvery
		}

		for ; len(counts) > 0 && counts[0].At <= t.now; counts = counts[1:] {
			t.resize(counts[0].Slots)
		}

		t.step()
		next := min(comp.Until, t.arrivals.next(), t.ends.next(),
			cmp.Or(t.sched.Wake(t.now), comp.Until))
		if len(counts) > 0 {
			next = min(next, counts[0].At)
		}
		t.advance(max(next, t.now+1))
	}

	if r.Kind == Nothing {
		comp.Until = min(comp.Until, t.now)
	}

	t.conclude()
	return nil
}

func (t *trial) setUp() (err error) {
	cfg := t.Scene.Sched
	cfg.CostByUnit = t.Scene.ByUnit
	t.sched, err = driver.New(cfg, t.now, true)
	if err != nil {
		return err
	}

	t.sched.Advance(t.now)
	t.sched.Budgets().Set(t.Scene.Budgets)
	if err := t.applyPolicies(); err != nil {
		return err
	}

	t.fleetStates = make([]fleetState, len(t.fleets))
	for i, w := range t.fleets {
		if t.fleetStates[i].offer, err = t.sched.Open(w.Operations, w.Group); err != nil {
			return err
		}
	}

	t.resize(t.Work.Slots[0].Slots)
	t.fill()
	return nil
}

// applyPolicies gives the scheduler the policies, with the mitigation's last.
func (t *trial) applyPolicies() error {
	for _, o := range t.Scene.Organizations {
		if err := t.sched.SetOrganization(o); err != nil {
			return err
		}
	}

	var err error
	set := func(p tenancy.TenantPolicy) {
		if t.uniform {
			p.Groups = 0
		}
		err = cmp.Or(err, t.sched.SetTenant(p))
	}
	for _, s := range t.Work.Streams {
		set(t.Scene.Policy(s.Lane.ID.Tenant))
	}

	for _, p := range t.remedy.Policies {
		set(p)
	}
	return err
}

// resize divides the cell's slots among the fleets, and adds the remedy's.
func (t *trial) resize(slots int64) {
	more, parts := t.slotsAdded(t.remedy), int64(0)
	t.sched.Resize(slots+more, slots+more)
	for _, w := range t.fleets {
		parts += w.Slots
	}

	for i, w := range t.fleets {
		state, n := &t.fleetStates[i], slots*w.Slots/max(1, parts)
		slots, parts = slots-n, parts-w.Slots
		if i == t.added {
			n += more
		}
		t.sched.Staff(state.offer, w.Classes, n-state.slots, n-state.slots)
		state.slots = n
	}
}

func (t *trial) newJob(q *queue, b replay.Batch) *job {
	t.seq++
	s := b.Stream
	j := &job{
		queue: q, batch: b, run: b.Run * time.Duration(b.Jobs),
		Lane: s.Lane.ID, Operation: cmp.Or(t.names[s.Operation], s.Operation), Seq: t.seq,
		Created: b.First, Scheduling: s.Scheduling,
	}
	binary.BigEndian.PutUint64(j.ID[8:], t.seq)
	t.jobs[j.ID] = j
	return j
}

// hold starts a job that was running before the trial, on the fleet with the most free slots. It
// returns nil if no worker can run it.
func (t *trial) hold(q *queue, since cell.Instant, run time.Duration) *job {
	s, best := q.stream, -1
	free := func(i int) int64 { return t.fleetStates[i].slots - t.fleetStates[i].busy }
	hand := t.Scene.Policy(s.Lane.ID.Tenant).Groups
	for i, w := range t.fleets {
		serves := t.uniform || w.Serves(s.Lane.ID.Class, s.Operation, hand)
		if serves && (best < 0 || free(i) > free(best)) {
			best = i
		}
	}

	if best < 0 {
		return nil
	}

	j := t.newJob(q, replay.Batch{Stream: s, Jobs: 1, Run: run, Cost: s.Cost})
	j.counted = true
	t.sched.AddLease(sched.Lease{
		Job: j.ID, Lane: j.Lane, Operation: j.Operation, Seq: j.Seq, Scheduling: j.Scheduling,
		Charged: t.cost(j), Granted: since,
	})
	t.sched.Adopt(j.ID, t.fleetStates[best].offer, t.fleets[best].Classes)
	t.occupy(j, &t.fleetStates[best], since)
	return j
}

func (t *trial) cost(j *job) cell.Cost {
	each := cell.Cost(j.batch.Run.Microseconds())
	if t.Scene.ByUnit {
		each = j.batch.Cost
	}
	return min(t.sched.AttemptCost(each)*cell.Cost(j.batch.Jobs), cell.CostMax)
}

func (t *trial) occupy(j *job, state *fleetState, since cell.Instant) {
	j.fleetState, j.at = state, since.Add(j.run)
	state.busy++
	t.ends.Push(j)
}

func (t *trial) vacate(j *job) {
	t.ends.Remove(j)
	j.fleetState.busy--
	j.fleetState = nil
}

func (t *trial) complete(j *job) {
	var used *cell.Resources
	if tokens := int64(j.queue.stream.Tokens.Mean); tokens > 0 {
		used = &cell.Resources{cell.ResourceTokens: tokens * cell.Unit}
	}
	t.sched.Complete(j.Item, t.cost(j), j.run, used)
	t.vacate(j)
	delete(t.jobs, j.ID)
}

// step processes everything that is due, in the order that a leader does.
func (t *trial) step() {
	for t.ends.next() <= t.now {
		t.ran(t.ends.First())
		t.complete(t.ends.First())
	}

	for t.arrivals.next() <= t.now {
		t.feed(t.arrivals.First())
	}

	t.sched.Reclaim(t.now, func(id cell.JobID) cell.Cost {
		j := t.jobs[id]
		done := 1 - float64(j.at-t.now)/float64(j.run)
		t.vacate(j)
		t.enqueue(j)
		return cell.Cost(float64(t.cost(j)) * done)
	})

	for granted := true; granted; {
		granted = false
		for i := range t.fleetStates {
			granted = (t.fleetStates[i].busy < t.fleetStates[i].slots && t.grant(i)) || granted
		}
	}
}

func (t *trial) grant(fleet int) bool {
	state := &t.fleetStates[fleet]
	g, ok := t.sched.Next(sched.Ask{
		Now: t.now, Offer: state.offer, Classes: t.fleets[fleet].Classes,
	})
	if !ok {
		return false
	}

	t.steps++
	j := t.jobs[g.Item.ID]
	t.occupy(j, state, t.now)
	if !j.counted {
		t.waited(&j.batch, t.now)
		if t.affected[j.batch.Stream.Lane] {
			t.remedy.started += j.batch.Jobs
		}
	}

	j.counted = true
	if expired(&j.batch, t.now) > 0 {
		t.sched.Settle(j.ID, 0)
		t.sched.Drop(j.ID)
		t.vacate(j)
		delete(t.jobs, j.ID)
	}

	j.queue.fed--
	t.feed(j.queue)
	return true
}

func (t *trial) advance(to cell.Instant) {
	free := int64(0)
	for _, state := range t.fleetStates {
		free += max(0, state.slots-state.busy)
	}
	t.sched.Pass(to, free)
	t.now = to
}
