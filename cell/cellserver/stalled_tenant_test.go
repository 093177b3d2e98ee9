package cellserver_test

import (
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/tenancy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// parentScene is a cell in which acme runs jobs that do not finish on their own.
type parentScene struct {
	*testCell

	running []*pb.JobLease
}

func startParentScene(t *testing.T, runningMax int64) *parentScene {
	t.Helper()
	w := startEmptyCell(t, nil)
	err := w.Configure(t.Context(), nil, []tenancy.TenantPolicy{
		{Tenant: "acme", Weight: cell.WeightDefault, Epoch: 1, RunningMax: runningMax},
		{Tenant: "globex", Weight: cell.WeightDefault, Epoch: 1},
	})
	if err != nil {
		t.Fatal(err)
	}
	return &parentScene{testCell: w}
}

func (w *parentScene) poll() []*pb.JobLease {
	w.t.Helper()
	return w.lease(w.worker, &pb.LeaseRequest{
		Session: "w", Operations: []string{"child", "parent"}, Slots: 8, MaxJobs: 8,
		Wait: durationpb.New(5 * time.Second),
	})
}

func (w *parentScene) startParent() {
	w.t.Helper()
	w.submit(w.acme, &pb.JobSpec{Operation: "parent", ExecutionTimeout: durationpb.New(time.Hour)})
	w.running = append(w.running, w.poll()...)
}

func (w *parentScene) runParent(d time.Duration) {
	w.t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); {
		time.Sleep(time.Second)
		w.running = append(w.running, w.poll()...)

		report := &pb.ReportRequest{Session: "w"}
		for _, l := range w.running {
			report.Extensions = append(report.Extensions,
				&pb.Extension{JobId: l.GetJobId(), Token: l.GetToken()})
		}
		w.report(w.worker, report)
	}
}

func (w *parentScene) finishParent() {
	w.t.Helper()
	outcomes := []*pb.Outcome{succeeded(w.running[0], "1")}
	w.running = w.running[1:]
	w.report(w.worker, &pb.ReportRequest{Session: "w", Outcomes: outcomes})
}

func TestAParentThatBlocksItsChildIsReported(t *testing.T) {
	for _, class := range []pb.Class{pb.Class_CLASS_INTERACTIVE, pb.Class_CLASS_BATCH} {
		t.Run(class.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := startParentScene(t, 1)
				w.startParent()
				w.submit(w.acme, &pb.JobSpec{Operation: "child", Class: class})
				w.runParent(30 * time.Second)
				w.wantProblem(problem.StalledTenants, "")

				w.runParent(2 * time.Minute)
				p := w.wantProblem(problem.StalledTenants, "acme is stalled: 1 job is waiting")
				if got, want := p.GetSubjects()[0].GetJobId(), w.running[0].GetJobId(); got != want {
					t.Errorf("the problem names job %q, want %q", got, want)
				}
				if got := w.ownHealth(w.globex).GetProblems(); len(got) > 0 {
					t.Errorf("globex sees %v, want no problem", got)
				}

				w.failover()
				w.runParent(3 * time.Minute)
				w.wantProblem(problem.StalledTenants, "acme is stalled")

				w.finishParent()
				w.wantProblem(problem.StalledTenants, "")
			})
		})
	}
}

func TestUsuallyLongJobsAreNoStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startParentScene(t, 1)
		w.startParent()
		w.runParent(3 * time.Minute)
		w.wantProblem(problem.StalledTenants, "") // nothing waits
		w.finishParent()

		w.startParent()
		w.submit(w.acme, &pb.JobSpec{Operation: "child"})
		w.runParent(20 * time.Minute)
		w.wantProblem(problem.StalledTenants, "")

		w.runParent(15 * time.Minute)
		w.wantProblem(problem.StalledTenants, "acme is stalled")
	})
}

func TestJobsWithoutAWorkerAreNoStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startParentScene(t, 1)
		w.startParent()
		w.submit(w.acme, &pb.JobSpec{Operation: "unoffered"})
		w.runParent(5 * time.Minute)
		w.wantProblem(problem.StalledTenants, "")
	})
}

func TestParentsThatFillTheWorkersAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startParentScene(t, 0)
		for range 20 {
			w.submit(w.acme, &pb.JobSpec{Operation: "parent"})
		}
		w.runParent(3 * time.Minute)
		w.wantProblem(problem.StalledTenants, "acme is stalled")
	})
}

func TestJobsThatRunFarLongerThanUsualAreObserved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &parentScene{testCell: startCell(t, func(c *cellserver.Config) {
			c.Leader.Sched = cellserver.DefaultConfig(c.Cell).Leader.Sched // with isolation
		})}
		wantOverruns := func(when string, want int64) {
			t.Helper()
			resp, err := w.Situation().GetSituation(t.Context(), &pb.GetSituationRequest{})
			if err != nil {
				t.Fatal(err)
			}

			var got int64
			for _, p := range resp.GetObservations() {
				if p.GetName() == problem.Overruns && problem.Subject(p).GetTenant() == "acme" {
					got += p.GetCount()
				}
			}
			if got != want {
				t.Errorf("%s, %d jobs overrun, want %d", when, got, want)
			}
		}

		w.submit(w.acme, &pb.JobSpec{Operation: "child"})
		w.runParent(time.Second)
		w.finishParent()
		w.startParent()
		w.runParent(time.Minute)
		wantOverruns("if only another operation has a usual run time", 0)
		w.finishParent()

		w.startParent()
		w.startParent()
		w.runParent(5 * time.Minute)
		wantOverruns("after five usual run times", 0)
		w.runParent(8 * time.Minute)
		wantOverruns("after over ten", 2)
		w.wantProblem(problem.StalledTenants, "")

		w.finishParent()
		w.finishParent()
		wantOverruns("once they have finished", 0)
	})
}
