package world

import (
	"flag"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

var autoscaleSeeds = flag.String("autoscale.seeds", "1", "run TestAutoscalers with these `seeds`")

var (
	mailJobs   = jobKind{"mail", pb.Class_CLASS_INTERACTIVE, 4, 8}
	reportJobs = jobKind{"report", pb.Class_CLASS_INTERACTIVE, 8, 12}
)

// Six tenants use both kinds of worker. Add -v for the replicas over time.
func TestAutoscalersFollowTheirOwnOperations(t *testing.T) {
	skipInSample(t)
	t.Parallel()
	for _, cells := range []int{1, 2} {
		for _, seed := range parseRanges(t, *autoscaleSeeds) {
			t.Run(fmt.Sprint(cells, "-cells/", seed), func(t *testing.T) {
				p := startPrometheus(t)
				runCells(t, layout{cells: cells, gateways: 1, seed: uint64(seed)}, func(r *cellsRig) {
					playScalingScenes(&scalingRig{cellsRig: r, prometheus: p})
				})
			})
		}
	}
}

func playScalingScenes(r *scalingRig) {
	const mailLoad, reportLoad = 12.0, 10.0 // in slots

	r.slots = 1 // so that loads are given in slots
	mail, reports := r.deploy("mail", 8), r.deploy("report", 4)
	tenants := r.spread("customer", 6)
	r.resize(mail, 2)
	r.steady("mail", tenants, mailJobs, mailLoad, math.Inf(1))
	r.scene("only mail", 2*time.Minute)

	r.enqueue(r.rand, "first", tenants[0], reportJobs, 1)
	r.scene("one report", 9*time.Minute)
	r.checkSteady(mail)
	if reports.history[0] != 0 || slices.Max(reports.history) != 1 || len(reports.pods) != 0 {
		r.Error("want one report worker to start, and to stop again")
	}
	if wait := r.p95("first", 0); wait > 45 {
		r.Errorf("the report waited %.0f s", wait)
	}

	r.resize(reports, reports.target(reportLoad+4)) // so that the next scenes begin at rest
	r.steady("report", tenants, reportJobs, reportLoad, math.Inf(1))
	r.scene("reports begin", 4*time.Minute)
	r.checkSteady(mail)

	(&churnRig{cellsRig: r.cellsRig}).restartCell(0)
	r.scene("the leader changes", 6*time.Minute)
	r.checkSteady(mail, reports)

	if r.layout.cells > 1 {
		r.mustCall(&pb.UpdateTenantRequest{Id: tenants[0], Placement: &pb.PlacementRules{}})
		r.mustCall(&pb.StartMigrationRequest{Tenant: tenants[0], Target: r.in(1)})
		r.scene("a tenant moves", 6*time.Minute)
		r.checkSteady(mail, reports)

		got, _ := r.mustCall(&pb.GetMigrationRequest{Tenant: tenants[0]}).(*pb.GetMigrationResponse)
		if state := got.GetMigration().GetState(); state != pb.MigrationState_MIGRATION_STATE_CUT_OVER {
			r.Errorf("the migration is %v", state)
		}
	}

	// At the tripled load, the flood's share and the slots that are held beside it take two workers.
	flooder := r.spread("flooder", 1)[0]
	for range 10 {
		r.enqueue(r.rand, "flood", flooder, reportJobs, 200)
	}
	r.scene("a flood of reports", 6*time.Minute)
	r.checkSteady(mail, reports)
	r.mustCall(&pb.PauseTenantRequest{Id: flooder})

	r.steady("report", tenants, reportJobs, 2*reportLoad, math.Inf(1))
	r.scene("reports triple", 17*time.Minute)
	r.checkSteady(mail)

	// The scheduler holds about the square root of the load for short jobs and new tenants.
	need := 3*reportLoad + math.Sqrt(3*reportLoad)
	slots, wait := float64(len(reports.pods)*reports.spec.slots), r.p95("report", r.now()-180)
	r.Logf("reports need %.1f slots and have %.0f, with a p95 wait of %.1f s", need, slots, wait)
	if math.Abs(slots-need) > need/4 || wait > 5 {
		r.Error("want the slots within a quarter of the need, and the SLO of 5 s met")
	}
}

// operationSeries returns the values of a metric in the first cell by operation.
func (r *cellsRig) operationSeries(metric string) map[string]float64 {
	values, byOperation := map[string]float64{}, map[string]float64{}
	r.scrape(r.in(0), values, metric+"{")
	for series, value := range values {
		_, rest, _ := strings.Cut(series, `operation="`)
		name, _, _ := strings.Cut(rest, `"`)
		byOperation[name] += value
	}
	return byOperation
}

// submitEach submits one job of each of n operations, whose names are the prefix and a number.
func (r *cellsRig) submitEach(tenant, prefix string, n int, run float64) {
	for i := range n {
		kind := jobKind{fmt.Sprint(prefix, i), pb.Class_CLASS_BATCH, run, run * 1.01}
		r.enqueue(r.rand, prefix, tenant, kind, 1)
	}
}

func TestAnIdleOperationGivesUpItsLabel(t *testing.T) {
	t.Parallel()
	runCells(t, layout{cells: 1, gateways: 1, fleet: workersOf(1, 8, "op.*")}, func(r *cellsRig) {
		const counter, gauge = "fairlead_outcomes_total", "fairlead_operation_jobs_ready"
		acme := r.spread("acme", 1)[0]
		r.submitEach(acme, "op.old", 32, 0.1)
		r.sleepUntil(6 * 60)
		if got := r.operationSeries(counter); len(got) != 32 {
			r.Errorf("counters must last while no other operation needs a label, got %v", got)
		}

		r.submitEach(acme, "op.new", 1, 0.1)
		r.sleepUntil(r.now() + 3)
		if got := r.operationSeries(counter); len(got) != 32 || got["op.new0"] != 1 {
			r.Errorf("want op.new0 in the place of an idle operation, got %v", got)
		}

		got := slices.Sorted(maps.Keys(r.operationSeries(gauge)))
		if !slices.Equal(got, []string{"(other)", "op.new0"}) {
			r.Errorf("the gauges have the operations %v", got)
		}
	})
}

func TestInventedOperationsLeaveOthersTheirLabels(t *testing.T) {
	t.Parallel()
	const invented, active = 2000, 200
	runCells(t, layout{cells: 1, gateways: 1, fleet: workersOf(1, 8, "a.*")}, func(r *cellsRig) {
		tenants := r.spread("tenant", 2)
		r.submitEach(tenants[0], "a.ran", 40, 0.1)
		r.submitEach(tenants[0], "b.waits", invented, 1)
		r.sleepUntil(r.now() + 5)

		r.submitEach(tenants[1], "a.real", 1, 0.1)
		r.submitEach(tenants[1], "real", active, 1)
		r.sleepUntil(r.now() + 20)

		wanted := r.operationSeries("fairlead_operation_slots_wanted")
		waits := r.operationSeries("fairlead_operation_wait_oldest_seconds")
		for i := range active {
			if name := fmt.Sprint("real", i); wanted[name] == 0 || math.Abs(waits[name]-20) > 2 {
				r.Fatalf("%s wants %v slots and has waited %v s", name, wanted[name], waits[name])
			}
		}

		var ready float64
		for _, jobs := range r.operationSeries("fairlead_operation_jobs_ready") {
			ready += jobs
		}
		if ready != invented+active || len(wanted) > invented/2 {
			r.Errorf("%d series count %v ready jobs", len(wanted), ready)
		}
		if got := r.operationSeries("fairlead_outcomes_total"); got["a.real0"] != 1 {
			r.Errorf("a.real0 has no counter: %v", got)
		}
	})
}
