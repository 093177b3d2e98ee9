package leader

import (
	"strconv"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/engine"
)

// newReceivingCell returns a cell that has had neither class of tenant a, and has just received
// the batch class.
func newReceivingCell(t *testing.T) *manualMigration {
	t.Helper()
	m := newManualMigration(t)
	for _, class := range cell.Classes() {
		m.lane.Class = class
		m.mode(cell.ModeFenced)
		m.mode(cell.ModeStandby)
	}
	m.mode(cell.ModeOpen)
	m.worker("w", 4, 0).start()
	return m
}

func (m *manualMigration) withKey(key cell.ConcurrencyKey) *plan {
	spec := engine.Spec{
		Operation: "op",
		Keys:      []cell.ConcurrencyKey{key},
	}
	p := m.submit(job{
		tenant: "a", class: m.lane.Class, run: time.Second,
		spec: spec,
	})[0]
	m.runFor(time.Second)
	return p
}

func accountKey() cell.ConcurrencyKey { return cell.ConcurrencyKey{Key: "account", Max: 1} }

func TestKeysWaitForTheOtherClass(t *testing.T) {
	m := newReceivingCell(t)
	keyed, plain := m.withKey(accountKey()), m.one(time.Second)
	scheduled := m.withKey(engine.OverlapKey("report"))
	if keyed.started != 0 || plain.started == 0 || scheduled.started == 0 {
		t.Fatalf("the jobs started at %v, %v and %v, want all but the first",
			keyed.started, plain.started, scheduled.started)
	}
	if x, _ := m.lead.Query().Explain(m.now, "a", keyed.id); x.Reason != cause.Move {
		t.Errorf("the wait reason is %v: %s", x.Reason, x.Message)
	}

	// A switch back that is given up changes nothing.
	m.mode(cell.ModeFenced)
	m.mode(cell.ModeOpen)
	m.runFor(time.Second)
	if keyed.started != 0 {
		t.Fatal("the job started after a fence was removed")
	}

	m.lane.Class = cell.ClassInteractive
	m.mode(cell.ModeOpen)
	m.runFor(time.Second)
	if keyed.started == 0 || m.state.Tenant("a").SplitSince() != 0 {
		t.Error("the job still waits, or the tenant counts as split, with both classes here")
	}
}

// The mover ends the first canary on this report, so nothing else may cause it.
func TestCellReportsJobsThatAwaitTheOtherClass(t *testing.T) {
	m := newReceivingCell(t)
	batch := m.lane
	run := job{tenant: "a", class: batch.Class, run: time.Hour}
	run.spec.Operation, run.spec.Keys = "op", []cell.ConcurrencyKey{engine.OverlapKey("report")}
	m.submit(run)
	m.submit(run) // it waits for the first, which is no fault of the split
	m.runFor(time.Second)
	if m.lead.Query().AwaitsOtherClass(batch) {
		t.Error("a schedule's run is reported")
	}

	m.withKey(accountKey())
	if !m.lead.Query().AwaitsOtherClass(batch) {
		t.Error("a job with a concurrency key is not reported")
	}

	m.lane.Class = cell.ClassInteractive
	m.mode(cell.ModeOpen)
	m.withKey(accountKey())
	if m.lead.Query().AwaitsOtherClass(batch) {
		t.Error("a job is reported with both classes here")
	}
}

func TestKeysWaitForAtMostFiveMinutes(t *testing.T) {
	m := newReceivingCell(t)
	began := m.now
	keyed := m.withKey(accountKey())
	m.run(began.Add(time.Minute))
	m.restart()
	m.runFor(time.Hour)

	if waited := keyed.started.Sub(began); waited.Truncate(time.Second) != cell.SplitKeyWaitMax {
		t.Errorf("the job waited for %v, want %v", waited, cell.SplitKeyWaitMax)
	}
}

func TestNewLeaderDoesNotRepeatAFinishedKeyWait(t *testing.T) {
	m := newReceivingCell(t)
	m.runFor(time.Hour)
	m.restart()
	m.runFor(time.Minute)
	if m.withKey(accountKey()).started == 0 {
		t.Error("a job waits an hour after the split")
	}
}

