package cluster

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// scene is a cluster with one tenant for each cause, named after it. Causes that depend on the
// whole cell get their own cell.
type scene struct {
	*harness.Cluster

	t *testing.T
}

// TestEachCause provokes one incident of each cause with real agents and workers.
func TestEachCause(t *testing.T) { simulated.Run(t, testEachCause) }

func testEachCause(t *testing.T) {
	cfg := harness.ClusterConfig{
		Control: 1, Cells: map[string]int{},
		Each: func(a *harness.Agent) {
			if a.Role == "cell" {
				a.Env = append(a.Env, "FAIRLEAD_AGENT_LIMITS_OBJECTIVE_INTERACTIVE=95%,500ms")
			}
		},
		Placed: map[string]string{
			"own-volume": "a", "own-limit": "a", "no-worker": "a", "peer0": "a", "move": "a",
			"unknown-operation": "a",
			"neighbour":         "b", "hog": "b", "too-few-workers": "c", "peer1": "c",
			"peer2": "c", "fault": "d",
		},
	}
	for tenant, cell := range cfg.Placed {
		cfg.Tenants, cfg.Cells[cell] = append(cfg.Tenants, tenant), 1
	}
	s := scene{harness.StartCluster(t, cfg), t}
	s.CLI(nil, "tenant", "update", "own-limit", "--running-max", "1")

	s.work("d", "fault", "op", "300ms")
	doomed := s.work("d", "fault", "op", "1h")
	s.work("a", "own-volume", "op", "200ms")
	s.work("a", "own-limit", "capped", "200ms")
	s.work("b", "hog", "moved", "1ms")
	s.CLI(nil, "tenant", "update", "move", "--cell=", "--slo=batch=95%,500ms")
	s.CLI(nil, "migrate", "start", "move", "--to-cell=b", "--manual", "--canary-time=1s")
	s.work("b", "hog", "op", "1h")
	s.work("c", "peer1", "op", "200ms")
	submitCopies(t, s.Conn("hog"), "op", 2)
	for _, tenant := range []string{"fault", "own-volume", "too-few-workers", "peer1", "peer2"} {
		submitCopies(t, s.Conn(tenant), "op", 500)
	}
	doomed.Kill()
	submitCopies(t, s.Conn("own-limit"), "capped", 300)
	unserved := s.submit("no-worker", "new")
	s.submit("peer0", "new") // an operation of only one tenant counts as misspelt
	s.submit("unknown-operation", "typo")
	behind := s.submit("neighbour", "op")

	if got := s.await("neighbour"); got.GetNeighbour() != "hog" {
		t.Errorf("the neighbour is %q", got.GetNeighbour())
	}
	s.checkNames(behind)
	for _, tenant := range []string{"own-volume", "own-limit", "no-worker", "too-few-workers"} {
		s.await(tenant)
	}
	s.await("unknown-operation")
	s.work("a", "no-worker", "new", "1ms")
	s.stallMove()
	s.await("fault")
	for _, verb := range []string{"get", "explain"} {
		text := s.as("no-worker", "job", verb, unserved)
		if !strings.Contains(text, "succeeded") || !strings.Contains(text, "for a worker that") {
			t.Errorf("job %s does not say what a finished job waited for:\n%s", verb, text)
		}
	}
}

// work starts a worker of two slots, and waits until the tenant's cell knows it.
func (s scene) work(cell, tenant, op, run string) *harness.Process {
	probe := &pb.ExplainJobRequest{JobId: s.submit(tenant, op, "--delay", "1h")}
	workers := func() int64 {
		resp, _ := s.jobs(tenant).ExplainJob(s.t.Context(), probe)
		return resp.GetWorkers()
	}
	before := workers()
	p := harness.StartCommand(s.t, "worker for "+tenant, adminEnv(s.ClientConfig("worker")),
		"worker", "--cell", cell, "--operation", op, "--slots=2", "--prefetch=0", "--lease=5s",
		"--echo", "--echo-delay", run)
	harness.Eventually(s.t, 30*time.Second, "a worker", func() bool { return workers() > before })
	return p
}

func (s scene) jobs(tenant string) rpc.JobServiceClient {
	conn := s.Conn(tenant)
	return rpc.NewJobServiceClient(conn.HTTP, conn.URL, conn.Options...)
}

func (s scene) submit(tenant, op string, flags ...string) string {
	args := append([]string{"job", "submit", op, "-o", "name"}, flags...)
	return strings.TrimSpace(s.as(tenant, args...))
}

