package forward

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/route"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// startOrphans returns a cluster whose cell a has the jobs x, batch and stale. The cell new is
// forming, and the cell gone does not exist.
func startOrphans(t *testing.T) *migratingCluster {
	t.Helper()
	w := newMigratingCluster(t, func(cfg *Config) { cfg.Heard = time.Now })
	w.index++
	w.update(route.Update{Index: w.index, Cells: []route.Cell{{Name: "new", Phase: route.PhaseForming}}})
	for _, j := range []*fakeJob{
		{id: "x", token: "t", lane: lane(cell.ClassInteractive)},
		{id: "stale", token: "later", lane: lane(cell.ClassInteractive)},
		{id: "batch", token: "t", lane: lane(cell.ClassBatch)},
	} {
		home := w.cells["a"].lanes[j.lane]
		home.jobs = append(home.jobs, j)
	}
	return w
}

// describeReport lists the reasons of a response's results, and its cancelled jobs.
func describeReport(resp *pb.ReportResponse, err error) string {
	if err != nil {
		return connect.CodeOf(err).String()
	}

	var reasons, cancels []string
	for _, result := range resp.GetResults() {
		reasons = append(reasons, cmp.Or(result.GetRejection().GetReason(), "ok"))
	}
	for _, ref := range resp.GetCancels() {
		cancels = append(cancels, ref.GetJobId())
	}
	return fmt.Sprint(reasons, cancels)
}

func TestOrphanedLeases(t *testing.T) { synctest.Test(t, testOrphanedLeases) }

func testOrphanedLeases(t *testing.T) {
	healthy := func(*migratingCluster) {}
	hang := func(agent string) func(*migratingCluster) {
		return func(w *migratingCluster) { w.agents[agent].hung = true }
	}
	fence := func(w *migratingCluster) { w.fence(lane(cell.ClassBatch)) }
	split := func(w *migratingCluster) {
		fence(w)
		w.commitLane(lane(cell.ClassBatch), "b", 0, 0)
		w.updates.Wait()
	}
	onlyACopy := func(w *migratingCluster) { split(w); hang("b-1")(w) }

	for name, test := range map[string]struct {
		event                func(*migratingCluster)
		to                   cell.ID
		outcomes, extensions string
		want                 string
		waits                bool
	}{
		"deleted":               {healthy, "gone", "x stale", "batch", "[ok LEASE_STALE] []", false},
		"forming":               {healthy, "new", "x", "batch stale", "[ok] [stale]", false},
		"reused":                {healthy, "b", "x no", "batch stale", "[ok NOT_FOUND] [stale]", false},
		"reused, unknown":       {healthy, "b", "", "x no", "[] [no]", false},
		"all are unknown":       {healthy, "gone", "no", "none", "not_found", true},
		"some are unknown":      {healthy, "gone", "x no", "none", "[ok NOT_FOUND] []", true},
		"another cell hangs":    {hang("b-1"), "gone", "x", "batch stale", "[ok] [stale]", false},
		"unknown, a cell hangs": {hang("b-1"), "a", "x no", "none", "[ok NOT_FOUND] [none]", true},
		"the home hangs":        {hang("a-1"), "gone", "x", "", "unavailable", true},
		"only a copy responds":  {onlyACopy, "gone", "", "x batch", "unavailable", true},
		"fenced":                {fence, "gone", "batch", "", "unavailable", false},
		"reused, fenced":        {fence, "b", "", "batch", "unavailable", false},
		"split":                 {split, "gone", "", "x batch stale", "[] [stale]", false},
	} {
		req := &pb.ReportRequest{Session: "s"}
		for id := range strings.FieldsSeq(test.outcomes) {
			req.Outcomes = append(req.Outcomes, &pb.Outcome{JobId: id, Token: "t"})
		}
		for id := range strings.FieldsSeq(test.extensions) {
			req.Extensions = append(req.Extensions, &pb.Extension{JobId: id, Token: "t"})
		}

		for protocol, options := range protocols() {
			w := startOrphans(t)
			test.event(w)

			began := time.Now()
			got := describeReport(w.workerService("platform", test.to, options...).Report(t.Context(), req))
			if took := time.Since(began); got != test.want || (took > 0) != test.waits {
				t.Errorf("%s, %s: got %s after %v, want %s", name, protocol, got, took, test.want)
			}
			w.close()
		}
	}
}

// Cells may be in different jurisdictions, so a job's data must reach no cell but its own.
func TestASearchSendsOnlyJobIDsToOtherCells(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const private = "private"
		failure := &pb.Outcome_Failure{Failure: &pb.Failure{Error: private}}
		req := &pb.ReportRequest{
			Session: private,
			Outcomes: []*pb.Outcome{
				{JobId: "x", Token: "t", Result: failure},
				{JobId: "erased", Token: "t", Result: failure},
			},
			Extensions: []*pb.Extension{{JobId: "batch", Token: private}},
		}

		for _, to := range []cell.ID{"gone", "a"} {
			w := startOrphans(t)
			got := describeReport(w.workerService("platform", to).Report(t.Context(), req))
			w.close()

			if got != "[ok NOT_FOUND] [batch]" {
				t.Errorf("a report to %s got %s", to, got)
			}
			seen := w.cells["b"].reports
			if len(seen) != 1 || strings.Contains(fmt.Sprint(seen), private) {
				t.Errorf("of a report to %s, an unrelated cell got %v", to, seen)
			}
		}
	})
}

// Cell b has granted x, which has moved to cell a. Then b stops before it is deleted.
func TestLeasesOfARetiringCellThatIsDown(t *testing.T) {
	for phase, want := range map[route.Phase]string{
		route.PhaseOpen: "unavailable", route.PhaseCordoned: "[ok] []",
	} {
		synctest.Test(t, func(t *testing.T) {
			w := startOrphans(t)
			defer w.close()
			b, _ := w.fwd.cfg.Routes().Cell("b")
			b.Phase = phase
			w.index++
			w.update(route.Update{Index: w.index, Cells: []route.Cell{b}})
			w.agents["b-1"].hung = true

			report := func(id string) string {
				req := &pb.ReportRequest{Outcomes: []*pb.Outcome{{JobId: id, Token: "t"}}}
				return describeReport(w.workerService("platform", "b").Report(t.Context(), req))
			}
			for range 2 { // before and after the gateway notices the outage
				if got := report("unmoved"); got != "unavailable" {
					t.Errorf("phase %d: a job that b may still have got %s", phase, got)
				}
			}
			if got := report("x"); got != want {
				t.Errorf("phase %d: got %s, want %s", phase, got, want)
			}
		})
	}
}
