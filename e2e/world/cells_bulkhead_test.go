package world

import (
	"fmt"
	"math"
	"slices"
	"testing"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// These tests play a day on which one operation would take every slot of all cells.

var (
	invoices     = jobKind{"notify", pb.Class_CLASS_INTERACTIVE, 0.5, 1.5}
	messages     = jobKind{"export", pb.Class_CLASS_INTERACTIVE, 0.5, 1.5}
	hungMessages = jobKind{"export", pb.Class_CLASS_INTERACTIVE, 3000, 3001}
	backfillJobs = jobKind{"export", pb.Class_CLASS_INTERACTIVE, 4, 8}
)

// The trouble of such a day begins and ends at these times, in seconds.
const troubleBegins, troubleEnds = 60, 200

// A day runs in few cells with many workers, or in many cells with few.
var (
	twoCellsLayout   = layout{cells: 2, fleet: workersOf(4, 4), seed: 1}
	eightCellsLayout = layout{cells: 8, fleet: workersOf(2, 8), seed: 1}
)

// eachBulkheadLayout runs a day beside a steady load of invoices.
func eachBulkheadLayout(t *testing.T, day func(r *cellsRig, tenants []string)) {
	t.Helper()
	for _, l := range []layout{twoCellsLayout, eightCellsLayout} {
		t.Run(fmt.Sprint(l.cells, " cells"), func(t *testing.T) {
			t.Parallel()
			if l.cells > 2 {
				skipInSample(t)
			}
			runCells(t, l, func(r *cellsRig) {
				tenants := r.spread("tenant", 24)
				r.began = r.began.Add(inSeconds(r.now()))
				r.steady("invoices", tenants, invoices, 0.35, troubleEnds)
				day(r, tenants)
			})
		})
	}
}

// hangProvider sends messages, whose provider hangs for all tenants once the trouble begins.
func (r *cellsRig) hangProvider(tenants []string) {
	const part = 0.04 // of the slots
	r.steady("messages", tenants, messages, part, troubleBegins)
	r.sleepUntil(troubleBegins)
	r.steady("hung", tenants, hungMessages, part*hungMessages.mean()/messages.mean(), troubleEnds)
}

// wantInvoicesOnTime checks the invoices that were submitted since the given time.
func (r *cellsRig) wantInvoicesOnTime(since, waitMax float64) {
	r.sleepUntil(troubleEnds + 10)
	wait := r.p95("invoices", since)
	r.Logf("invoices wait %.1f s, hung jobs hold %.1f slots, and a backfill %.1f",
		wait, r.held("hung", r.now()-10), r.held("backfill", since))
	if wait > waitMax {
		r.Errorf("invoices wait %.1f s, want at most %.0f s", wait, waitMax)
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	if slices.ContainsFunc(r.jobs, func(j *timedJob) bool {
		return j.group == "invoices" && math.IsInf(j.started, 1)
	}) {
		r.Error("some invoices never started")
	}
}

// wantLimited checks that the overview names the operation, and blames no tenant.
func (r *cellsRig) wantLimited(kind pb.ProblemKind) {
	o := must(call[*pb.GetOverviewResponse](r.client, &pb.GetOverviewRequest{}))
	named := false
	for _, p := range o.GetHealth().GetProblems() {
		r.Log(p.GetSummary())
		named = named || p.GetKind() == kind && p.GetName() == "export"
		if p.GetKind() == problem.StalledTenants {
			r.Errorf("the overview says: %s", p.GetSummary())
		}
	}

	if !named {
		r.Errorf("the overview has no problem %s", problem.Label(kind))
	}
	for _, p := range o.GetOwnDoing() {
		r.Errorf("%s is blamed: %s", p.GetTenant(), problem.DelayOfParty(p).Text())
	}
}

func TestInvoicesStartWhileAProviderHangs(t *testing.T) {
	skipInSampleUnlessRace(t)
	t.Parallel()
	eachBulkheadLayout(t, func(r *cellsRig, tenants []string) {
		r.hangProvider(tenants)
		r.wantInvoicesOnTime(troubleBegins, 3)
		r.wantLimited(problem.OperationHangs)

		// Once the limit is lifted, only the floor of the small tenants remains.
		r.mustCall(&pb.ResumeOperationRequest{Operation: "export"})
		r.sleepUntil(r.now() + 20)
		if held := r.held("hung", r.now()-1); held < 0.7*r.slots {
			r.Errorf("after the resume, the operation holds %.0f of %.0f slots", held, r.slots)
		}
	})
}

// Jobs of equal length that start together also finish together. Before each such wave ends, the
// scheduler suspects a hang, although no job has run longer than usual.
func TestABacklogThatDrainsInWavesIsNotSaidToHang(t *testing.T) {
	skipInSample(t)
	t.Parallel()
	exports := jobKind{"export", pb.Class_CLASS_INTERACTIVE, 10, 10.01}

	runCells(t, layout{cells: 1, fleet: workersOf(4, 8), seed: 1}, func(r *cellsRig) {
		tenants := r.spread("tenant", 5)
		r.steady("invoices", tenants, invoices, 0.2, troubleEnds)
		r.steady("exports", tenants, exports, 0.2, troubleBegins-15)
		r.sleepUntil(troubleBegins)
		for _, id := range tenants {
			r.enqueue(r.rand, "backlog", id, exports, 10)
		}

		for r.now() < troubleBegins+40 {
			r.sleepUntil(r.now() + 0.5)
			o := must(call[*pb.GetOverviewResponse](r.client, &pb.GetOverviewRequest{}))
			for _, p := range o.GetHealth().GetProblems() {
				if p.GetKind() == problem.OperationHangs {
					r.Fatalf("at %.1f s, the overview says: %s", r.now(), p.GetSummary())
				}
			}
		}
	})
}

func TestExemptOperationIsLimitedInNoCell(t *testing.T) {
	skipInSample(t)
	t.Parallel()
	l := twoCellsLayout
	l.exempt = "export"

	runCells(t, l, func(r *cellsRig) {
		tenants := r.spread("tenant", 24)
		r.steady("invoices", tenants, invoices, 0.35, troubleEnds)
		r.hangProvider(tenants)
		r.sleepUntil(troubleBegins + 60)

		// The limit would stop it at half of the slots.
		if held := r.held("hung", r.now()-1); held < 0.7*r.slots {
			r.Errorf("the operation holds %.0f of %.0f slots", held, r.slots)
		}
		o := must(call[*pb.GetOverviewResponse](r.client, &pb.GetOverviewRequest{}))
		for _, p := range o.GetHealth().GetProblems() {
			if p.GetKind() == problem.OperationHangs {
				r.Errorf("the overview says: %s", p.GetSummary())
			}
		}
	})
}

func TestInvoicesStartDuringABackfill(t *testing.T) {
	skipInSampleUnlessRace(t)
	t.Parallel()
	eachBulkheadLayout(t, func(r *cellsRig, tenants []string) {
		all := slices.Concat(tenants, r.spread("customer", 72))
		r.sleepUntil(troubleBegins)
		for _, id := range all {
			r.enqueue(r.rand, "backfill", id, backfillJobs, 8)
		}

		r.wantInvoicesOnTime(troubleBegins+20, 3)
		r.wantLimited(problem.OperationFloods)
		if held := r.held("backfill", troubleBegins+20); held < r.slots/4 {
			r.Errorf("the backfill holds only %.1f of %.0f slots", held, r.slots)
		}
	})
}

// The floor contains these floods. A limit on their operation would make its small tenants take
// turns with them, and wait for about 30 s.
func TestLargeFloodsDoNotLimitTheirOperationsSmallTenants(t *testing.T) {
	skipInSample(t)
	t.Parallel()
	w := variedWorkload{
		Slots: 24, Tenants: 19, Load: 0.22, Run: 0.15, FloodRun: 0.67, Spread: 8,
		Burst: 3, Floods: 40, SameOperation: true, SameClass: true,
		Short: true, Reserved: 2, Deaths: true,
	}
	l := layout{cells: 7, gateways: 3, groups: 3, fleet: workersOf(6, 4), seed: 26}

	runCells(t, l, func(r *cellsRig) {
		got := w.run(r)
		r.Logf("got %v", got)
		if got.wait > 5 {
			r.Error("want a p95 of at most 5 s")
		}
	})
}
