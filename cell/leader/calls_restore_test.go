package leader

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// restoredCell is a cell whose tenant "a" can be restored in place, beside a bystander "b".
type restoredCell struct{ *backlogCell }

func newRestoredCell(t *testing.T) restoredCell {
	t.Helper()
	c := restoredCell{newRoomCell(t, engine.DefaultLimits())}
	c.tenant("a", "", cell.WeightDefault)
	c.tenant("b", "", cell.WeightDefault)
	return c
}

func (c restoredCell) submitTo(tenant cell.TenantID, n int, edit func(*engine.Spec)) cell.JobID {
	s := c.submission(cell.Lane{Tenant: tenant, Class: cell.ClassBatch}, n, nil, true)
	for i := range s.Items {
		edit(&s.Items[i].Spec)
	}
	c.do(&Call{Submit: s})
	return s.Items[0].ID
}

func (c restoredCell) policyCall(edit func(*tenancy.TenantPolicy)) *Call {
	p := c.state.Tenant("a").Policy
	edit(&p)
	return &Call{Policy: &Policy{Policies: []tenancy.TenantPolicy{p}}}
}

// restore treats the present state as a backup, and starts a leader on it after the outage.
func (c restoredCell) restore(outage time.Duration) {
	p := c.state.Tenant("a").Policy
	p.HoldForRestore(tenancy.Restore{Saved: c.state.Time(), At: c.now.Add(outage)})
	c.index++
	c.state.Apply(c.index, &engine.Entry{Facts: []engine.Fact{&engine.PolicyFact{Policy: p}}})

	c.now = p.Restore.At
	c.elect()
}

func (c restoredCell) elect() {
	cfg := DefaultConfig()
	cfg.Limits = engine.DefaultLimits()
	lead, err := New(cfg, c.state, c.now)
	if err != nil {
		c.tb.Fatal(err)
	}
	c.lead = lead
}

// settle seals entries until the leader has nothing left to do now.
func (c restoredCell) settle() {
	c.tb.Helper()
	for range 1000 {
		c.entry()
		if wake := c.lead.Wake(); wake == 0 || wake > c.now {
			if err := c.state.Check(); err != nil {
				c.tb.Fatal(err)
			}
			return
		}
	}
	c.tb.Fatal("the leader never rests")
}

func (c restoredCell) wantState(what string, id cell.JobID, want engine.JobState) {
	c.tb.Helper()
	if j := c.state.Job(id); j == nil || j.State != want {
		c.tb.Errorf("%s: got %+v, want %v", what, j, want)
	}
}

func liftHold(p *tenancy.TenantPolicy) { p.Pauses = p.Pauses.WithoutHold() }

func atMostOnce(sp *engine.Spec) { sp.Retry.AttemptsMax = cell.AttemptsOnce }

func TestAHoldStopsOnlyItsTenantsTime(t *testing.T) {
	c := newRestoredCell(t)
	expiring := func(sp *engine.Spec) { sp.Deadline = c.now.Add(time.Minute) }
	held, bystander := c.submitTo("a", 1, expiring), c.submitTo("b", 1, expiring)
	delayed := c.submitTo("a", 1, func(sp *engine.Spec) { sp.NotBefore = c.now.Add(time.Minute) })
	finished := c.submitTo("a", 1, func(*engine.Spec) {})
	c.do(&Call{Cancel: &Cancel{Tenant: "a", JobID: finished}})
	lane := c.state.Job(held).Lane

	c.restore(30 * 24 * time.Hour)
	c.settle()
	c.wantState("a job past its deadline", held, engine.Ready)
	c.wantState("a job past its retention", finished, engine.Cancelled)
	c.wantState("the bystander's job", bystander, engine.Expired)
	if lane.Keys() != 3 {
		t.Errorf("%d idempotency keys are left, want all", lane.Keys())
	}
	if why := c.lead.Query().explainJob(c.now, c.state.Job(delayed)); why.Reason != cause.Paused {
		t.Errorf("a job whose delay is over waits because %s", why.Message)
	}

	c.do(c.policyCall(liftHold))
	c.settle()
	c.wantState("after the hold", held, engine.Expired)
	if c.state.Job(finished) != nil || lane.Keys() != 2 {
		t.Errorf("the finished job or its key outlasts the hold: %d keys", lane.Keys())
	}
}

