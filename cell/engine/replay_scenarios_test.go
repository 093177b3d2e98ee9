package engine_test

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/budget"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// replayScenarios says what the logs in replayDir contain. A scenario runs only once, when
// -rewrite finds that its log is missing.
func replayScenarios() map[string]func(*logWriter) {
	memory := func(l *engine.Limits) { l.MemoryBytesMax = 64 << 10 }
	disk := func(l *engine.Limits) { l.DiskBytesMax = 64 << 10 }
	under := func(limit func(*engine.Limits), scenario func(*logWriter)) func(*logWriter) {
		return func(w *logWriter) {
			w.limit(limit)
			scenario(w)
		}
	}

	return map[string]func(*logWriter){
		"TimerTurns-order":         (*logWriter).expireInTwoLanes,
		"TieredRetention-eviction": (*logWriter).succeedAfterFailures,
		"TieredRetention-pin":      (*logWriter).outliveDependency,
		"TieredRetention-batch":    (*logWriter).outliveBatch,
		"AttemptHistory-attempts":  (*logWriter).fillHistory,
		"KeepFailures-history":     (*logWriter).fillHistory,
		"KeepFailures-log":         (*logWriter).logForDroppedJob,
		"Supersede-running":        (*logWriter).replaceRunningJob,
		"Supersede-failed":         (*logWriter).replaceFailedJob,
		"KeepBudgetKeys-accounts":  (*logWriter).importManyAccounts,
		"HasAllowances-spent":      (*logWriter).keepSpentPayloads,
		"HasAllowances-details":    (*logWriter).trimLongErrors,
		"HasAllowances-brief":      (*logWriter).failBriefly,
		"HasAllowances-callback":   (*logWriter).postEscapedError,
		"CopyOverdraft-memory":     under(memory, (*logWriter).copyIntoFullCell),
		"CopyOverdraft-disk":       under(disk, (*logWriter).copyIntoFullCell),
		"FailedBytesSpared-memory": under(memory, (*logWriter).competeForMemory),
		"FailedBytesSpared-disk":   under(disk, (*logWriter).competeForDisk),
		"EvictByTenant-memory":     under(memory, (*logWriter).competeForMemory),
		"EvictByTenant-disk":       under(disk, (*logWriter).competeForDisk),
		"KeepStarts-halved":        (*logWriter).halveStartRate,
		"KeepStranded-follow-up":   (*logWriter).strandFollowUp,
		"KeepStranded-batch":       (*logWriter).failInBatch,
		"Children-cancelled":       (*logWriter).cancelNamedParent,
		"Packed-content":           (*logWriter).submitUnpacked,
		"KeepConditions-deadline":  func(w *logWriter) { w.retryExpired(false) },
		"KeepConditions-delay":     (*logWriter).retryDelayed,
		"Headroom-import":          (*logWriter).importBeyondLimit,
		"Timed-retry":              func(w *logWriter) { w.retryExpired(true) },
		"TimeSplit-departure":      (*logWriter).sendOneClassAway,
	}
}

// logWriter applies facts, and keeps their entries in the format of replayDir. It knows the
// tenants globex and initech. The tenant acme is left for migrations.
type logWriter struct {
	t    *testing.T
	s    *engine.State
	now  cell.Instant
	jobs uint32
	log  []byte
}

func newLogWriter(t *testing.T, limits engine.Limits) *logWriter {
	w := &logWriter{t: t, s: newState(t, engine.DefaultLimits()), now: start}
	w.must(&engine.LimitsFact{Limits: limits}, replayPolicy("globex"), replayPolicy("initech"))
	return w
}

func replayPolicy(tenant cell.TenantID) *engine.PolicyFact {
	return &engine.PolicyFact{Policy: tenancy.TenantPolicy{Tenant: tenant, Weight: 1000, Epoch: 1}}
}

// write appends one entry, a millisecond after the last.
func (w *logWriter) write(facts ...engine.Fact) []engine.Result {
	w.t.Helper()
	w.now = w.now.Add(time.Millisecond)
	b := engine.AppendEntry(nil, &engine.Entry{Time: w.now, Facts: facts})
	w.log = append(binary.BigEndian.AppendUint32(w.log, uint32(len(b))), b...)

	e, err := engine.DecodeEntry(b)
	if err != nil {
		w.t.Fatal(err)
	}
	return w.s.Apply(w.s.Index()+1, e).Results
}

func (w *logWriter) must(facts ...engine.Fact) {
	w.t.Helper()
	for i, r := range w.write(facts...) {
		if r.Err != nil || r.Duplicate {
			w.t.Fatalf("%T: %+v", facts[i], r)
		}
	}
}

