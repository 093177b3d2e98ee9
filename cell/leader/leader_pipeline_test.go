package leader

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/sched"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// TestPipeline is TestNothingLost under enough load to fill entries. Idempotency keys repeat,
// backlogs reach their limits, and deadlines and backoffs expire between two entries in flight.
func TestPipeline(t *testing.T) {
	var ahead uint64
	seeds := max(4, *simulations) // the first seed alone rarely fills an entry
	for seed := range seeds {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			ahead += busySimulation(t, seed).ahead
		})
	}
	if ahead < 20*seeds && !t.Failed() {
		t.Errorf("only %d entries were sealed ahead", ahead)
	}
}

func busySimulation(t *testing.T, seed uint64) *simulation {
	t.Helper()
	rng := rand.New(rand.NewPCG(seed, 4))
	cfg := testConfig()
	cfg.EntryBytesMax, cfg.CallBytesPerEntry = 600, 400
	cfg.EntryBytesAloneMax = 600
	cfg.GrantsPerEntryMax, cfg.EntriesAheadMax = 1+rng.IntN(6), 1+rng.IntN(15)
	w := newSimulation(t, cfg, engine.DefaultLimits(), seed)
	millis := func(below int) time.Duration {
		return time.Duration(rng.IntN(below)) * time.Millisecond
	}
	w.commit = func() time.Duration { return time.Millisecond + millis(2) }
	c := &chaosRun{
		simulation: w, rng: rng, faultFree: seed%2 == 0, unordered: seed%5 != 4,
		ops: []cell.Operation{"mail", "op", "pdf"},
	}
	tenants := []cell.TenantID{"a", "b", "c", "d"}
	for _, name := range tenants {
		c.epoch++
		w.tenant(tenancy.TenantPolicy{
			Tenant: name, Weight: 1000, Epoch: c.epoch,
			BacklogJobsMax: 8 * rng.Int64N(3), RunningMax: 3 * rng.Int64N(3),
		})
	}
	for i := range 4 {
		k := w.worker(fmt.Sprint("w", i), 2+rng.IntN(8), rng.IntN(8))
		k.offer, k.prompt = sched.SortOperations(c.ops), i > 0
		k.loseCall, k.polite = 0.05*float64(rng.IntN(2)), c.faultFree
		k.start()
	}
	w.runFor(time.Second)
	c.loseEntries(0.01 * float64(rng.IntN(2)))
	for range 60 {
		jobs := make([]job, 1+rng.IntN(20))
		tenant, simple := tenants[rng.IntN(1+int(seed%4))], rng.IntN(10) > 0
		for i := range jobs {
			j := c.job()
			j.tenant, j.run, j.crashes = tenant, millis(8), false
			j.spec.NotBefore = 0
			if rng.IntN(8) == 0 {
				j.spec.NotBefore = w.now.Add(millis(20))
			}
			j.spec.Deadline = 0
			if rng.IntN(3) == 0 {
				j.spec.Deadline = w.now.Add(millis(30))
			}
			if j.spec.Key != "" {
				j.spec.Key = fmt.Sprint(len(w.order), "-", rng.IntN(6))
			}
			if simple {
				j.spec.Keys = nil
			}
			jobs[i] = j
		}
		w.submit(jobs...)
		if rng.IntN(10) == 0 {
			c.step()
		}
		w.runFor(millis(12))
	}
	c.settle()
	return w
}

// Under contention, a flood fills only its share of one of the two entries in flight, at any job
// size. The next tenant does not wait for two such entries.
func TestAFloodNeverHasBothEntries(t *testing.T) {
	for _, others := range []bool{false, true} {
		w := newSimulation(t, testConfig(), engine.DefaultLimits(), 1)
		w.tenant(tenancy.TenantPolicy{Tenant: "flood", Weight: 1000})
		w.tenant(tenancy.TenantPolicy{Tenant: "quiet", Weight: 1000})
		w.runFor(time.Second)
		w.commit = func() time.Duration { return time.Millisecond }
		if others {
			w.submit(job{tenant: "quiet", class: cell.ClassBatch})
		}
		payload := engine.Payload{Kind: engine.PayloadData, Data: make([]byte, bulkDiscount*40<<10)}
		large := job{tenant: "flood", class: cell.ClassBatch}
		large.spec.Content = engine.Parts{Payload: payload}.Pack()
		for range 10 {
			w.submit(large)
		}
		w.runFor(time.Second)
		if live, _ := w.state.Live(); live < 10 || (w.ahead == 0) != others {
			t.Errorf("with other tenants: %v; %d jobs, %d entries sealed ahead",
				others, live, w.ahead)
		}
	}
}