func TestARestoreFailsTheAtMostOnceJobsThatMayHaveRun(t *testing.T) {
	c := newRestoredCell(t)
	submit := func(delay time.Duration, links *engine.Links) cell.JobID {
		return c.submitTo("a", 1, func(sp *engine.Spec) {
			atMostOnce(sp)
			sp.NotBefore, sp.Links = c.now.Add(delay), links
		})
	}
	after := func(id cell.JobID) *engine.Links {
		return &engine.Links{After: []engine.Dependency{{Job: id}}}
	}
	sequence := func(name string) *engine.Links {
		return &engine.Links{Sequence: name}
	}

	ordinary := c.submitTo("a", 1, func(*engine.Spec) {})
	tomorrow := submit(24*time.Hour, nil)
	doubtful := map[string]cell.JobID{
		"ready":                 submit(0, nil),
		"due during the outage": submit(time.Minute, nil),
		"with a webhook":        submit(0, &engine.Links{Callback: engine.Callback{URL: "https://a.example"}}),
		"after a ready job":     submit(0, after(ordinary)),
		"first in a sequence":   submit(0, sequence("now")),
		"second in a sequence":  submit(0, sequence("now")),
	}
	safe := map[string]cell.JobID{
		"due tomorrow":          tomorrow,
		"two steps after that":  submit(0, after(submit(0, after(tomorrow)))),
		"the head of tomorrow":  submit(24*time.Hour, sequence("later")),
		"behind tomorrow's job": submit(0, sequence("later")),
	}
	bystander := c.submitTo("b", 1, atMostOnce)

	c.restore(time.Hour)
	c.settle()
	for _, what := range slices.Sorted(maps.Keys(doubtful)) {
		c.wantState(what, doubtful[what], engine.Failed)
		if j := c.state.Job(doubtful[what]); j.Error != engine.MayHaveRunError {
			t.Errorf("%s: the error is %q", what, j.Error)
		}
	}
	for _, what := range slices.Sorted(maps.Keys(safe)) {
		c.wantState(what, safe[what], engine.Delayed)
	}
	for range c.state.PostingLanes {
		t.Error("a job that may have succeeded posts its failure")
	}
	c.wantState("an ordinary job", ordinary, engine.Ready)
	c.wantState("the bystander's job", bystander, engine.Ready)

	// A later leader reviews the lane again.
	submitted := c.submitTo("a", 1, atMostOnce)
	c.do(&Call{Retry: &Retry{Tenant: "a", JobID: doubtful["ready"]}})
	c.elect()
	c.settle()
	c.wantState("a new job", submitted, engine.Ready)
	c.wantState("a retried job", doubtful["ready"], engine.Ready)
}

func TestAHoldOutlastsTheReviewOfItsRestore(t *testing.T) {
	const jobs = 3*reviewFailuresPerEntry + 1
	c := newRestoredCell(t)
	c.submitTo("a", jobs, atMostOnce)
	c.submitTo("a", 2*reviewedPerEntry, func(*engine.Spec) {})
	c.restore(time.Hour)

	for c.state.Count(engine.Failed) == 0 {
		c.entry()
	}
	c.elect()
	c.do(c.policyCall(liftHold))

	if failed := c.state.Count(engine.Failed); failed != jobs {
		t.Errorf("the hold ended when %d of %d jobs had failed", failed, jobs)
	}
}

func TestAScheduledJobThatMayHaveRunFailsAtOnce(t *testing.T) {
	c := newRestoredCell(t)
	lane := cell.Lane{Tenant: "a", Class: cell.ClassBatch}
	change := &Change{
		Object: engine.ObjectFact{Lane: lane, Kind: engine.ObjectSchedule, ID: "s"},
		Job:    &c.submission(lane, 1, nil, false).Items[0], MayHaveRun: true,
	}
	c.do(&Call{Change: change})
	c.settle()

	c.wantState("the job", change.Job.ID, engine.Failed)
	if change.Err != nil || c.lead.core.sched.Query().Waits(change.Job.ID) {
		t.Errorf("the scheduler still has the job, or the change failed: %v", change.Err)
	}
}
