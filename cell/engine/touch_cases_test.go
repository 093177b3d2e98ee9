package engine_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/budget"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// A missing touch is hidden if the same entry has touched the record for another reason. So each
// case here makes one rare change in an entry of its own. testCell checks the snapshots.

// touchCell returns a cell with one tenant. change adjusts the limits and may be nil.
func touchCell(t *testing.T, change func(*engine.Limits)) *testCell {
	t.Helper()
	limits := currentLimits()
	limits.MemoryBytesMax, limits.DiskBytesMax, limits.KeyWindow = 1<<20, 1<<20, time.Minute
	if change != nil {
		change(&limits)
	}

	x := newTestCell(t, limits)
	x.must(&engine.PolicyFact{Policy: touchPolicy(1)})
	return x
}

// touchPolicy has no start rate, which would touch the tenant at every grant.
func touchPolicy(epoch cell.Epoch) tenancy.TenantPolicy {
	return tenancy.TenantPolicy{Tenant: "acme", Weight: cell.WeightDefault, Epoch: epoch}
}

func (x *testCell) submission(spec engine.Spec) *engine.SubmitFact {
	x.ids++
	spec.Operation, spec.Retry.AttemptsMax, spec.Retention = "op", 3, time.Hour
	id := cell.JobID{0: 1, 15: byte(x.ids)}
	return &engine.SubmitFact{ID: id, Tenant: "acme", Class: cell.ClassBatch, Spec: spec}
}

func (x *testCell) submitSpec(spec engine.Spec) cell.JobID {
	x.t.Helper()
	return x.must(x.submission(spec)).JobID
}

func (x *testCell) grantTo(id cell.JobID, private bool) engine.Token {
	x.t.Helper()
	lease := engine.Lease{Token: engine.Token{Nonce: 1}, Session: "s", Private: private}
	x.must(&engine.GrantFact{ID: id, Lease: lease})
	return x.s.Job(id).Lease.Token
}

func withConcurrency(key string, bound int64) (spec engine.Spec) {
	spec.Keys = []cell.ConcurrencyKey{{Key: key, Max: bound}}
	return spec
}

func TestTouchJobs(t *testing.T) {
	x := touchCell(t, func(l *engine.Limits) { l.TimersPerEntryMax = 1 })
	delayed := x.submitSpec(engine.Spec{NotBefore: x.now.Add(time.Hour)})
	x.must(&engine.PriorityFact{ID: delayed, Tenant: "acme", Priority: 5})
	x.must(&engine.RunNowFact{ID: delayed, Tenant: "acme"})

	replacing := engine.Spec{Links: &engine.Links{Unique: "u", Replace: true}}
	running := x.submitSpec(replacing)
	x.grantTo(running, false)
	x.submitSpec(replacing)
	if !x.s.Job(running).Superseded() {
		t.Error("the running job was not superseded")
	}

	// Only one timer fires per entry, so the second dependent is cancelled by a later one.
	x.must(&engine.CancelFact{ID: delayed, Tenant: "acme"})
	dependent := engine.Spec{Links: &engine.Links{After: []engine.Dependency{{Job: delayed}}}}
	x.entry(&engine.Entry{Facts: []engine.Fact{x.submission(dependent), x.submission(dependent)}})
	x.pass(time.Second)
	if got := x.s.Count(engine.Cancelled); got != 3 {
		t.Errorf("%d jobs are cancelled, want 3", got)
	}
}

func TestTouchEvictions(t *testing.T) {
	x := touchCell(t, nil)
	payload := engine.Payload{Kind: engine.PayloadData, Data: make([]byte, 900)}
	x.run(x.submitSpec(engine.Spec{Content: engine.Parts{Payload: payload}.Pack()}))
	failed := x.submit("")
	x.must(&engine.OutcomeFact{
		ID: failed, Token: x.grantTo(failed, false), Kind: engine.OutcomeFatal,
		Error: strings.Repeat("e", 4000),
	})

	// Each entry frees one thing: the spent payload, the long error, and then each job.
	for limits := x.s.Limits(); x.s.JobCount() > 0; {
		limits.DiskBytesMax = x.s.Footprint().Disk - 1
		x.must(&engine.LimitsFact{Limits: limits})
	}
	if got := x.s.Evictions().Failed.Jobs; got != 1 {
		t.Errorf("%d failed jobs were evicted, want 1", got)
	}
}