// A report that is repeated while its first copy is in flight waits for it, and then has its lease.
func TestARepeatedReportWaitsForItsGrant(t *testing.T) {
	cfg := testConfig()
	cfg.GrantsPerEntryMax = 1
	w := newSimulation(t, cfg, engine.DefaultLimits(), 1)
	w.tenant(tenancy.TenantPolicy{Tenant: "a", Weight: 1000})
	id := SessionID{Name: "w"}
	w.call(&Call{Poll: &Poll{
		Session: id, Operations: []cell.Operation{"op"}, Classes: [2]bool{true, true}, Slots: 4,
		Want: 1, Until: w.now, LeaseDuration: time.Minute,
	}}, nil)
	w.runFor(time.Millisecond)
	w.submit(job{tenant: "a", class: cell.ClassInteractive})
	w.runFor(time.Millisecond)
	w.commit = func() time.Duration { return time.Second }
	answers := 0
	for range 2 {
		r := &Report{Session: id, Sequence: 1, Want: 1}
		w.call(&Call{Report: r}, func() {
			answers++
			if len(r.Leases) != 1 || r.Leases[0].Token.Attempt != 1 {
				t.Errorf("response %d has the leases %+v", answers, r.Leases)
			}
		})
		if !w.lead.InFlight() {
			entry, _ := w.lead.Seal(w.now, 1)
			w.commitAfter(engine.AppendEntry(nil, entry), time.Second)
		}
	}
	w.runFor(time.Millisecond)
	if answers != 0 {
		t.Errorf("%d responses before the grant was committed", answers)
	}
	w.runFor(3 * time.Second)
	if answers != 2 {
		t.Errorf("%d answers", answers)
	}
}

// A job that was sealed ahead may find no capacity when it is applied. It is rejected, and the
// scheduler drops it.
func TestAJobSealedAheadMayBeRejected(t *testing.T) {
	c := newRoomCell(t, backlogLimits())
	c.tenant("a", "", cell.WeightDefault)
	c.lead.core.cfg.EntryBytesMax, c.lead.core.cfg.CallBytesPerEntry = 1, 1
	c.lead.core.cfg.EntryBytesAloneMax = 1
	s := c.submission(cell.Lane{Tenant: "a", Class: cell.ClassBatch}, 2, nil, false)
	c.lead.Enqueue(&Call{Submit: s})
	first, _ := c.lead.Seal(c.now, 1)
	second, _ := c.lead.SealAhead(c.now, 1)
	if second == nil {
		t.Fatal("nothing was sealed ahead")
	}
	apply := func(e *engine.Entry) engine.Applied {
		c.index++
		return c.state.Apply(c.index, e)
	}
	limits := c.state.Limits()
	limits.LiveJobsMax = 1 // in place of callbacks that the first entry made due
	apply(&engine.Entry{Time: first.Time, Facts: []engine.Fact{&engine.LimitsFact{Limits: limits}}})
	for _, e := range []*engine.Entry{first, second} {
		if _, err := c.lead.Applied(c.now, apply(e)); err != nil {
			t.Fatal(err)
		}
	}
	for i, taken := range []bool{true, false} {
		err, waits := s.Results[i].Err, c.lead.core.sched.Query().Waits(s.Items[i].ID)
		if (err == nil) != taken || waits != taken {
			t.Errorf("job %d: %v; it waits: %v", i, err, waits)
		}
	}
}
