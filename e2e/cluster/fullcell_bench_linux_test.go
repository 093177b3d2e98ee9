package cluster

import (
	"context"
	"flag"
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

var fullCellMiB = flag.Int64("fullcell.mib", 0,
	"the backlog limit in BenchmarkFullCell; 0 is the largest that the free disk space allows")

const (
	// largestAllowance is the limit that the README states for a cell's backlog.
	largestAllowance = 16 << 30
	// fullCellCopies is the disk space that the benchmark needs, in multiples of the backlog limit.
	// Three replicas and a migration's target each hold two snapshots and a log, beside a backup.
	fullCellCopies = 10
	// fullCellTimeout limits each step.
	fullCellTimeout = time.Hour
)

// BenchmarkFullCell fills a cell of three replicas, and takes it through the operations whose work
// grows with its state. No agent may exit, and every payload must arrive intact. Run it with
// -benchtime 1x, -timeout 0 and -v.
func BenchmarkFullCell(b *testing.B) {
	harness.NeedCluster(b)
	f := &fullCell{b: b, limit: fullCellLimit(b), jobs: map[string]int{}}
	f.Cluster = harness.StartCluster(b, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{pool: 3, dedicated: 1}, Dedicated: []string{dedicated},
		Tenants: []string{"whale", "acme", "globex"},
		Env:     []string{"FAIRLEAD_AGENT_LIMITS_MEMORY=3GiB"},
		Each: func(a *harness.Agent) {
			if a.Role == launch.RoleCell {
				a.Env = []string{fmt.Sprint("FAIRLEAD_AGENT_LIMITS_BACKLOG_BYTES_MAX=", f.limit)}
			}
		},
	})
	f.CLI(nil, "cluster", "autopilot", "off")

	f.step("fill", f.fill)
	f.step("backup", f.backUp)
	f.step("restart", f.restart)
	f.step("replace", f.replaceFollower)
	f.step("move", f.moveWhale)
	f.step("drain", func() {
		drainBacklog(b, f.Cluster, dedicated, f.jobs["whale"], 0)
		drainBacklog(b, f.Cluster, pool, f.jobs["acme"]+f.jobs["globex"], 0)
	})
	b.ReportMetric(float64(f.peakMemory>>20), "peak-MiB")
}

// fullCellLimit returns the backlog limit to test, after checking the free disk space.
func fullCellLimit(b *testing.B) int64 {
	b.Helper()
	var disk unix.Statfs_t
	if err := unix.Statfs(b.TempDir(), &disk); err != nil {
		b.Fatal(err)
	}
	fits := int64(disk.Bavail*uint64(disk.Bsize)) / fullCellCopies

	wanted := *fullCellMiB << 20
	if wanted > fits {
		b.Fatalf("-fullcell.mib is %d, but the free space in TMPDIR allows only %d",
			*fullCellMiB, fits>>20)
	}
	if wanted == 0 {
		return min(fits, largestAllowance)
	}
	return wanted
}

// fullCell is the state of BenchmarkFullCell.
type fullCell struct {
	*harness.Cluster
	b          *testing.B
	limit      int64
	jobs       map[string]int // accepted jobs by tenant
	peakMemory int64
}

// step reports the duration of some work, and checks that every agent has survived it.
func (f *fullCell) step(name string, work func()) {
	began := time.Now()
	work()
	f.b.ReportMetric(time.Since(began).Seconds(), name+"-s")
	f.b.Logf("%s took %v", name, time.Since(began).Round(time.Second))

	for _, a := range f.Agents("") {
		if !a.Process.Running() {
			f.b.Fatal(a.Process.Failure())
		}
		peak, _ := a.Process.PeakMemory()
		f.peakMemory = max(f.peakMemory, peak)
	}
}

// await polls until try succeeds.
func (f *fullCell) await(try func(context.Context) error) {
	f.b.Helper()
	if err := launch.Until(f.b.Context(), fullCellTimeout, time.Second, try); err != nil {
		f.b.Fatal(err)
	}
}