func (w *logWriter) pass(d time.Duration) {
	w.now = w.now.Add(d)
	w.write()
}

func (w *logWriter) limit(change func(*engine.Limits)) {
	limits := w.s.Limits()
	change(&limits)
	w.must(&engine.LimitsFact{Limits: limits})
}

func zeroPayload(size int) engine.Payload {
	return engine.Payload{Kind: engine.PayloadData, Data: make([]byte, size)}
}

// submission completes a spec, and gives the job a payload of that size.
func (w *logWriter) submission(tenant cell.TenantID, size int, sp engine.Spec) *engine.SubmitFact {
	w.jobs++
	f := &engine.SubmitFact{Tenant: tenant, Class: cell.ClassBatch, Packed: true, Spec: sp}
	binary.BigEndian.PutUint32(f.ID[12:], w.jobs)
	f.ID[0] = tenant[0]

	f.Spec.Operation, f.Spec.Retry.AttemptsMax, f.Spec.Retention = "op", 20, time.Hour
	f.Spec.Content = engine.Parts{Payload: zeroPayload(size)}.Pack()
	return f
}

func (w *logWriter) submit(tenant cell.TenantID, size int, sp engine.Spec) cell.JobID {
	w.t.Helper()
	f := w.submission(tenant, size, sp)
	w.must(f)
	return f.ID
}

// attempt grants a job, and ends the attempt with an outcome.
func (w *logWriter) attempt(id cell.JobID, outcome engine.OutcomeFact) engine.Token {
	w.t.Helper()
	w.must(&engine.GrantFact{ID: id, Lease: engine.Lease{Session: "s", Worker: "w"}})
	outcome.ID, outcome.Token = id, w.s.Job(id).Lease.Token
	w.must(&outcome)
	return outcome.Token
}

// succeed runs n jobs with results of that size.
func (w *logWriter) succeed(tenant cell.TenantID, n, size int) {
	for range n {
		w.attempt(w.submit(tenant, 1, engine.Spec{}),
			engine.OutcomeFact{Kind: engine.OutcomeSuccess, Result: zeroPayload(size)})
	}
}

func fatalOutcome(text string) engine.OutcomeFact {
	return engine.OutcomeFact{Kind: engine.OutcomeFatal, Error: text}
}

// fail runs n jobs with payloads of that size.
func (w *logWriter) fail(tenant cell.TenantID, n, size int) {
	for range n {
		w.attempt(w.submit(tenant, size, engine.Spec{}), fatalOutcome("no"))
	}
}

// source returns another cell, which has acme.
func (w *logWriter) source() *logWriter {
	source := newLogWriter(w.t, limitsBefore(""))
	source.must(replayPolicy("acme"))
	return source
}

// stage fences acme's batch lane at the source, and returns the fact that copies it here.
func (w *logWriter) stage(source *logWriter) *engine.ImportFact {
	w.t.Helper()
	w.must(&engine.StageFact{
		Lane: testLane, Policy: replayPolicy("acme").Policy, Move: siteMove, Epoch: 2,
	})
	source.must(&engine.TrackFact{Lane: testLane, Move: siteMove}, cellMode(cell.ModeFenced, 3, 0))
	return w.nextImport(source)
}

func (w *logWriter) nextImport(source *logWriter) *engine.ImportFact {
	w.t.Helper()
	from := w.s.Lane(testLane).Cursor
	records, _, end, err := source.s.Export(testLane, from, 1<<20, 1<<20)
	if err != nil {
		w.t.Fatal(err)
	}
	return &engine.ImportFact{
		Lane: testLane, Move: siteMove, Begin: from, End: end,
		Records: records.Bytes, Headroom: true,
	}
}

// All of globex's deadlines precede initech's, and an entry fires only some of them.
func (w *logWriter) expireInTwoLanes() {
	w.limit(func(l *engine.Limits) { l.TimersPerEntryMax = 4 })
	for _, tenant := range []cell.TenantID{"globex", "initech"} {
		for range 6 {
			w.submit(tenant, 1, engine.Spec{Deadline: w.now.Add(time.Minute)})
		}
	}
	for range 3 {
		w.pass(2 * time.Minute)
	}
}

func (w *logWriter) succeedAfterFailures() {
	w.limit(func(l *engine.Limits) { l.FinishedJobsMax = 5 })
	w.fail("globex", 2, 1)
	w.succeed("globex", 6, 1)
}