// Otherwise the migration would take the cell for one that starts no jobs, and be reversed.
func TestJobsWithManyWithheldKeysCountAsBlocked(t *testing.T) {
	const jobs = 200
	m := newReceivingCell(t)
	for i := range jobs {
		m.withKey(cell.ConcurrencyKey{Key: strconv.Itoa(i), Max: 1})
	}
	if blocked, _ := m.lead.Query().Obstructed(m.now, m.lane); blocked != jobs {
		t.Errorf("%d of %d jobs count as blocked", blocked, jobs)
	}
}

// The cell that a class has left counts that class's leases, so its other class need not wait.
func TestKeysDoNotWaitInTheSource(t *testing.T) {
	m := newManualMigration(t)
	m.worker("w", 4, 0).start()
	m.mode(cell.ModeFenced)
	m.mode(cell.ModeStandby)

	m.lane.Class = cell.ClassInteractive
	if m.withKey(accountKey()).started == 0 {
		t.Error("the job waits")
	}
}

// A new leader of the source does not count the leases that have left. It waits only if one of them
// has a concurrency key, because otherwise no key is in use elsewhere.
func TestNewLeaderOfTheSourceWaitsOnlyForMovedKeys(t *testing.T) {
	for name, movedKeys := range map[string][]cell.ConcurrencyKey{
		"the moved job has no key": nil,
		"the moved job has a key":  {{Key: "account", Max: 5}},
	} {
		t.Run(name, func(t *testing.T) {
			m := newManualMigration(t)
			spec := engine.Spec{
				Operation: "op",
				Keys:      movedKeys,
			}
			m.submit(job{tenant: "a", class: m.lane.Class, run: time.Hour, spec: spec})
			m.run(m.now)
			m.hold()
			m.mode(cell.ModeFenced)
			m.mode(cell.ModeStandby)

			m.restart()
			m.worker("w", 4, 0).start()
			m.lane.Class = cell.ClassInteractive
			keyed := m.withKey(cell.ConcurrencyKey{Key: "account", Max: 5})
			m.runFor(time.Minute)
			if waits, want := keyed.started == 0, movedKeys != nil; waits != want {
				t.Errorf("the interactive job waits: %t, want %t", waits, want)
			}
		})
	}
}

// The handler of a cancelled job may still be stopping, although its lease has ended.
func TestNewLeaderOfTheSourceWaitsForACancelledJobsKey(t *testing.T) {
	m := newManualMigration(t)
	spec := engine.Spec{
		Operation: "op",
		Keys:      []cell.ConcurrencyKey{accountKey()},
	}
	running := m.submit(job{tenant: "a", class: m.lane.Class, run: time.Hour, spec: spec})
	m.run(m.now)
	m.hold()
	m.do(&Call{Cancel: &Cancel{Tenant: "a", JobID: running[0].id}})
	m.mode(cell.ModeFenced)
	m.mode(cell.ModeStandby)

	m.restart()
	m.worker("w", 4, 0).start()
	m.lane.Class = cell.ClassInteractive
	if m.withKey(accountKey()).started != 0 {
		t.Error("the interactive job has started beside the cancelled job's handler")
	}
}

func TestSourceStopsCountingTheSlotsOfMovedJobs(t *testing.T) {
	m := newManualMigration(t)
	m.one(time.Hour)
	m.one(time.Hour)
	finishes := m.hold()
	m.do(&Call{Report: &Report{Session: SessionID{Name: "by hand"}, Sequence: 1, Want: 1}})
	want := func(when string, running, occupied int64) {
		t.Helper()
		sample := sampler{m.lead.query}.Lane(m.now, m.lane)
		if used := m.lead.Query().Use(cell.ClassBatch).Used; sample.Running != running || used != occupied {
			t.Errorf("%s, %d jobs count and %d slots are occupied, want %d and %d",
				when, sample.Running, used, running, occupied)
		}
	}

	m.mode(cell.ModeFenced)
	want("at the fence", 2, 2)
	m.report(finishes, Epochs{}, true)
	want("after a rejected outcome", 1, 2)
	m.mode(cell.ModeStandby)
	m.runFor(time.Millisecond)
	want("after the move", 0, 1)
}
