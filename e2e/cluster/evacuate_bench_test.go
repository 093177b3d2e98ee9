package cluster

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/e2e/harness"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

var (
	evacuatedTenants = flag.Int("evacuation.tenants", 1200, "tenants of BenchmarkEvacuation")
	targetReplicas   = flag.Int("evacuation.replicas", 1, "replicas of each of its two targets")
)

const (
	// The goal is ten minutes for up to 1,200 tenants, and the same pace for more.
	evacuationGoal, evacuationGoalTenants = 10 * time.Minute, 1200
	// evacuationStallMax ends a run in which no tenant has left for that long.
	evacuationStallMax = 5 * time.Minute
	evacuationBaseline = 10 * time.Second
	evacuationReports  = 20 * time.Second
	killedFor          = 5 * time.Second
)

// BenchmarkEvacuation retires a cell of three replicas and many small tenants with one command. The
// control plane's leader is killed after a quarter of the moves, and the cell's after half.
func BenchmarkEvacuation(b *testing.B) {
	harness.NeedCluster(b)
	tenants := *evacuatedTenants
	if tenants < submittingTenants {
		b.Fatalf("-evacuation.tenants is %d: use at least %d", tenants, submittingTenants)
	}

	residents := map[string]string{"resident-b": "cell-b", "resident-c": "cell-c"}
	c := harness.StartCluster(b, harness.ClusterConfig{
		Cells:   map[string]int{pool: 3, "cell-b": *targetReplicas, "cell-c": *targetReplicas},
		Tenants: slices.Sorted(maps.Keys(residents)), Placed: residents,
	})
	for _, target := range residents {
		c.CLI(nil, "cell", "cordon", target)
	}
	crowd := newSmallTenants(b, c, tenants)
	for _, target := range residents {
		c.CLI(nil, "cell", "uncordon", target)
	}

	e := newRetirement(b, c, tenants)
	stopSubmitting := crowd.keepSubmitting(slices.Sorted(maps.Keys(residents)))
	defer stopSubmitting()
	cpuAtRest := e.cpu()
	harness.Pause(b, evacuationBaseline)
	cpuBefore, before := e.cpu(), crowd.takeTimes()

	began := time.Now()
	c.CLI(nil, "cell", "evacuate", pool, "--rollback-window", "10s", "--yes")
	e.followUntilDeleted()
	took, cpu, during := time.Since(began), e.cpu()-cpuBefore, crowd.takeTimes()
	stopSubmitting()

	background := (cpuBefore - cpuAtRest).Seconds() / evacuationBaseline.Seconds() * took.Seconds()
	b.Logf("evacuated %d tenants and deleted the cell in %v", tenants, took.Round(time.Second))
	b.Logf("CPU time of all agents per move: %.3f s, or %.3f s without the load from before",
		cpu.Seconds()/float64(tenants), (cpu.Seconds()-background)/float64(tenants))
	b.Logf("pauses: %s; %d fences were repeated", spreadOf(e.pauses), e.repeatedFences)
	b.Logf("moving tenants' submissions before: %s", spreadOf(before.submissions))
	b.Logf("moving tenants' submissions during: %s", spreadOf(during.submissions))
	b.Logf("waits of the targets' own tenants before: %s", spreadOf(before.residentWaits))
	b.Logf("waits of the targets' own tenants during: %s", spreadOf(during.residentWaits))
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(took.Seconds(), "s")
	b.ReportMetric(cpu.Seconds()/float64(tenants), "CPU-s/move")

	crowd.verify()
	goal := max(evacuationGoal, evacuationGoal*time.Duration(tenants)/evacuationGoalTenants)
	if took > goal {
		b.Errorf("the evacuation took longer than its goal of %v", goal)
	}
}

// retirement follows an evacuation and injects its faults.
type retirement struct {
	b          *testing.B
	cluster    *harness.Cluster
	cells      rpc.CellServiceClient
	migrations rpc.MigrationServiceClient
	tenants    int

	cpuByPID       map[int]time.Duration
	measured       map[string]bool // the migrations whose pauses were counted
	pauses         []time.Duration
	repeatedFences uint64
}

func newRetirement(b *testing.B, c *harness.Cluster, tenants int) *retirement {
	b.Helper()
	conn := c.Conn("admin")
	return &retirement{
		b: b, cluster: c, tenants: tenants,
		cells:      rpc.NewCellServiceClient(conn.HTTP, conn.URL, conn.Options...),
		migrations: rpc.NewMigrationServiceClient(conn.HTTP, conn.URL, conn.Options...),
		cpuByPID:   map[int]time.Duration{}, measured: map[string]bool{},
	}
}