// A result's retention ends while a delayed job still depends on it.
func (w *logWriter) outliveDependency() {
	first := w.submit("globex", 1, engine.Spec{})
	w.submit("globex", 1, engine.Spec{NotBefore: w.now.Add(5 * time.Hour), Links: afterJob(first)})
	w.attempt(first, engine.OutcomeFact{Kind: engine.OutcomeSuccess})
	w.pass(2 * time.Hour)
}

// A job batch's retention ends while a delayed job still depends on it.
func (w *logWriter) outliveBatch() {
	lane := cell.Lane{Tenant: "globex", Class: cell.ClassBatch}
	w.must(&engine.BatchFact{Lane: lane, ID: "b", Retention: time.Minute})
	member := w.submit("globex", 1, engine.Spec{Links: &engine.Links{Batch: "b"}})
	w.must(&engine.BatchFact{Lane: lane, ID: "b", Close: true})
	w.submit("globex", 1, engine.Spec{
		NotBefore: w.now.Add(5 * time.Hour),
		Links:     &engine.Links{After: []engine.Dependency{{Batch: "b"}}},
	})

	w.attempt(member, engine.OutcomeFact{Kind: engine.OutcomeSuccess})
	w.pass(time.Second)
	w.pass(10 * time.Minute)
}

func (w *logWriter) strandFollowUp() {
	first := w.submit("globex", 1, engine.Spec{Retention: time.Hour})
	w.submit("globex", 1, engine.Spec{
		Retention: time.Minute, Retry: engine.Retry{FailedRetentionSeconds: 3600},
		Links: &engine.Links{After: []engine.Dependency{{Job: first}}},
	})

	w.attempt(first, engine.OutcomeFact{Kind: engine.OutcomeFatal})
	w.pass(time.Second)
	w.pass(10 * time.Minute)
}

func (w *logWriter) failInBatch() {
	lane := cell.Lane{Tenant: "globex", Class: cell.ClassBatch}
	w.must(&engine.BatchFact{Lane: lane, ID: "b", Retention: time.Minute})
	member := w.submit("globex", 1, engine.Spec{Retention: time.Hour, Links: &engine.Links{Batch: "b"}})

	w.attempt(member, engine.OutcomeFact{Kind: engine.OutcomeFatal})
	w.pass(10 * time.Minute)
}

func (w *logWriter) cancelNamedParent() {
	parent := w.submit("globex", 1, engine.Spec{})
	w.attempt(parent, engine.OutcomeFact{Kind: engine.OutcomeRelease})

	lane, id := cell.Lane{Tenant: "globex", Class: cell.ClassBatch}, "wait:"+parent.String()+":a"
	w.must(&engine.BatchFact{Lane: lane, ID: id, Retention: time.Minute})
	w.submit("globex", 1, engine.Spec{Links: &engine.Links{Batch: id}})
	w.must(&engine.CancelFact{ID: parent, Tenant: "globex"})
}

// Three failures are followed by more releases than a history keeps.
func (w *logWriter) fillHistory() {
	id := w.submit("globex", 1, engine.Spec{})
	for range 3 {
		w.attempt(id, engine.OutcomeFact{Kind: engine.OutcomeFailure, Error: "no"})
	}
	for range engine.AttemptsKept {
		w.attempt(id, engine.OutcomeFact{Kind: engine.OutcomeRelease})
	}
}

func (w *logWriter) logForDroppedJob() {
	w.limit(func(l *engine.Limits) { l.FinishedBytesMax = 4 << 10 })
	id := w.submit("globex", 8<<10, engine.Spec{})
	token := w.attempt(id, fatalOutcome("no"))
	w.write(&engine.LogFact{ID: id, Token: token, Log: logOf("why")})
}

func (w *logWriter) submitVersion() cell.JobID {
	links := &engine.Links{Unique: "u", Replace: true}
	return w.submit("globex", 1, engine.Spec{Links: links})
}

func (w *logWriter) replaceRunningJob() {
	id := w.submitVersion()
	w.must(&engine.GrantFact{ID: id})
	w.submitVersion()
	w.must(&engine.OutcomeFact{ID: id, Token: w.s.Job(id).Lease.Token, Kind: engine.OutcomeFailure})
}

func (w *logWriter) replaceFailedJob() {
	w.attempt(w.submitVersion(), fatalOutcome("no"))
	w.submitVersion()
}

