package cluster

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// This is the README's scene: an operator moves the only tenant while its backlog runs. Its report,
// the incidents, the chart and the list of tenants say what they would have said without the move.
func TestMoveLeavesTheRecordTrue(t *testing.T) {
	for _, class := range cell.Classes() {
		t.Run(class.String(), func(t *testing.T) {
			simulated.Run(t, func(t *testing.T) { testMoveLeavesTheRecordTrue(t, class) })
		})
	}
}

// The README's fleet, with fewer and longer jobs.
const (
	sceneWorkers, sceneSlots = 4, 4
	sceneJobs, sceneRun      = 1200, 500 * time.Millisecond
)

func testMoveLeavesTheRecordTrue(t *testing.T, class cell.Class) {
	p := startPopulation(t, harness.ClusterConfig{
		Cells: map[string]int{pool: 1, "cell-b": 1, dedicated: 1}, Dedicated: []string{dedicated},
		Tenants: []string{"acme"}, Placed: map[string]string{"acme": pool},
	})
	p.run("tenant", "update", "acme", "--anywhere", "--slo", "batch=95%,5s")
	for range sceneWorkers {
		startEchoWorker(t, p.Cluster)
	}
	harness.Pause(t, 15*time.Second)

	conn, began := p.Conn("admin"), time.Now()
	incidents := rpc.NewIncidentServiceClient(conn.HTTP, conn.URL, conn.Options...)
	jobs := slices.Repeat([]client.Job{{Operation: "echo", Class: class, Payload: client.JSON(1)}}, sceneJobs)
	if _, err := p.Client("acme").SubmitAll(t.Context(), jobs); err != nil {
		t.Fatal(err)
	}
	p.run("migrate", "start", "acme", "--to-cell", dedicated, "--canary-time", "5s")

	m, sawSplit := newMigrator(t, p.Cluster, "acme"), false
	for end := time.Now().Add(time.Minute); time.Now().Before(end); harness.Pause(t, time.Second) {
		sawSplit = sawSplit || isSplit(m.current())
		checkOverviewOfOneTenant(t, incidents)
	}
	if state := m.current().GetState(); !sawSplit || state != pb.MigrationState_MIGRATION_STATE_CUT_OVER {
		t.Fatalf("the migration is %v, and was seen split: %v", state, sawSplit)
	}

	checkChartWithinFleet(t, incidents, began)
	checkOnlyOwnVolume(t, p)
}

func startEchoWorker(t *testing.T, c *harness.Cluster) {
	handlers := worker.NewRegistry()
	worker.Handle(handlers, "echo", func(ctx context.Context, _ *worker.Job[int]) error {
		return client.Pause(ctx, sceneRun)
	})
	w, err := worker.New(worker.Config{
		Client: c.ClientConfig("worker"), Slots: sceneSlots, DrainTimeout: -1,
		Logger: slog.New(slog.DiscardHandler),
	}, handlers)
	if err != nil {
		t.Fatal(err)
	}

	var running sync.WaitGroup
	running.Go(func() { _ = w.Run(t.Context()) }) // a failure shows as a chart without jobs
	t.Cleanup(running.Wait)
}

// checkOverviewOfOneTenant asks for pages of one row, which a second row would overflow.
func checkOverviewOfOneTenant(t *testing.T, incidents rpc.IncidentServiceClient) {
	t.Helper()
	o, err := incidents.GetOverview(t.Context(),
		&pb.GetOverviewRequest{Tenants: &pb.TenantQuery{PageSize: 1}})
	if err != nil {
		t.Fatal(err)
	}

	if len(o.GetIncidents())+len(o.GetPast()) > 0 {
		t.Fatalf("there is an incident: %v %v", o.GetIncidents(), o.GetPast())
	}
	page := o.GetTenants()
	if len(page.GetRows()) != 1 || page.GetNextPageToken() != "" ||
		page.GetRows()[0].GetStatus() == pb.TenantStatus_TENANT_STATUS_AFFECTED {
		t.Fatalf("the list of tenants is %v, want acme once and not affected", page)
	}
}

func checkChartWithinFleet(t *testing.T, incidents rpc.IncidentServiceClient, from time.Time) {
	t.Helper()
	const fleet, rounding = sceneWorkers * sceneSlots, 0.01

	series, err := incidents.GetSeries(t.Context(),
		&pb.GetSeriesRequest{SlotsWindow: durationpb.New(10 * time.Minute)})
	if err != nil {
		t.Fatal(err)
	}

	var slotSeconds float64
	for _, point := range series.GetSlots().GetPoints() {
		slotSeconds += point.GetUsed() * series.GetSlots().GetStep().AsDuration().Seconds()
		highest := max(point.GetSlots(), point.GetUsed(), point.GetTenants()["acme"])
		if highest > fleet+rounding && point.GetStartTime().AsTime().After(from) {
			t.Errorf("the chart exceeds the fleet of %d slots: %v", fleet, point)
		}
	}
	if ran := sceneJobs * sceneRun.Seconds(); slotSeconds < 0.95*ran || slotSeconds > 1.05*ran {
		t.Errorf("the chart shows %.0f slot-seconds, want about %.0f", slotSeconds, ran)
	}
}

func checkOnlyOwnVolume(t *testing.T, p *population) {
	t.Helper()
	var report pb.GetContractResponse
	out := p.CLI(nil, "tenant", "contract", "acme", "-o", "json")
	if err := protojson.Unmarshal([]byte(out), &report); err != nil {
		t.Fatal(err)
	}

	other := func(hour *pb.MissedHour) bool { return hour.GetCause() != "own_volume" }
	if missed := report.GetMissed(); len(missed) == 0 || slices.ContainsFunc(missed, other) {
		t.Errorf("the SLO report has %v, want only the tenant's own volume", missed)
	}
}
