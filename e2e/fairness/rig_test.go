package fairness

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/leader"
)

var errLost = errors.New("the entry was lost")

// rig is one cell on a virtual clock, with the production leader and state, a log that encodes and
// decodes each entry, and workers. It checks the invariants after every entry.
type rig struct {
	clock

	tb     tester
	cfg    leader.Config
	rng    *rand.Rand
	state  *engine.State
	lead   *leader.Leader
	index  uint64
	commit time.Duration // how long an entry takes to be durable
	lose   lost          // how the next entry fails
	wake   cell.Instant
	flying bool

	plans   map[cell.JobID]*plan
	order   []*plan
	workers []*worker
	granted []cell.JobID // by the log
	starts  []start
	bounds  bounds
	looks   int
}

// lost selects how an entry fails.
type lost int

const (
	lostNot     lost = iota
	lostWhole        // the entry is not in the log
	lostApplied      // the entry is in the log, but its leader does not know
)

// plan holds a job's scripted behavior and its results.
type plan struct {
	id     cell.JobID
	name   string
	tenant cell.TenantID
	class  cell.Class
	spec   engine.Spec
	run    time.Duration
	used   *cell.Resources // the usage that its worker reports
	fails  int             // attempts that fail before one succeeds
	kills  bool            // the job crashes its worker
	at     cell.Instant
	began  cell.Instant // when it ran first
	result engine.Result
	ended  int
}

// start records the start of an attempt, and later its end.
type start struct {
	at, end cell.Instant
	plan    *plan
	worker  *worker
}

func newRig(tb tester, cfg leader.Config, seed uint64) *rig {
	state, err := engine.New(cfg.Limits)
	if err != nil {
		tb.Fatalf("%v", err)
	}
	r := &rig{
		now: epoch, tb: tb, cfg: cfg,
		rng: rand.New(rand.NewPCG(seed, 7)), state: state, plans: map[cell.JobID]*plan{},
		bounds: newBounds(),
	}
	r.elect()
	return r
}

// elect builds a new leader from the state.
func (r *rig) elect() {
	lead, err := leader.New(r.cfg, r.state, r.now)
	if err != nil {
		r.tb.Fatalf("%v", err)
	}
	r.lead, r.flying = lead, false
	r.checkInvariants(true)
}

// after schedules an action after a delay.
func (r *rig) after(d time.Duration, rank int, do func()) { r.at(r.now.Add(d), rank, do) }

// run advances time, including the events at the final instant.
func (r *rig) run(d time.Duration) {
	until := r.now.Add(d)
	r.pump()
	for {
		next, ok := r.due()
		if r.wake != 0 && !r.flying && (!ok || r.wake < next) {
			next, ok = r.wake, true
		}
		if !ok || next > until {
			r.now = until
			return
		}
		r.now = max(r.now, next)
		r.step()
		r.pump()
	}
}

// call submits a call to the leader, with a callback for its completion.
func (r *rig) call(c *leader.Call, done func()) {
	c.Owner = done
	r.lead.Enqueue(c)
}

// pump seals entries until no work is pending.
func (r *rig) pump() {
	for range 100_000 {
		if r.flying {
			return
		}
		entry, done := r.lead.Seal(r.now, r.rng.Uint64())
		r.finish(done)
		if entry == nil {
			r.wake = r.lead.Wake()
			if r.wake != 0 && r.wake <= r.now {
				continue
			}
			r.checkInvariants(false)
			return
		}
		data := engine.AppendEntry(nil, entry)
		if r.commit == 0 {
			r.settle(data)
			continue
		}
		r.flying = true
		r.after(r.commit, rankDue, func() {
			r.flying = false
			r.settle(data)
		})
	}
	r.tb.Fatalf("at %v: the leader never becomes idle", r.since(r.now))
}

// settle commits an entry, or loses it.
func (r *rig) settle(data []byte) {
	how := r.lose
	r.lose = lostNot
	if how == lostNot {
		done, err := r.lead.Applied(r.now, r.apply(data))
		if err != nil {
			r.tb.Fatalf("at %v: %v", r.since(r.now), err)
		}
		r.checkInvariants(false)
		r.finish(done)
		return
	}
	old := r.lead
	if how == lostApplied {
		r.apply(data)
	}
	done := old.Failed(errLost)
	r.elect()
	r.finish(done)
}