// The accounts arrive with a migration, which takes far fewer bytes than a job for each.
func (w *logWriter) importManyAccounts() {
	const accounts = 10_010
	limit := cell.BudgetLimit{Units: 100, Per: 24 * time.Hour, Scope: cell.BudgetPerKey}
	budgets := &engine.BudgetsFact{
		Version: budget.Version{Changes: 1}, Shares: []budget.Share{{ID: "mail", Limit: limit}},
	}
	source := w.source()
	source.must(budgets)
	w.must(budgets)

	var facts []engine.Fact
	for i := range accounts {
		var sp engine.Spec
		sp.Budgets = sp.Budgets.With(fmt.Sprint("mail/", i), 1)
		f := source.submission("acme", 1, sp)
		facts = append(facts, f, &engine.GrantFact{ID: f.ID},
			&engine.CancelFact{ID: f.ID, Tenant: "acme"},
			&engine.DeleteFact{ID: f.ID, Tenant: "acme"})
	}
	source.must(facts...)

	w.must(w.stage(source))
	w.write(w.nextImport(source))
	w.must(cellMode(cell.ModeOpen, 4, 1000))
}

func (w *logWriter) keepSpentPayloads() {
	w.limit(func(l *engine.Limits) { l.FinishedBytesMax = 16 << 10 })
	for range 6 {
		w.attempt(w.submit("globex", 4<<10, engine.Spec{}),
			engine.OutcomeFact{Kind: engine.OutcomeSuccess, Result: zeroPayload(1)})
	}
}

func (w *logWriter) trimLongErrors() {
	w.limit(func(l *engine.Limits) { l.FinishedBytesMax = 16 << 10 })
	for range 8 {
		w.attempt(w.submit("globex", 1, engine.Spec{}), fatalOutcome(strings.Repeat("e", 2000)))
	}
}

func (w *logWriter) failBriefly() {
	w.attempt(w.submit("globex", 1, engine.Spec{}), engine.OutcomeFact{
		Kind: engine.OutcomeFailure, Error: strings.Repeat("e", 2000), Brief: true,
	})
}

// Each byte of the error takes six in the callback's JSON.
func (w *logWriter) postEscapedError() {
	id := w.submit("globex", 1, engine.Spec{Links: &engine.Links{Callback: goldenCallback()}})
	w.attempt(id, fatalOutcome(strings.Repeat("\x01", 1000)))
}

func (w *logWriter) copyIntoFullCell() {
	w.succeed("globex", 40, 2000)
	source := w.source()
	source.succeed("acme", 5, 2000)
	w.must(w.stage(source))
}

// A growing backlog evicts either globex's failed jobs, which take less than half of the allowance,
// or the few results of initech.
func (w *logWriter) competeForDisk() {
	w.fail("globex", 6, 3500)
	w.succeed("initech", 2, 2000)
	for range 18 {
		w.submit("initech", 2000, engine.Spec{})
	}
}

// This is competeForDisk with payloads that are small enough to stay in memory.
func (w *logWriter) competeForMemory() {
	w.fail("globex", 16, 900)
	w.succeed("initech", 2, 10)
	for range 42 {
		w.submit("initech", 900, engine.Spec{})
	}
}

// The tenant starts five jobs under half of its rate, as during a migration.
func (w *logWriter) halveStartRate() {
	half := replayPolicy("globex")
	half.Policy.Starts = tenancy.StartRate{Jobs: 2, Per: time.Millisecond}
	w.must(half)
	w.succeed("globex", 5, 1)
}

func (w *logWriter) submitUnpacked() {
	f := w.submission("globex", 10, engine.Spec{})
	f.Packed = false
	w.must(f)
}

func (w *logWriter) retryExpired(keepConditions bool) {
	id := w.submit("globex", 1, engine.Spec{Deadline: w.now.Add(time.Minute)})
	w.pass(2 * time.Minute)
	w.must(&engine.RetryFact{
		ID: id, Tenant: "globex", KeepConditions: keepConditions,
		Overrides: engine.RetryOverrides{DropDeadline: keepConditions},
	})
}

func (w *logWriter) retryDelayed() {
	id := w.submit("globex", 1, engine.Spec{NotBefore: w.now.Add(time.Hour)})
	w.must(&engine.CancelFact{ID: id, Tenant: "globex"})
	w.must(&engine.RetryFact{ID: id, Tenant: "globex"})
}

// The import is rejected, and a replay must reject it too.
func (w *logWriter) importBeyondLimit() {
	w.limit(func(l *engine.Limits) { l.FinishedCellBytesMax = 8 << 10 })
	source := w.source()
	source.succeed("acme", 5, 2000)

	f := w.stage(source)
	f.Headroom = false
	w.write(f)
}

func (w *logWriter) sendOneClassAway() {
	w.must(replayPolicy("acme"), &engine.TrackFact{Lane: testLane, Move: siteMove})
	w.must(cellMode(cell.ModeFenced, 3, 0))
	w.must(cellMode(cell.ModeStandby, 4, 500))
}