// as runs a command with a tenant's own key.
func (s scene) as(tenant string, args ...string) string {
	return s.CLI([]string{"FAIRLEAD_TOKEN=" + string(s.ClientConfig(tenant).Token)}, args...)
}

// await waits for an SLO breach with the cause that the tenant is named after.
func (s scene) await(tenant string) *pb.Attainment {
	var now *pb.Attainment
	defer func() { s.t.Logf("%s: %v", tenant, now) }()
	want := strings.ReplaceAll(tenant, "-", "_")
	harness.Eventually(s.t, 30*time.Second, "the cause "+want, func() bool {
		harness.Pause(s.t, 100*time.Millisecond) // each poll starts a process
		var resp pb.GetTenantMeasuresResponse
		text := s.CLI(nil, "tenant", "measures", tenant, "-o=json")
		if err := protojson.Unmarshal([]byte(text), &resp); err != nil {
			s.t.Fatal(err)
		}
		for _, lane := range resp.GetLanes() {
			if x := lane.GetObjective().GetNow(); x.GetLate() > 0 {
				now = x
			}
		}
		return now.GetBroken() && now.GetCause() == want
	})
	return now
}

// checkNames checks that only the operator sees which tenant a job waits behind.
func (s scene) checkNames(job string) {
	operator := s.CLI(nil, "job", "explain", job, "--tenant", "neighbour")
	own := s.as("neighbour", "job", "explain", job)
	own += s.as("neighbour", "job", "explain", job, "-o=json")
	s.t.Log(operator)
	if !strings.Contains(operator, "hog (") {
		s.t.Error("the operator's view does not name hog")
	}
	if !strings.Contains(own, "behind other tenants") || strings.Contains(own, "hog") {
		s.t.Error("the tenant's view lacks its wait, or names hog")
	}
}

// stallMove keeps the tenant split, so that its job with a concurrency key waits for the migration.
func (s scene) stallMove() {
	harness.Eventually(s.t, 30*time.Second, "a migration that is ready", func() bool {
		return strings.Contains(s.CLI(nil, "migrate", "status", "move", "-o=json"), "STATE_READY")
	})

	// Jobs with a concurrency key wait only if the other class has one too.
	s.submit("move", "moved", "--delay=1h", "--concurrency-key=account=1")
	s.CLI(nil, "migrate", "switch", "move", "--class=batch")
	harness.Pause(s.t, 2*time.Second)
	s.submit("move", "moved", "--class=batch", "--concurrency-key=account=1")
	harness.Pause(s.t, 2*time.Second)
	s.CLI(nil, "migrate", "switch", "move", "--class=interactive")
	s.await("move")
}

func TestDiagnosisWithoutTheControlPlane(t *testing.T) {
	simulated.Run(t, testDiagnosisWithoutTheControlPlane)
}

func testDiagnosisWithoutTheControlPlane(t *testing.T) {
	s := scene{harness.StartCluster(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{"a": 1, "b": 1}, Tenants: []string{"acme"},
	}), t}
	s.submit("acme", "mail")
	s.Agent("control-1").Process.Kill()
	harness.Pause(t, 10*time.Second)

	for command, want := range map[string]string{
		"status -o wide": "OLDEST WAIT", "explain": "no worker offered mail",
	} {
		got := s.CLI(nil, strings.Fields(command)...)
		if !strings.Contains(got, want) || !strings.Contains(got, "control plane does not respond") {
			t.Errorf("%s prints:\n%s", command, got)
		}
	}

	// No tenant or budget has this name, which only the control plane could say.
	if got := s.CLI(nil, "explain", "mail"); !strings.Contains(got, "no worker offered mail") {
		t.Errorf("explain mail prints:\n%s", got)
	}
}

func TestStatusMentionsPlacement(t *testing.T) { simulated.Run(t, testStatusMentionsPlacement) }

func testStatusMentionsPlacement(t *testing.T) {
	c := harness.StartCluster(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{"a": 1, "b": 1}, Tenants: []string{"acme", "globex"},
		Placed: map[string]string{"globex": "a"},
	})
	c.CLI(nil, "migrate", "start", "acme", "--canary-time", "1s", "--canary-jobs", "0", "--wait")
	c.CLI(nil, "tenant", "update", "globex", "--cell", "b")

	got := c.CLI(nil, "status")
	for _, want := range []string{"rollback window ends: acme", "violates its rules: globex"} {
		if !strings.Contains(got, want) {
			t.Errorf("status lacks %q:\n%s", want, got)
		}
	}
}
