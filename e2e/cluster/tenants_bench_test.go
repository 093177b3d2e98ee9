package cluster

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/fairlead/fairlead/e2e/harness"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const (
	// idleRounds is how often each command is timed on the idle cluster.
	idleRounds = 3
	// commandGap separates the runs of a command on the busy cluster.
	commandGap = 2 * time.Second
	// firingStallMax ends a run in which no further tenant has had its job for that long.
	firingStallMax = 3 * time.Minute
)

var tenantsStayIdle = flag.Bool("tenants.idle", false,
	"end BenchmarkManyTenants before it gives every tenant a job")

// BenchmarkManyTenants measures a cluster with FAIRLEAD_TENANTS tenants, and prints each figure at
// once. It begins with a failover and the cost of idle tenants, and then times an operator's
// commands. A step that fails, or omits a tenant, fails the benchmark but does not end it.
func BenchmarkManyTenants(b *testing.B) {
	harness.NeedCluster(b)
	m := &manyTenants{b: b, count: intFromEnv(b, "FAIRLEAD_TENANTS", 100_000)}
	m.start()
	started := m.cpu("")
	m.report("setup", timeOf(m.createTenants))
	m.report("setup-cpu", m.cpu("")-started)
	m.reportMemory("setup")

	m.failOver()
	m.measureIdle()
	if !*tenantsStayIdle {
		m.measureCommands()
		m.reportMemory("busy")
	}
}

// measureCommands first gives every tenant a job with a schedule. The commands run while a second
// schedule does the same, and then on the idle cluster.
func (m *manyTenants) measureCommands() {
	commands := map[string]func(){"status": m.status, "list": m.list, "cost": m.cost}
	m.fireSchedule("schedule")

	var running sync.WaitGroup
	fired := make(chan struct{})
	stop := sync.OnceFunc(func() {
		close(fired)
		running.Wait()
	})
	defer stop()
	for name, command := range commands {
		running.Go(func() { m.report("busy-"+name+"-max", slowestUntil(fired, command)) })
	}
	m.fireSchedule("busy-schedule")
	stop()

	for name, command := range commands {
		took := make([]time.Duration, idleRounds)
		for i := range took {
			took[i] = timeOf(command)
		}
		slices.Sort(took)
		m.report(name, took[idleRounds/2])
	}
	m.wantBilledJobs(2)
}

// startWithPlanTenants starts two cells with so many tenants on the plan pro, and one neighbour.
func startWithPlanTenants(b *testing.B, count int) *harness.Cluster {
	c := harness.StartCluster(b, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{"cell-a": 1, "cell-b": 1}, Tenants: []string{"neighbour"},
		Env: []string{fmt.Sprint("FAIRLEAD_AGENT_CELL_TENANTS_MAX=", 2*count)},
	})

	text := []byte("plans: [{id: pro}]\ntenants:\n")
	for i := range count {
		text = fmt.Appendf(text, "- {id: tenant-%d, plan: pro}\n", i)
	}
	c.CLI(nil, "apply", "-f", manifestFile(b, string(text)))
	return c
}

func timeOf(work func()) time.Duration {
	began := time.Now()
	work()
	return time.Since(began)
}

// slowestUntil repeats a command until done is closed, and returns its longest run.
func slowestUntil(done <-chan struct{}, command func()) (slowest time.Duration) {
	for {
		slowest = max(slowest, timeOf(command))
		select {
		case <-done:
			return slowest
		case <-time.After(commandGap):
		}
	}
}

type manyTenants struct {
	b       *testing.B
	cluster *harness.Cluster
	count   int
	cells   []string

	mu sync.Mutex // guards the metrics of b
}

func (m *manyTenants) report(name string, took time.Duration) {
	m.figure(name, took.Seconds(), "s")
}

// figure also logs the value, because a failed benchmark prints no metrics.
func (m *manyTenants) figure(name string, value float64, unit string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.b.Logf("%s: %.2f %s", name, value, unit)
	m.b.ReportMetric(value, name+"-"+unit)
}

// run returns a command's output. The benchmark continues after a failure, to find the others too.
func (m *manyTenants) run(args ...string) (out string, ok bool) {
	out, err := m.cluster.TryCLI(nil, args...)
	if err != nil {
		m.b.Errorf("%v\n%.1000s", err, out)
	}
	return out, err == nil
}

// fireSchedule creates a schedule that is due at once, and waits for every tenant's job.
func (m *manyTenants) fireSchedule(name string) {
	f := &firings{jobs: map[string]string{}}
	for _, cellName := range m.cells {
		f.work(m.b, m.cluster.ClientConfig("worker"), cellName, name)
	}

	began := time.Now()
	m.run("schedule", "create", name, name, "--plan", "pro", "--at", "1s", "--class", "batch",
		"--spread", "1s")
	m.report(name+"-create", time.Since(began))

	for ran := 0; ran < m.count; {
		before := ran
		harness.Eventually(m.b, firingStallMax, fmt.Sprint("more than ", ran, " jobs"), func() bool {
			ran, _ = f.count()
			return ran > before
		})
	}
	m.report(name+"-all-ran", time.Since(began))
}

func (m *manyTenants) status() {
	if out, ok := m.run("status"); ok && strings.Contains(out, "not respond") {
		m.b.Errorf("all agents are running, but status prints:\n%s", out)
	}
}

func (m *manyTenants) list() { m.wantAllTenants("tenant", "list", "--limit", "0") }

func (m *manyTenants) cost() { m.wantAllTenants("cost", "report", "--price", "slot_hour=1") }

func (m *manyTenants) wantAllTenants(args ...string) {
	out, ok := m.run(args...)
	if rows := strings.Count(out, "\ntenant-"); ok && rows != m.count {
		m.b.Errorf("%v shows %d of %d tenants:\n%.1000s", args, rows, m.count, out)
	}
}

func (m *manyTenants) wantBilledJobs(each int64) {
	var report fairleadv1.GetCostReportResponse
	out := m.cluster.CLI(nil, "cost", "report", "--price", "slot_hour=1", "--by", "plan", "-o", "json")
	if err := protojson.Unmarshal([]byte(out), &report); err != nil {
		m.b.Fatal(err)
	}
	if got, want := report.GetTotal().GetJobs(), each*int64(m.count); got != want {
		m.b.Errorf("the cost report has %d jobs, want %d", got, want)
	}
}