func (r *rig) apply(data []byte) engine.Applied {
	e, err := engine.DecodeEntry(data)
	if err != nil {
		r.tb.Fatalf("%v", err)
	}
	r.index++
	for _, f := range e.Facts {
		if g, ok := f.(*engine.GrantFact); ok {
			r.granted = append(r.granted, g.ID)
		}
	}
	a := r.state.Apply(r.index, e)
	for _, j := range a.Ended {
		if p := r.plans[j.ID]; p != nil {
			p.ended++
			if p.ended > 1 {
				r.tb.Fatalf("%s ended twice", p.name)
			}
		}
	}
	return a
}

func (r *rig) finish(done []*leader.Call) {
	for _, c := range done {
		if do, ok := c.Owner.(func()); ok && do != nil {
			do()
		}
	}
}

// restart discards the leader and continues from a snapshot.
func (r *rig) restart() {
	walk, err := r.state.BeginSnapshot()
	if err != nil {
		r.tb.Fatalf("%v", err)
	}
	var snapshot bytes.Buffer
	for err == nil {
		var piece []byte
		piece, err = walk.Next(nil)
		snapshot.Write(piece)
	}
	if !errors.Is(err, io.EOF) {
		r.tb.Fatalf("%v", err)
	}
	before := r.state.Hash()
	if r.state, err = engine.Restore(r.state.Limits(), &snapshot); err != nil {
		r.tb.Fatalf("%v", err)
	}
	if r.state.Hash() != before {
		r.tb.Fatalf("the restored state differs from the original")
	}
	old := r.lead
	r.elect()
	r.finish(old.Failed(errLost))
}

// checkInvariants checks the cell's invariants. That visits every job, so a large cell is checked
// only occasionally.
func (r *rig) checkInvariants(always bool) {
	r.looks++
	if r.flying || !always && len(r.order) > 200 && r.looks%(len(r.order)/8) != 0 {
		return
	}
	if err := errors.Join(r.lead.Query().Check(), r.state.Check(), r.bounds.check(r)); err != nil {
		r.tb.Fatalf("at %v: %v", r.since(r.now), err)
	}
}

func (r *rig) since(at cell.Instant) time.Duration { return at.Sub(epoch) }

// submit submits jobs in one call, and retries with the same IDs until it gets a response.
func (r *rig) submit(plans ...*plan) {
	var items []engine.SubmitFact
	for _, p := range plans {
		binary.BigEndian.PutUint64(p.id[8:], uint64(len(r.order)+1))
		p.at = r.now
		r.order = append(r.order, p)
		r.plans[p.id] = p
		f := engine.SubmitFact{ID: p.id, Tenant: p.tenant, Class: p.class, Spec: p.spec}
		copy(f.BodyHash[:], fmt.Sprintf("%v %v", p.spec.Operation, p.run))
		items = append(items, f)
		r.bounds.submitted(p)
	}
	r.send(items, plans)
}

func (r *rig) send(items []engine.SubmitFact, plans []*plan) {
	c := &leader.Call{Submit: &leader.Submit{Items: slices.Clone(items)}}
	r.call(c, func() {
		if c.Err != nil {
			r.after(10*time.Millisecond, rankArrive, func() { r.send(items, plans) })
			return
		}
		for i, p := range plans {
			p.result = c.Submit.Results[i]
			if errors.Is(p.result.Err, engine.ErrJobIDTaken) && r.state.Job(p.id) != nil {
				p.result = engine.Result{JobID: p.id, Duplicate: true} // the lost entry had it
			}
		}
	})
}

// running returns the number of matching attempts that are running in workers.
func (r *rig) running(match func(*plan) bool) int {
	n := 0
	for _, k := range r.workers {
		for _, a := range k.held {
			if a.running && match(a.plan) {
				n++
			}
		}
	}
	return n
}
