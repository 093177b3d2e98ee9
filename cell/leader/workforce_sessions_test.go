package leader

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// singleTenantCell is a cell with one tenant, for tests that speak to the leader call by call.
type singleTenantCell struct {
	*simulation

	t *testing.T
}

func newSingleTenantCell(t *testing.T, change func(*Config)) *singleTenantCell {
	t.Helper()
	cfg := testConfig()
	if change != nil {
		change(&cfg)
	}
	c := &singleTenantCell{simulation: newSimulation(t, cfg, engine.DefaultLimits(), 1), t: t}
	c.tenant(tenancy.TenantPolicy{Tenant: "a", Weight: cell.WeightDefault})
	c.run(c.now)
	return c
}

func (c *singleTenantCell) jobs(n int) {
	for range n {
		c.submit(job{tenant: "a", class: cell.ClassBatch})
	}
	c.run(c.now)
}

// poll enqueues a poll of session s, and returns it once the leader is idle.
func (c *singleTenantCell) poll(sequence, reports int64, want int, held ...Leased) *Call {
	p := &Poll{
		Session: SessionID{Name: "s"}, Worker: "w", Operations: []cell.Operation{"op"},
		Classes: [2]bool{true, true}, Slots: 3, Sequence: sequence, ReportSequence: reports,
		Want: want, Until: c.now.Add(20 * time.Second), LeaseDuration: 30 * time.Second,
	}
	for _, le := range held {
		p.Held = append(p.Held, LeaseRef{JobID: le.JobID, Token: le.Token})
	}
	x := &Call{Poll: p}
	c.call(x, nil)
	c.run(c.now)
	return x
}

func (c *singleTenantCell) report(sequence int64, want int, done ...Leased) *Call {
	r := &Report{Session: SessionID{Name: "s"}, Sequence: sequence, Want: want}
	for _, le := range done {
		r.Outcomes = append(r.Outcomes, Outcome{
			JobID: le.JobID, Token: le.Token, Kind: engine.OutcomeSuccess,
		})
	}
	x := &Call{Report: r}
	c.call(x, nil)
	return x
}

func same(a, b []Leased) bool {
	if len(a) != len(b) {
		return false
	}
	tokens := map[engine.Token]bool{}
	for _, le := range a {
		tokens[le.Token] = true
	}
	for _, le := range b {
		if !tokens[le.Token] {
			return false
		}
	}
	return true
}

// A call that is repeated after a lost response returns the same leases. A later poll releases
// those that the worker does not list.
func TestRedelivery(t *testing.T) {
	for name, between := range map[string]func(*singleTenantCell){
		"at once":      func(*singleTenantCell) {},
		"later":        func(c *singleTenantCell) { c.runFor(10 * time.Second) },
		"a new leader": func(c *singleTenantCell) { c.restart() },
		"more jobs":    func(c *singleTenantCell) { c.jobs(5) },
	} {
		t.Run(name, func(t *testing.T) {
			c := newSingleTenantCell(t, nil)
			c.jobs(3)
			first := c.poll(1, 0, 2)
			between(c)
			if again := c.poll(1, 0, 2); len(first.Poll.Leases) != 2 ||
				!same(first.Poll.Leases, again.Poll.Leases) {
				t.Fatalf("a poll carried %d leases, and repeated %d others",
					len(first.Poll.Leases), len(again.Poll.Leases))
			}
			had := first.Poll.Leases
			r := c.report(1, 1, had[0])
			c.run(c.now)
			between(c)
			again := c.report(1, 1, had[0])
			c.run(c.now)
			if len(r.Report.Leases) != 1 || !same(r.Report.Leases, again.Report.Leases) {
				t.Fatalf("a report carried %d leases, and repeated %d others",
					len(r.Report.Leases), len(again.Report.Leases))
			}
			if res := again.Report.Results[0]; !res.Duplicate || res.Err != nil {
				t.Errorf("the repeated outcome gives %+v", res)
			}
			between(c)
			c.poll(2, 1, 1, had[1]) // the report's response arrived, but its leases are not held
			j := c.state.Job(r.Report.Leases[0].JobID)
			if j.Lost != 0 || j.State == engine.Leased && j.Lease.Sequence != 2 {
				t.Errorf("a lease that the worker does not hold is %v after call %d",
					j.State, j.Lease.Sequence)
			}
			if n := len(c.lead.workforce.sessions.byID[SessionID{Name: "s"}].leases); n != 2 {
				t.Errorf("the session holds %d", n)
			}
		})
	}
}