// cpu returns the CPU time of all agents so far, including killed ones. It is 0 except on Linux.
func (e *retirement) cpu() (total time.Duration) {
	for _, a := range e.cluster.Agents("") {
		e.cpuByPID[a.Process.PID()], _ = schedulerUse(a.Process.PID())
	}
	for _, cpu := range e.cpuByPID {
		total += cpu
	}
	return total
}

func (e *retirement) followUntilDeleted() {
	began, left := time.Now(), e.tenants
	advanced, reported := began, began
	kills := []struct {
		log  string
		left int
	}{{"", e.tenants * 3 / 4}, {pool, e.tenants / 2}}

	for deleted := false; !deleted; {
		harness.Pause(e.b, 2*time.Second)
		ctx, cancel := context.WithTimeout(e.b.Context(), callTimeout)
		resp, err := e.cells.GetCell(ctx, &pb.GetCellRequest{Name: pool})
		cancel()
		if n := int(resp.GetCell().GetTenants()); err == nil && n != left {
			left, advanced = n, time.Now()
		}

		if len(kills) > 0 && left <= kills[0].left {
			e.killLeader(kills[0].log)
			kills = kills[1:]
		} else if left == 0 {
			_, err = e.cells.DeleteCell(e.b.Context(), &pb.DeleteCellRequest{Name: pool})
			deleted = err == nil
		}

		if deleted || time.Since(reported) >= evacuationReports {
			e.b.Logf("%v: %d tenants left, %s", time.Since(began).Round(time.Second), left, e.readMoves())
			reported = time.Now()
		}
		if time.Since(advanced) > evacuationStallMax {
			e.b.Fatalf("the evacuation stands still (%v):\n%s", err, e.cluster.CLI(nil, "status"))
		}
	}
}

func (e *retirement) killLeader(log string) {
	leader := e.cluster.MustLead(log)
	e.cpu() // its CPU time cannot be read afterward
	leader.Process.Kill()
	e.b.Logf("killed the leader %s", leader.Name)

	harness.Pause(e.b, killedFor)
	leader.Launch()
}

// readMoves collects the pauses of the moves before their records are dropped, and describes the
// unfinished ones. It repeats the evacuation if all of those are held.
func (e *retirement) readMoves() string {
	live, held, why := 0, 0, ""
	req := &pb.ListMigrationsRequest{}
	for more := true; more; more = req.GetPageToken() != "" {
		ctx, cancel := context.WithTimeout(e.b.Context(), callTimeout)
		resp, err := e.migrations.ListMigrations(ctx, req)
		cancel()
		if err != nil {
			return err.Error()
		}
		req.PageToken = resp.GetNextPageToken()

		for _, m := range resp.GetMigrations() {
			if m.GetHeld() != "" {
				held, why = held+1, ", such as for "+m.GetHeld()
			}
			if m.GetEndTime() == nil {
				live++
			} else if !e.measured[m.GetId()] {
				e.measure(m)
			}
		}
	}

	if held > 0 && held == live { // the run has failed, but its other results are still of use
		_, err := e.cluster.TryCLI(nil, "cell", "evacuate", pool, "--yes")
		e.b.Errorf("%d held moves needed a second command, which returned %v", held, err)
	}
	return fmt.Sprintf("%d live moves, %d held%s", live, held, why)
}

func (e *retirement) measure(m *pb.Migration) {
	e.measured[m.GetId()] = true
	if m.GetState() != pb.MigrationState_MIGRATION_STATE_RELEASED {
		e.b.Logf("the move of %s ended as %v", m.GetTenant(), m.GetState())
		return
	}

	// A lane begins at epoch 1. Each fence raises it, and so does the commit or removal that follows.
	for _, l := range m.GetLanes() {
		e.pauses = append(e.pauses, l.GetPause().AsDuration())
		e.repeatedFences += (l.GetEpoch()-1)/2 - 1
	}
}

func spreadOf(times []time.Duration) string {
	if len(times) == 0 {
		return "none"
	}
	slices.Sort(times)
	at := func(percent int) time.Duration {
		return times[(len(times)-1)*percent/100].Round(time.Millisecond)
	}
	return fmt.Sprintf("p50 %v, p99 %v, longest %v of %d", at(50), at(99), at(100), len(times))
}
