package cluster

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// handleJobs runs a worker for one operation until the test ends.
func handleJobs(tb testing.TB, cfg worker.Config, op string, handle func(context.Context)) {
	tb.Helper()
	handlers := worker.NewRegistry()
	worker.Handle(handlers, op, func(ctx context.Context, _ *worker.Job[int]) error {
		handle(ctx)
		return nil
	})
	runWorker(tb, cfg, handlers)
}

// runWorker runs a worker until the test ends.
func runWorker(tb testing.TB, cfg worker.Config, handlers *worker.Registry) {
	tb.Helper()
	cfg.Logger, cfg.DrainTimeout = slog.New(slog.DiscardHandler), time.Second
	w, err := worker.New(cfg, handlers)
	if err != nil {
		tb.Fatal(err)
	}
	var running sync.WaitGroup
	running.Go(func() { _ = w.Run(tb.Context()) }) // jobs that do not run fail the test
	tb.Cleanup(running.Wait)
}

// submitCopies submits n jobs in one call.
func submitCopies(tb testing.TB, conn *client.Conn, op string, n int) {
	tb.Helper()
	job := &pb.JobSpec{Operation: op, Payload: &pb.Payload{Body: &pb.Payload_Json{Json: "1"}}}
	resp, err := rpc.NewJobServiceClient(conn.HTTP, conn.URL, conn.Options...).SubmitBatch(
		tb.Context(), &pb.SubmitBatchRequest{Jobs: slices.Repeat([]*pb.JobSpec{job}, n)})
	if err != nil || resp.GetResults()[n-1].GetRejection() != nil {
		tb.Fatalf("submitting: %v, %v", err, resp)
	}
}

func awaitJobs(tb testing.TB, ran <-chan struct{}, n int) {
	tb.Helper()
	timeout := time.After(time.Minute)
	for i := range n {
		select {
		case <-ran:
		case <-timeout:
			tb.Fatalf("%d of %d jobs ran", i, n)
		}
	}
}

// maskCedar runs 10,000 jobs. 11 of cedar's 1,000 wait for 1.8 s behind one job of bulk's.
func maskCedar(t *testing.T, c *harness.Cluster) {
	t.Helper()
	ran, free := make(chan struct{}, 100), make(chan struct{})
	cfg := worker.Config{Client: c.ClientConfig("worker"), Cell: "cell-a", Slots: 400}
	handleJobs(t, cfg, "page", func(context.Context) { ran <- struct{}{} })
	cfg.Slots, cfg.Prefetch = 1, -1
	handleJobs(t, cfg, "report", func(ctx context.Context) {
		ran <- struct{}{}
		select {
		case <-free:
		case <-ctx.Done():
		}
	})
	bulk, cedar := c.Conn("bulk"), c.Conn("cedar")
	run := func(conn *client.Conn, op string, jobs int) {
		for ; jobs > 0; jobs -= 50 {
			submitCopies(t, conn, op, min(jobs, 50))
			awaitJobs(t, ran, min(jobs, 50))
		}
	}
	run(bulk, "page", 1) // the worker is there
	run(bulk, "page", 8998)
	run(cedar, "page", 989)
	run(bulk, "report", 1)
	submitCopies(t, cedar, "report", 11)
	harness.Pause(t, 1800*time.Millisecond)
	close(free)
	awaitJobs(t, ran, 11)
}

// The cell's p99 wait hides a tenant whose own p99 is 1.8 s. The tenant's SLO status reveals it.
func TestMaskedTenantInTheAPI(t *testing.T) { simulated.Run(t, testMaskedTenantInTheAPI) }

func testMaskedTenantInTheAPI(t *testing.T) {
	c := harness.StartCluster(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{"cell-a": 3, "cell-b": 1},
		Tenants: []string{"bulk", "cedar", "far"},
		Placed:  map[string]string{"bulk": "cell-a", "cedar": "cell-a", "far": "cell-b"},
	})
	c.CLI(nil, "tenant", "update", "cedar", "--slo", "interactive=99%,250ms")
	conn := c.Conn("cedar")
	cedar := rpc.NewMeasureServiceClient(conn.HTTP, conn.URL, conn.Options...)
	var own *pb.GetTenantMeasuresResponse
	await := func(what string, is func(*pb.LaneMeasures) bool) {
		harness.Eventually(t, time.Minute, what, func() bool {
			own, _ = cedar.GetTenantMeasures(t.Context(), &pb.GetTenantMeasuresRequest{})
			return own != nil && is(own.GetLanes()[0])
		})
	}
	await("the target", func(l *pb.LaneMeasures) bool {
		return l.GetObjective().GetPercent() == 99
	})
	submitCopies(t, c.Conn("far"), "page", 1)
	maskCedar(t, c)
	ended := time.Now()
	await("an SLO breach", func(l *pb.LaneMeasures) bool {
		sampled := own.GetCoverage().GetSampleTime().AsTime()
		return l.GetObjective().GetNow().GetBroken() && sampled.After(ended)
	})
	var whole pb.GetCellMeasuresResponse
	text := c.CLI(nil, "cell", "measures", "cell-a", "-o", "json")
	if err := protojson.Unmarshal([]byte(text), &whole); err != nil {
		t.Fatal(err)
	}
	class := whole.GetClasses()[0]
	all := class.GetTotal().GetWait().GetP99().AsDuration()
	its := own.GetLanes()[0].GetTotal().GetWait().GetP99().AsDuration()
	list := c.CLI(nil, "objective", "list", "-o", "wide")
	t.Logf("p99 of the cell %v, of cedar %v; %v\n%s", all, its, class.GetNow(), list)
	if v := class.GetNow(); all > 250*time.Millisecond || its < 1780*time.Millisecond ||
		v.GetJobsOnTime() < 9900 || v.GetTenantsBroken() != 1 {
		t.Error("want the breach hidden in the per-job view and visible in the per-tenant view")
	}
	if !strings.HasPrefix(strings.Split(list, "\n")[1], "cedar") ||
		!strings.Contains(list, "cell-b") {
		t.Error("the list does not begin with cedar, or lacks a cell")
	}
	_, err := cedar.ListObjectives(t.Context(), &pb.ListObjectivesRequest{})
	if connect.CodeOf(err) != connect.CodePermissionDenied ||
		strings.Contains(own.String(), "bulk") {
		t.Errorf("cedar's API key can see other tenants: %v, %v", err, own)
	}

	c.MustLead("cell-a").Process.Kill()
	await("a new leader that states its gap", func(l *pb.LaneMeasures) bool {
		x := own.GetCoverage()
		return x.GetStartTime().AsTime().After(ended) && x.GetLeaderGap() != nil &&
			l.GetObjective().GetPercent() == 99
	})
	t.Log(c.CLI(nil, "tenant", "measures", "cedar"))
}