func TestTouchTenantsAndOrganizations(t *testing.T) {
	x := touchCell(t, nil)
	for epoch := cell.Epoch(1); epoch <= 2; epoch++ {
		policy := tenancy.OrganizationPolicy{Organization: "holding", Weight: 1000, Epoch: epoch}
		x.must(&engine.OrganizationFact{Policy: policy})
	}
	x.entry(&engine.Entry{OrganizationAccounts: []engine.OrganizationAccountFact{
		{Organization: "holding", Account: cell.OrganizationAccount{LimitTag: start}},
	}})

	meter := tenancy.Meter{Unit: tenancy.QuotaCost, Per: tenancy.PeriodDay}
	usage := engine.Usage{Counts: []engine.QuotaCount{{Meter: meter, Until: start.Add(time.Hour)}}}
	x.entry(&engine.Entry{Usages: []engine.UsageFact{{Tenant: "acme", Usage: usage}}})
	x.run(x.submit(""))
	x.must(&engine.EraseFact{Tenant: "acme", Epoch: 2})
}

func TestTouchQuotasOfResources(t *testing.T) {
	x := touchCell(t, nil)
	tokens := func(n int64) *cell.Resources {
		return &cell.Resources{cell.ResourceTokens: n * cell.Unit}
	}
	count := engine.QuotaCount{
		Unit: tenancy.QuotaOf(cell.ResourceTokens), Per: tenancy.PeriodDay,
		Until: start.Add(time.Hour), Used: [2]int64{1: 50},
	}
	usage := engine.Usage{Counts: []engine.QuotaCount{count}}
	x.entry(&engine.Entry{Usages: []engine.UsageFact{{Tenant: "acme", Usage: usage}}})

	submit := x.submission(engine.Spec{})
	submit.Estimate = tokens(50)
	id := x.must(submit).JobID
	token := x.grantTo(id, false)
	x.must(&engine.UseFact{ID: id, Token: token, Used: tokens(10)})
	x.must(&engine.CancelFact{ID: id, Tenant: "acme"})
	x.must(&engine.UseFact{ID: id, Token: token, Used: tokens(12), Learned: tokens(12)})
	if got := x.s.Tenant("acme").Usage.Counts[0].Total(); got != 12 {
		t.Errorf("the quota counts %d tokens, want 12", got)
	}
}

func TestTouchBudgets(t *testing.T) {
	x := touchCell(t, nil)
	limit := cell.BudgetLimit{Units: 100, Per: time.Hour, Scope: cell.BudgetPerTenant}
	mail := cell.Budget{ID: "mail", Limit: limit, Operations: cell.Units("").With("op", 1)}
	x.must(&engine.BudgetsFact{
		Version: budget.Version{Changes: 1}, Shares: []budget.Share{{Budget: mail}},
	})

	id := x.submit("")
	x.must(&engine.SpendFact{ID: id, Token: x.grantTo(id, false), Units: cell.Units("").With("mail", 3)})
	x.must(&engine.BudgetStopFact{Budget: "mail", Forgiven: true, Tenant: "acme"})

	x.grantTo(x.submit(""), false)
	reset := touchPolicy(2)
	reset.QuotaResets = reset.QuotaResets.WithBudget(x.now, "mail", func(cell.BudgetID) bool { return true })
	x.must(&engine.PolicyFact{Policy: reset})
}

func TestTouchLanes(t *testing.T) {
	x := touchCell(t, nil)
	x.must(cellMode(cell.ModeOpen, 2, 0))
	x.grantTo(x.submit(""), true) // a tenant's own worker is not charged

	target := touchCell(t, nil)
	target.must(&engine.PolicyFact{Policy: touchPolicy(5)})
	target.must(cellStage(2)) // with an older policy, which is ignored
}

// copiedCells returns a source and a target that has copied what fill adds. Both keep a digest.
func copiedCells(t *testing.T, fill func(*testCell)) (source, target *testCell) {
	t.Helper()
	source, target = touchCell(t, nil), touchCell(t, nil)
	fill(source)
	source.must(&engine.TrackFact{Lane: testLane, Move: siteMove})
	target.must(cellStage(2))
	source.copyTo(target)
	wantEqualDigests(t, target.s, source.s)
	return source, target
}