// A report that arrives twice before the next seal, as after a broken connection, gets the same
// leases both times.
func TestRepeatedInOneEntry(t *testing.T) {
	for name, outcomes := range map[string]int{"outcomes": 1, "no outcomes": 0} {
		t.Run(name, func(t *testing.T) {
			c := newSingleTenantCell(t, nil)
			c.jobs(3)
			had := c.poll(1, 0, 1).Poll.Leases
			one, two := c.report(1, 1, had[:outcomes]...), c.report(1, 1, had[:outcomes]...)
			c.run(c.now)
			if len(one.Report.Leases) != 1 || !same(one.Report.Leases, two.Report.Leases) {
				t.Errorf("%d leases and %d others", len(one.Report.Leases), len(two.Report.Leases))
			}
		})
	}
}

// Concurrent reports may be reordered. Each is granted different jobs, and gets the same jobs again
// when it is repeated immediately, later or to a new leader.
func TestReportsInFlight(t *testing.T) {
	c := newSingleTenantCell(t, nil)
	c.jobs(9)
	had := c.poll(1, 0, 2).Poll.Leases
	newer, older := c.report(reportsInFlightMax, 1, had[1]), c.report(1, 1)
	cellPair := c.report(1, 1)
	c.run(c.now)
	first := older.Report.Leases
	if len(first) != 1 || len(newer.Report.Leases) != 1 || !same(first, cellPair.Report.Leases) {
		t.Fatalf("the newer carries %v, the older %v, and its twin %v",
			newer.Report.Leases, first, cellPair.Report.Leases)
	}
	for _, between := range []func(){func() {}, c.restart} {
		between()
		again := c.report(1, 1)
		c.run(c.now)
		if !same(first, again.Report.Leases) {
			t.Errorf("the older carried %v, and repeated %v", first, again.Report.Leases)
		}
	}
}

// A backlog drains in few entries, unless other tenants would wait for them.
func TestReportRefillsTheSlotsThatItFrees(t *testing.T) {
	for name, tt := range map[string]struct {
		beside         bool
		outcomes, want int
	}{
		"alone":              {false, 2, 3},
		"many outcomes":      {false, 9, refillFactorMax},
		"with other tenants": {true, 2, 1},
	} {
		t.Run(name, func(t *testing.T) {
			c := newSingleTenantCell(t, func(cfg *Config) { cfg.GrantsPerEntryMax = 1 })
			c.jobs(20)
			var had []Leased
			for range tt.outcomes {
				p := &Poll{
					Session: SessionID{Name: "s"}, Operations: []cell.Operation{"op"},
					Slots: 20, Want: 1, Classes: [2]bool{true, true}, Until: c.now.Add(time.Second),
					LeaseDuration: time.Minute,
				}
				c.call(&Call{Poll: p}, nil)
				c.run(c.now)
				had = append(had, p.Leases...)
			}
			if tt.beside {
				c.lead.core.turns.contention.othersAt = c.now
			}
			r := c.report(1, 10, had...)
			c.run(c.now)
			if got := len(r.Report.Leases); got != tt.want {
				t.Errorf("%d outcomes brought %d jobs, want %d", len(had), got, tt.want)
			}
		})
	}
}

// When a session's calls arrive out of order, an older poll does not replace a newer one, and a
// much older report gets no jobs.
func TestOvertaken(t *testing.T) {
	c := newSingleTenantCell(t, nil)
	newer := c.poll(5, 0, 1)
	older := c.poll(4, 0, 1)
	if !older.done || !errors.Is(older.Err, ErrPollReplaced) || newer.done {
		t.Errorf("the older poll: %v; the newer is over: %v", older.Err, newer.done)
	}
	c.jobs(3)
	if len(newer.Poll.Leases) != 1 {
		t.Fatalf("the newer poll carries %d", len(newer.Poll.Leases))
	}
	c.report(6+reportsInFlightMax, 0)
	c.run(c.now)
	r := c.report(6, 1, newer.Poll.Leases[0])
	c.run(c.now)
	if r.Report.Results[0].State != engine.Succeeded || len(r.Report.Leases) != 0 {
		t.Errorf("the older report gives %+v and %d leases", r.Report.Results, len(r.Report.Leases))
	}
	if over := c.poll(6, 7, 1); over.Err != nil || len(over.Poll.Leases) != 1 {
		t.Errorf("the next poll: %v, %d leases", over.Err, len(over.Poll.Leases))
	}
}