// fill gives the whale half of the cell, which an empty cell of the same size can take over. The
// other tenants then submit until they are rejected.
func (f *fullCell) fill() {
	f.submit("whale", f.limit/2)
	f.submit("acme", f.limit)
	f.submit("globex", f.limit)

	jobs := f.jobs["whale"] + f.jobs["acme"] + f.jobs["globex"]
	f.b.Logf("the limit of %d MiB admitted %d jobs with %d MiB of payloads",
		f.limit>>20, jobs, jobs*storedJobBytes>>20)
}

// submit adds jobs until the tenant has that many bytes of payloads or has reached its share. It
// waits while the cell is overloaded.
func (f *fullCell) submit(tenant string, bytes int64) {
	service := dialJobs(f.b, f.ClientConfig(tenant))
	for full := false; !full && int64(f.jobs[tenant])*storedJobBytes < bytes; {
		req := &fairleadv1.SubmitBatchRequest{}
		for n := range 64 {
			key := fmt.Sprint(tenant, "-", f.jobs[tenant]+n)
			req.Jobs = append(req.Jobs, &fairleadv1.JobSpec{
				Operation: operation, Class: fairleadv1.Class_CLASS_BATCH, IdempotencyKey: key,
				Labels: map[string]string{keyLabel: key}, Payload: payloadOf(key, storedJobBytes),
			})
		}

		f.await(func(ctx context.Context) error {
			resp, err := service.SubmitBatch(ctx, req)
			accepted := 0
			for _, result := range resp.GetResults() {
				switch rejection := result.GetRejection(); {
				case rejection == nil:
					accepted++
				case rejection.GetReason() == "BACKLOG_BYTES_MAX":
					full = true
				default:
					return fmt.Errorf("a job was rejected: %v", rejection)
				}
			}
			f.jobs[tenant] += accepted
			return err
		})
	}
}

// backUp takes and verifies a backup, which also makes the leader compact its log.
func (f *fullCell) backUp() {
	target := f.b.TempDir()
	defer os.RemoveAll(target) // later steps need the space
	f.CLI(nil, "backup", "create", "--target", target)
	f.CLI(nil, "backup", "verify", "--target", target)
}

// restart kills all replicas at once, and starts them with a cold page cache.
func (f *fullCell) restart() {
	for _, a := range f.Replicas(pool) {
		a.Process.Kill()
	}
	for _, a := range f.Replicas(pool) {
		evictPageCache(f.b, f.Dir(a.Name))
		a.Launch()
	}

	whale := f.Client("whale")
	f.await(func(ctx context.Context) error {
		_, err := whale.Count(ctx, client.Filter{})
		return err
	})
}

// replaceFollower empties a follower's disk, and takes a backup while the follower catches up.
func (f *fullCell) replaceFollower() {
	leader := f.MustLead(pool)
	followers := slices.DeleteFunc(f.Replicas(pool),
		func(a *harness.Agent) bool { return a == leader })
	loseDisks(f.b, f.Cluster, followers[:1])
	f.backUp()

	admin := f.Conn("admin")
	f.await(func(ctx context.Context) error {
		_, group, err := launch.Leader(ctx, admin, pool, callTimeout)
		if err != nil {
			return err
		}
		for _, peer := range group.GetPeers() {
			if rejoinedPeer(peer) && peer.GetVoter() {
				return nil
			}
		}
		return fmt.Errorf("the new replica is not a voter: %v", group.GetPeers())
	})
}

func (f *fullCell) moveWhale() {
	// The target needs a worker, but the jobs must keep waiting for the last step.
	var polling sync.WaitGroup
	f.b.Cleanup(polling.Wait)
	polling.Go(func() { pollInteractive(f.b.Context(), f.b, f.Cluster, dedicated) })

	f.CLI(nil, "migrate", "start", "whale", "--to-cell", dedicated, "--bytes-per-second", "256MiB",
		"--canary-time", "1s", "--canary-jobs", "0",
		"--wait", "--wait-timeout", fullCellTimeout.String())
}