func wantEqualDigests(t *testing.T, got, want *engine.State) {
	t.Helper()
	var sums [2]engine.LaneDigest
	for i, s := range []*engine.State{got, want} {
		s.AdvanceDigest(testLane, 1000)
		sums[i], _ = s.Digest(testLane)
	}
	if sums[0] != sums[1] {
		t.Errorf("the digest is %x, want %x", sums[0].Sum, sums[1].Sum)
	}
}

func mustRestore(t *testing.T, snapshot []byte) *engine.State {
	t.Helper()
	s, err := engine.Restore(engine.DefaultLimits(), bytes.NewReader(snapshot))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func newSchedule() *engine.ObjectFact {
	return &engine.ObjectFact{Lane: testLane, Kind: engine.ObjectSchedule, ID: "s", Data: []byte("d")}
}

// A touch also tells a migration about the change.
func TestTouchReachesTheCopy(t *testing.T) {
	source, target := copiedCells(t, func(x *testCell) {
		x.run(x.submit("key"))
		x.submitSpec(withConcurrency("c", 1))
	})
	source.pass(2 * time.Minute) // the idempotency key expires before its job
	source.must(newSchedule())
	source.submitSpec(withConcurrency("c", 2))

	source.copyTo(target)
	wantEqualDigests(t, target.s, mustRestore(t, snapshotOf(t, source.s)))
}

// The new owner of an idempotency key can arrive before the last change of its previous owner.
func TestTouchPreviousKeyOwner(t *testing.T) {
	for _, copiedFinished := range []bool{false, true} {
		var previous cell.JobID
		source, target := copiedCells(t, func(x *testCell) { previous = x.submit("key") })
		source.run(previous)
		if copiedFinished {
			source.copyTo(target)
		}
		source.pass(2 * time.Minute)
		source.submit("key")
		source.must(&engine.DeleteFact{ID: previous, Tenant: "acme"})

		from := target.s.Lane(testLane).Cursor
		records, _, next, err := source.s.Export(testLane, from, 1<<16, 1)
		if err != nil {
			t.Fatal(err)
		}
		target.must(&engine.ImportFact{
			Lane: testLane, Move: siteMove, Begin: from, End: next, Records: records.Bytes,
		})
		wantEqualDigests(t, target.s, mustRestore(t, snapshotOf(t, target.s)))
	}
}

// A tracker with too many deletions also discards the older changes of records that still exist.
func TestTouchDiscardedChanges(t *testing.T) {
	x := touchCell(t, func(l *engine.Limits) { l.KeyWindow = 24 * time.Hour })
	x.s.LetGoBeyond(2)
	x.must(&engine.TrackFact{Lane: testLane, Move: siteMove})
	x.submit("")
	x.must(newSchedule())

	for _, key := range []string{"outlives its job", "", "", ""} {
		x.run(x.submit(key))
		x.pass(2 * time.Hour)
	}
}

// A removal fills its gap with the last record, which a snapshot that has passed the gap would miss.
func TestTouchMovedRecords(t *testing.T) {
	for steps, finished := 0, false; !finished; steps++ {
		x := touchCell(t, nil)
		var ids []cell.JobID
		for i := range 3 {
			ids = append(ids, x.submitSpec(withConcurrency(fmt.Sprint("c", i), 1)))
		}
		want := x.s.Hash()

		n, err := x.s.BeginSnapshot()
		if err != nil {
			t.Fatal(err)
		}
		n.SetChunk(1, 1)
		var data []byte
		for range steps {
			data, err = n.Next(data)
		}
		finished = err != nil

		x.must(&engine.CancelFact{ID: ids[0], Tenant: "acme"})
		x.must(&engine.DeleteFact{ID: ids[0], Tenant: "acme"})
		for err == nil {
			data, err = n.Next(data)
		}
		if got := mustRestore(t, data).Hash(); got != want {
			t.Fatalf("with a removal after %d steps the snapshot has hash %x, want %x", steps, got, want)
		}
	}
}