// An abandoned poll without a sequence number releases its job at once. One with a number does so
// unless it is repeated soon. Neither costs an attempt.
func TestAbandoned(t *testing.T) {
	for name, c := range map[string]struct {
		sequence int64
		after    time.Duration
		state    engine.JobState
	}{
		"without a sequence": {0, 0, engine.Ready},
		"not repeated yet":   {1, 4 * time.Second, engine.Leased},
		"not repeated soon":  {1, 6 * time.Second, engine.Ready},
	} {
		t.Run(name, func(t *testing.T) {
			w := newSingleTenantCell(t, nil)
			w.jobs(1)
			p := w.poll(c.sequence, 0, 1)
			w.lead.Abandon(p)
			w.runFor(c.after)
			j := w.state.Job(p.Poll.Leases[0].JobID)
			if j.State != c.state || j.Lost != 0 || c.state == engine.Ready && j.Charged != 0 {
				t.Errorf("the job is %v, with %d lost attempts and a charge of %d",
					j.State, j.Lost, j.Charged)
			}
		})
	}
}

// A session beyond the limit is rejected with the limit's scope. A tenant's own workers count only
// against its limit.
func TestSessionsBounded(t *testing.T) {
	c := newSingleTenantCell(t, func(cfg *Config) { cfg.SessionsMax, cfg.TenantSessionsMax = 5, 2 })
	open := func(tenant cell.TenantID, name string) *cell.LimitError {
		x := &Call{Poll: &Poll{
			Session: SessionID{Tenant: tenant, Name: name}, Operations: []cell.Operation{"op"},
			Classes: [2]bool{true, true}, Slots: 1e9, Prefetch: 1e9, Want: 1,
			Until: c.now.Add(time.Second), LeaseDuration: time.Second,
		}}
		c.call(x, nil)
		c.run(c.now)
		var limit *cell.LimitError
		errors.As(x.Err, &limit)
		return limit
	}
	for n := range 2 {
		if err := open("a", fmt.Sprint(n)); err != nil {
			t.Fatal(err)
		}
	}
	err := open("a", "more")
	if err == nil || err.Limit != "tenant_sessions_max" || err.Scope != cell.ScopeTenant ||
		err.Bound != 2 {
		t.Errorf("a tenant's third session: %v", err)
	}
	for n := range 3 {
		if err := open("", fmt.Sprint(n)); err != nil {
			t.Fatal(err)
		}
	}
	err = open("", "more")
	if err == nil || err.Limit != "sessions_max" || err.Scope != cell.ScopeCell || err.Bound != 5 {
		t.Errorf("the sixth session: %v", err)
	}
	if got, most := c.lead.workforce.sessions.room, 3*c.cfg.SessionLeasesMax; got != most {
		t.Errorf("three sessions have a capacity of %d, want %d", got, most)
	}
	c.runFor(30 * time.Second)
	if n := len(c.lead.workforce.sessions.byID); n != 0 {
		t.Errorf("%d silent sessions are still kept", n)
	}
	if err := open("a", "later"); err != nil {
		t.Error(err)
	}
}

// Policies are ordered by epoch, and reach the scheduler only if the state accepts them.
func TestPolicies(t *testing.T) {
	c := newSingleTenantCell(t, nil)
	set := func(policies ...tenancy.TenantPolicy) []engine.Result {
		x := &Call{Policy: &Policy{Policies: policies}}
		c.call(x, nil)
		c.run(c.now)
		return x.Policy.Results
	}
	policy := func(epoch cell.Epoch, w cell.Weight) tenancy.TenantPolicy {
		return tenancy.TenantPolicy{Tenant: "a", Weight: w, Epoch: epoch}
	}
	r := set(policy(5, 2000), policy(3, 9000), policy(5, 2000), policy(6, 3000))
	if r[0].Err != nil || !errors.Is(r[1].Err, engine.ErrPolicyStale) || !r[2].Duplicate ||
		r[3].Err != nil {
		t.Errorf("%+v", r)
	}
	if got := c.state.Tenant("a").Policy; got != policy(6, 3000) {
		t.Errorf("%+v", got)
	}
	if r := set(policy(7, -1)); r[0].Err == nil {
		t.Error("a negative weight was accepted")
	}
	// A new tenant's first job may arrive together with its policy.
	c.lead.Enqueue(&Call{
		Policy: &Policy{Policies: []tenancy.TenantPolicy{{Tenant: "new", Weight: 1000, Epoch: 1}}},
	})
	p := c.submit(job{tenant: "new", class: cell.ClassBatch})[0]
	c.run(c.now)
	if p.result.Err != nil {
		t.Error(p.result.Err)
	}
}

