package leader

import (
	"errors"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// manualMigration is a simulation whose lane of tenant a can be moved by hand.
type manualMigration struct {
	*simulation

	t     *testing.T
	lane  cell.Lane
	move  cell.Move
	epoch cell.Epoch
}

func newManualMigration(t *testing.T) *manualMigration {
	t.Helper()
	w := newSimulation(t, testConfig(), engine.DefaultLimits(), 1)
	w.tenant(tenancy.TenantPolicy{Tenant: "a", Weight: 1000})
	w.tenant(tenancy.TenantPolicy{Tenant: "b", Weight: 1000})
	w.run(w.now)
	return &manualMigration{
		simulation: w, t: t, lane: cell.Lane{Tenant: "a", Class: cell.ClassBatch},
		move: cell.Move{Migration: "m", Attempt: 1}, epoch: 1,
	}
}

// do makes a call and completes it immediately.
func (m *manualMigration) do(c *Call) *Call {
	m.t.Helper()
	done := false
	m.call(c, func() { done = true })
	m.run(m.now)
	if !done || c.Err != nil {
		m.t.Fatalf("%+v is done %v: %v", c, done, c.Err)
	}
	return c
}

func (m *manualMigration) mode(mode cell.Mode) {
	m.t.Helper()
	m.epoch++
	c := m.do(&Call{
		Move: &Move{Fact: &engine.ModeFact{Lane: m.lane, Mode: mode, Epoch: m.epoch, Move: m.move}},
	})
	if err := c.Move.Result.Err; err != nil {
		m.t.Fatal(err)
	}
}

func (m *manualMigration) one(run time.Duration) *plan {
	m.t.Helper()
	p := m.submit(job{tenant: m.lane.Tenant, class: m.lane.Class, run: run})[0]
	m.run(m.now)
	return p
}

// hold grants the lane's next job to a worker that never reports.
func (m *manualMigration) hold() Leased {
	m.t.Helper()
	c := m.do(&Call{Poll: &Poll{
		Session: SessionID{Name: "by hand"}, Worker: "by hand", Operations: []cell.Operation{"op"},
		Classes: [2]bool{true, true}, Slots: 4, Sequence: 1, Want: 1, Until: m.now.Add(time.Second),
		LeaseDuration: 10 * time.Second,
	}})
	if len(c.Poll.Leases) != 1 {
		m.t.Fatalf("granted %+v", c.Poll.Leases)
	}
	return c.Poll.Leases[0]
}

func (m *manualMigration) report(le Leased, epochs Epochs, outcome bool) *Report {
	m.t.Helper()
	r := &Report{Session: SessionID{Name: "by hand"}, Epochs: epochs}
	if outcome {
		r.Outcomes = []Outcome{{JobID: le.JobID, Token: le.Token, Kind: engine.OutcomeSuccess}}
	} else {
		r.Extensions = []LeaseRef{{JobID: le.JobID, Token: le.Token}}
	}
	return m.do(&Call{Report: r}).Report
}

// A fenced lane rejects every kind of request, item by item, and other lanes are unaffected.
func TestFencedLaneAcceptsNothing(t *testing.T) {
	m := newManualMigration(t)
	p := m.one(time.Second)
	le := m.hold()
	m.one(time.Second)
	rejected := m.lead.Query().Rejected()
	m.mode(cell.ModeFenced)
	items := []engine.SubmitFact{
		{ID: m.newID(), Tenant: "a", Class: cell.ClassBatch, Spec: engine.Spec{Operation: "op"}},
		{
			ID: m.newID(), Tenant: "a", Class: cell.ClassInteractive,
			Spec: engine.Spec{Operation: "op"},
		},
		{ID: m.newID(), Tenant: "b", Class: cell.ClassBatch, Spec: engine.Spec{Operation: "op"}},
	}
	for i := range items {
		m.plans[items[i].ID] = &plan{
			id: items[i].ID, name: "by hand", tenant: items[i].Tenant, class: items[i].Class,
		}
	}
	s := m.do(&Call{Submit: &Submit{Items: items}}).Submit
	for i, want := range []bool{true, false, false} {
		err := s.Results[i].Err
		if errors.Is(err, engine.ErrLaneMoving) != want || !want && err != nil {
			t.Errorf("submission %d: %v", i, err)
		}
	}
	if m.lead.Query().Rejected() != rejected {
		t.Error("a call to a migrating lane was counted as a rejection")
	}
	refusals := map[string]error{
		"outcome": m.report(le, Epochs{}, true).Results[0].Err,
		"cancel":  m.do(&Call{Cancel: &Cancel{Tenant: "a", JobID: p.id}}).Cancel.Result.Err,
		"retry":   m.do(&Call{Retry: &Retry{Tenant: "a", JobID: p.id}}).Retry.Result.Err,
	}
	for name, err := range refusals {
		if !errors.Is(err, engine.ErrLaneMoving) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if r := m.report(le, Epochs{}, false); len(r.Cancels)+len(r.Elsewhere) > 0 {
		t.Errorf("an extension returned %+v and %+v", r.Cancels, r.Elsewhere)
	}
	// No worker is granted that lane's waiting jobs.
	m.worker("other", 4, 0).start()
	m.worker("own", 4, 0).id.Tenant = "a"
	m.workers[1].start()
	m.runFor(time.Minute)
	if n := m.state.Lane(m.lane).Count(engine.Ready); n != 1 {
		t.Errorf("%d jobs are ready in the lane", n)
	}
	x, _ := m.lead.Query().Explain(m.now, "a", m.lead.Query().Shadow(m.lane, 5)[0])
	if x.Reason != cause.Move {
		t.Errorf("the wait reason is %v, want cause.Move: %s", x.Reason, x.Message)
	}
	m.mode(cell.ModeOpen)
	m.runFor(time.Minute)
	if n := m.state.Lane(m.lane).Count(engine.Ready); n != 0 {
		t.Errorf("%d jobs are ready in the lane after it was opened", n)
	}
}

// A lease survives a fence that outlasts it, even across a change of leader. It expires a full
// duration after the lane reopens.
func TestFenceStopsLeaseClocks(t *testing.T) {
	for name, elect := range map[string]bool{"same leader": false, "new leader": true} {
		t.Run(name, func(t *testing.T) {
			m := newManualMigration(t)
			p := m.one(time.Second)
			m.hold()
			m.runFor(9 * time.Second)
			m.mode(cell.ModeFenced)
			if elect {
				m.restart()
			}
			m.runFor(time.Hour)
			m.mode(cell.ModeOpen)
			m.runFor(9 * time.Second)
			if j := m.state.Job(p.id); j.State != engine.Leased {
				t.Fatalf("the job is %v, want leased", j.State)
			}
			m.runFor(2 * time.Second)
			if j := m.state.Job(p.id); j.State != engine.Ready || j.Lost != 1 {
				t.Fatalf("the job is %v with %d lost attempts, want ready with 1", j.State, j.Lost)
			}
		})
	}
}

// An open lane redirects callers with an older epoch, and serves those with its own or a newer one.
func TestEpochs(t *testing.T) {
	for ahead, want := range map[int]error{-1: engine.ErrLaneMoved, 0: nil, 1: nil} {
		m := newManualMigration(t)
		p := m.one(time.Hour)
		le := m.hold()
		m.mode(cell.ModeFenced)
		m.mode(cell.ModeOpen)
		known := Epochs{0, cell.Epoch(int(m.epoch) + ahead)}
		f := engine.SubmitFact{
			ID: m.newID(), Tenant: "a", Class: cell.ClassBatch, Spec: engine.Spec{Operation: "op"},
		}
		for name, err := range map[string]error{
			"submit": m.do(&Call{
				Submit: &Submit{Items: []engine.SubmitFact{f}, Epochs: known},
			}).Submit.Results[0].Err,
			"cancel": m.do(&Call{
				Cancel: &Cancel{Tenant: "a", JobID: p.id, Epochs: known},
			}).Cancel.Result.Err,
			"retry": m.do(&Call{
				Retry: &Retry{Tenant: "a", JobID: p.id, Epochs: known},
			}).Retry.Result.Err,
			"report": m.report(le, known, true).Results[0].Err,
		} {
			lane := errors.As(err, new(*engine.LaneError))
			if lane != (want != nil) || want != nil && !errors.Is(err, want) {
				t.Errorf("%s at an epoch %d ahead: %v, not %v", name, ahead, err, want)
			}
		}
	}
}

// A lease migrates with its lane. The source neither revokes nor extends it, and counts its slot as
// busy until the worker stops.
func TestLeaseLeaves(t *testing.T) {
	m := newManualMigration(t)
	p := m.one(time.Hour)
	le := m.hold()
	m.mode(cell.ModeFenced)
	m.mode(cell.ModeStandby)
	used := func() int64 { return m.lead.Query().Use(cell.ClassBatch).Used }
	for range 3 {
		m.runFor(8 * time.Second)
		if r := m.report(le, Epochs{}, false); len(r.Cancels) > 0 || len(r.Elsewhere) != 1 {
			t.Fatalf("an extension returned %+v and %+v", r.Cancels, r.Elsewhere)
		}
	}
	if used() != 1 {
		t.Errorf("%d slots are used", used())
	}
	if err := m.report(le, Epochs{}, true).Results[0].Err; !errors.Is(err, engine.ErrLaneMoved) {
		t.Errorf("its end: %v", err)
	}
	if used() != 0 || m.state.Job(p.id).State != engine.Leased {
		t.Errorf("%d slots are used, and the job is %v", used(), m.state.Job(p.id).State)
	}
	// The lane returns. The lease gets a full grace period and finishes here.
	m.mode(cell.ModeOpen)
	m.runFor(9 * time.Second)
	r := m.report(le, Epochs{}, true)
	if r.Results[0].Err != nil || m.state.Job(p.id).State != engine.Succeeded {
		t.Errorf("its end: %v", r.Results[0].Err)
	}
}

// A lane's mode change is sealed alone, ahead of earlier calls. Their requests for that lane are
// then rejected.
func TestModeChangesAreSealedFirst(t *testing.T) {
	m := newManualMigration(t)
	var sizes []int
	m.watch = func(e *engine.Entry) { sizes = append(sizes, len(e.Facts)) }
	before := m.submit(job{tenant: "a", class: cell.ClassBatch}, job{
		tenant: "b", class: cell.ClassBatch,
	})
	m.mode(cell.ModeFenced)
	if !errors.Is(before[0].result.Err, engine.ErrLaneMoving) || before[1].result.Err != nil {
		t.Errorf("asked before: %v and %v", before[0].result.Err, before[1].result.Err)
	}
	if len(sizes) != 2 || sizes[0] != 1 || sizes[1] != 1 {
		t.Errorf("entries of %v facts", sizes)
	}
}

// Predict estimates the wait behind a lane's backlog, whether or not the lane is open.
func TestPredict(t *testing.T) {
	m := newManualMigration(t)
	if d := m.lead.Query().Predict(m.lane); d != 0 {
		t.Errorf("%v in a cell without workers", d)
	}
	m.mode(cell.ModeFenced)
	m.mode(cell.ModeOpen)
	m.worker("w", 4, 0).start()
	var jobs []job
	for range 44 {
		jobs = append(jobs, job{
			tenant: "a", class: cell.ClassBatch, run: time.Minute,
			spec: engine.Spec{Operation: "op", Cost: cell.Unit},
		})
	}
	m.submit(jobs...)
	m.run(m.now)
	check := func() {
		if d := m.lead.Query().Predict(m.lane); d != 10*time.Second {
			t.Errorf("%v for 40 seconds of work on four slots", d)
		}
	}
	check()
	m.mode(cell.ModeFenced)
	check()
}

// Imports that each fill an entry alternate with other calls, so that neither starves.
func TestCopiesTakeTurns(t *testing.T) {
	m := newManualMigration(t)
	m.lead.core.cfg.EntryBytesMax, m.lead.core.cfg.CallBytesPerEntry = 1000, 500
	m.lead.core.cfg.EntryBytesAloneMax = 1000
	var kinds string
	m.watch = func(e *engine.Entry) {
		switch e.Facts[0].(type) {
		case *engine.SubmitFact:
			kinds += "s"
		case *engine.ImportFact:
			kinds += "i"
		}
	}
	for range 4 {
		f := engine.ImportFact{
			Lane: m.lane, Move: m.move, End: engine.Cursor{Seeded: 1}, Records: make([]byte, 950),
		}
		m.call(&Call{Move: &Move{Fact: &f}}, nil)
	}
	for range 4 {
		m.submit(job{
			tenant: "a", class: cell.ClassInteractive,
			spec: engine.Spec{Operation: "op", Content: engine.Parts{
				Payload: engine.Payload{
					Kind: engine.PayloadData, Data: make([]byte, 900*bulkDiscount),
				},
			}.Pack()},
		})
	}
	m.run(m.now)
	if kinds != "sisisisi" {
		t.Errorf("entries begin with %s", kinds)
	}
}

// copyTo copies the lane's remaining changes to the other cell.
func (m *manualMigration) copyTo(n *manualMigration, from engine.Cursor) engine.Cursor {
	m.t.Helper()
	for {
		records, _, next, err := m.state.Export(m.lane, from, 1000, 1000)
		if err != nil {
			m.t.Fatal(err)
		}
		if next == from {
			return from
		}
		f := engine.ImportFact{
			Lane: m.lane, Move: m.move, Begin: from, End: next, Records: records.Bytes,
		}
		if err := n.do(&Call{Move: &Move{Fact: &f}}).Move.Result.Err; err != nil {
			m.t.Fatal(err)
		}
		from = next
	}
}

// A job finishes in another cell while a local worker still runs it. The worker is told to stop
// only once the lane returns.
func TestJobFinishedInAnotherCell(t *testing.T) {
	m := newManualMigration(t)
	n := &manualMigration{
		simulation: newSimulation(t, testConfig(), engine.DefaultLimits(), 2), t: t,
	}
	p := m.one(time.Hour)
	le := m.hold()
	n.lane, n.move, n.epoch = m.lane, m.move, 100
	stage := engine.StageFact{
		Lane: m.lane, Policy: m.state.Tenant("a").Policy, Move: m.move, Epoch: n.epoch,
	}
	calls := []*Call{
		n.do(&Call{Move: &Move{Fact: &stage}}),
		m.do(&Call{Move: &Move{Fact: &engine.TrackFact{Lane: m.lane, Move: m.move}}}),
	}
	for _, c := range calls {
		if r := &c.Move.Result; r.Err != nil {
			t.Fatal(r.Err)
		}
	}
	m.mode(cell.ModeFenced)
	at := m.copyTo(n, engine.Cursor{})
	n.mode(cell.ModeOpen)
	m.mode(cell.ModeStandby)
	if err := n.do(&Call{Cancel: &Cancel{Tenant: "a", JobID: p.id}}).Cancel.Result.Err; err != nil {
		t.Fatal(err)
	}
	n.mode(cell.ModeFenced)
	n.copyTo(m, at)
	if r := m.report(le, Epochs{}, false); len(r.Cancels) != 0 || len(r.Elsewhere) != 1 {
		t.Errorf("an extension returned %+v and %+v", r.Cancels, r.Elsewhere)
	}
	m.epoch = 200
	m.mode(cell.ModeOpen)
	if r := m.report(le, Epochs{}, false); len(r.Cancels) != 1 || len(r.Elsewhere) != 0 {
		t.Errorf("after the lane returned, an extension got %+v and %+v", r.Cancels, r.Elsewhere)
	}
}

// The target stores a backlog compactly, so the leader sees copies of the imported jobs.
func TestEveryJobOfAnImportedBacklogRuns(t *testing.T) {
	m := newManualMigration(t)
	n := &manualMigration{
		simulation: newSimulation(t, testConfig(), engine.DefaultLimits(), 2), t: t,
	}
	const each = 150
	var jobs []job
	for _, notBefore := range []cell.Instant{0, m.now.Add(time.Second)} {
		for range each {
			jobs = append(jobs, job{
				tenant: "a", class: cell.ClassBatch, run: time.Millisecond,
				spec: engine.Spec{Operation: "op", NotBefore: notBefore},
			})
		}
	}
	m.submit(jobs...)
	m.runFor(2 * time.Second)
	n.runFor(2 * time.Second)
	n.lane, n.move, n.epoch = m.lane, m.move, 100
	n.do(&Call{Move: &Move{Fact: &engine.StageFact{
		Lane: m.lane, Policy: m.state.Tenant("a").Policy, Move: m.move, Epoch: n.epoch,
	}}})
	m.do(&Call{Move: &Move{Fact: &engine.TrackFact{Lane: m.lane, Move: m.move}}})
	m.mode(cell.ModeFenced)
	m.copyTo(n, engine.Cursor{})
	n.mode(cell.ModeOpen)
	if ready := n.state.Lane(n.lane).Count(engine.Ready); ready != 2*each {
		t.Fatalf("%d jobs were imported", ready)
	}
	n.plans = m.plans
	n.worker("w", 16, 0).start()
	n.runFor(time.Minute)
	if left := n.state.Lane(n.lane).Count(engine.Ready); left > 0 {
		t.Errorf("%d imported jobs did not run", left)
	}
}