// A retry is rejected cleanly if the same entry evicts the job to make space for another finished
// one.
func TestRetryBesideAnEnd(t *testing.T) {
	c := newSingleTenantCell(t, nil)
	limits := engine.DefaultLimits()
	limits.FinishedJobsMax = 1
	c.simulation = newSimulation(t, c.cfg, limits, 1)
	c.tenant(tenancy.TenantPolicy{Tenant: "a", Weight: cell.WeightDefault})
	c.run(c.now)
	c.jobs(2)
	held := c.poll(1, 0, 2).Poll.Leases
	first := &Cancel{Tenant: "a", JobID: held[0].JobID}
	c.call(&Call{Cancel: first}, nil)
	c.run(c.now)
	retry := &Retry{Tenant: "a", JobID: held[0].JobID}

	// The other job must fail, because a success would be evicted before the cancelled job.
	fatal := Outcome{JobID: held[1].JobID, Token: held[1].Token, Kind: engine.OutcomeFatal}
	report := &Report{
		Session: SessionID{Name: "s"}, Sequence: 1, Want: 1, Outcomes: []Outcome{fatal},
	}
	c.call(&Call{Report: report}, nil)
	c.call(&Call{Retry: retry}, nil)
	c.run(c.now)
	if !errors.Is(retry.Result.Err, engine.ErrJobUnknown) {
		t.Errorf("the retry gives %+v", retry.Result)
	}
	leases, waiting := c.lead.workforce.leases.len(), c.lead.core.sched.Len()
	if leases != 1 || waiting != 0 {
		t.Errorf("%d leases and %d waiting jobs are left, want only the cancelled attempt",
			leases, waiting)
	}
}

// Wake returns the time of the next seal, which is now while there is work to grant or seal.
func TestWake(t *testing.T) {
	c := newSingleTenantCell(t, func(cfg *Config) {
		cfg.GrantsPerEntryMax, cfg.CallBytesPerEntry = 1, 1
		cfg.EntryBytesMax, cfg.EntryBytesAloneMax = 1, 1
	})
	step := func() cell.Instant {
		entry, done := c.lead.Seal(c.now, 1)
		c.finish(done)
		if entry != nil {
			c.settle(engine.AppendEntry(nil, entry))
		}
		return c.lead.Wake()
	}
	c.submit(job{tenant: "a", class: cell.ClassBatch}, job{
		tenant: "a", class: cell.ClassBatch,
	})
	if at := step(); at > c.now || at == 0 {
		t.Errorf("half of a call is sealed, and it wakes at %v", at)
	}
	c.pump()
	c.submit(job{
		tenant: "a", class: cell.ClassBatch,
		spec: engine.Spec{NotBefore: c.now.Add(time.Hour)},
	})
	c.pump()
	if at := c.lead.Wake(); at != c.now.Add(time.Hour) {
		t.Errorf("a job is delayed by an hour, and it wakes at %v", at)
	}
	c.lead.Enqueue(&Call{Poll: &Poll{
		Session: SessionID{Name: "s"}, Operations: []cell.Operation{"op"},
		Classes: [2]bool{true, true}, Slots: 9, Want: 9, Until: c.now.Add(2 * time.Hour),
		LeaseDuration: time.Minute,
	}})
	if at := step(); at > c.now || at == 0 {
		t.Errorf("one of two is granted, and it wakes at %v", at)
	}
	c.pump()
	c.now = c.now.Add(time.Hour)
	if at := step(); at > c.now || at == 0 {
		t.Errorf("the delayed job is ready, and it wakes at %v", at)
	}
}

// With one active tenant, reports are answered in order, in entries of a limited size.
func TestLargeReportsAreSealedInOrder(t *testing.T) {
	const reports, each = 4, 250
	c := newSingleTenantCell(t, func(cfg *Config) { cfg.GrantsPerEntryMax = reports * each })
	c.jobs(reports * each)
	p := &Poll{
		Session: SessionID{Name: "s"}, Operations: []cell.Operation{"op"}, Slots: reports * each,
		Want: reports * each, Classes: [2]bool{true, true}, Until: c.now.Add(time.Second),
		LeaseDuration: time.Minute,
	}
	c.call(&Call{Poll: p}, nil)
	c.run(c.now)
	if len(p.Leases) != reports*each {
		t.Fatalf("%d jobs are leased", len(p.Leases))
	}
	var calls []*Call
	for i, part := range slices.Collect(slices.Chunk(p.Leases, each)) {
		r := &Report{Session: p.Session, Sequence: int64(i + 1)}
		for _, le := range part {
			r.Outcomes = append(r.Outcomes,
				Outcome{JobID: le.JobID, Token: le.Token, Kind: engine.OutcomeSuccess})
		}
		calls = append(calls, &Call{Report: r})
		c.lead.Enqueue(calls[i])
	}
	for i, call := range calls {
		entry, _ := c.lead.Seal(c.now, 1)
		done, err := c.lead.Applied(c.now, c.state.Apply(c.state.Index()+1, entry))
		if err != nil || len(entry.Facts) > 320 || !slices.Equal(done, []*Call{call}) {
			t.Fatalf("entry %d has %d facts and answers %d calls: %v",
				i, len(entry.Facts), len(done), err)
		}
	}
}
