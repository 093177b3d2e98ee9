package cluster

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
)

var backupJobs = flag.Int("backup.jobs", 1_000_000, "waiting jobs in BenchmarkBackup")

// BenchmarkBackup compares a tenant's submit p99 during a backup of another's backlog with its p99
// before it. It then empties the cell's disk, and measures the restore.
func BenchmarkBackup(b *testing.B) {
	target := b.TempDir()
	c := harness.StartCluster(b, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{pool: 1}, Tenants: []string{"whale", "quiet"},
		Each: func(a *harness.Agent) {
			if a.Role == launch.RoleControl {
				a.Env = []string{"FAIRLEAD_AGENT_BACKUP_TARGET=" + target}
			}
		},
	})
	admin, whale, quiet := c.ClientConfig("admin"), c.Client("whale"), c.Client("quiet")
	fillBacklog(b, whale, *backupJobs)
	harness.Pause(b, time.Second)
	end := time.Now().Add(5 * time.Second)
	usual := submitWhile(b, quiet, func() bool { return time.Now().Before(end) })
	create := harness.Start(b, "backup", adminCommand(b, admin, "backup", "create"))
	during := submitWhile(b, quiet, create.Running)
	p99 := func(all []time.Duration) float64 {
		slices.Sort(all)
		return all[len(all)*99/100].Seconds() * 1000
	}
	b.Logf("p99 is %.2f ms, and %.2f ms during a backup of %v",
		p99(usual), p99(during), time.Since(end))
	b.ReportMetric(p99(usual), "usual-p99-ms")
	b.ReportMetric(p99(during)/p99(usual), "p99-ratio")

	loseDisks(b, c, c.Replicas(pool))
	began, peak := time.Now(), int64(0)
	restore := harness.Start(b, "restore",
		adminCommand(b, admin, "backup", "restore", "--yes", "--cell", pool))
	for ; restore.Running(); harness.Pause(b, 50*time.Millisecond) {
		now, _ := restore.PeakMemory()
		peak = max(peak, now)
	}
	b.ReportMetric(time.Since(began).Seconds(), "restore-s")
	b.ReportMetric(float64(peak)/(1<<20), "restore-MiB")
	if n, err := whale.Count(b.Context(), client.Filter{}); n != int64(*backupJobs) {
		b.Fatalf("%d jobs were restored: %v\n%s", n, err, restore.Output())
	}
	b.Log(restore.Output())
}

func fillBacklog(b *testing.B, c *client.Client, n int) {
	b.Helper()
	const batch = 1000
	var filling errgroup.Group
	filling.SetLimit(3)
	for from := 0; from < n; from += batch {
		filling.Go(func() error {
			jobs := make([]client.Job, min(batch, n-from))
			for i := range jobs {
				payload := fmt.Sprintf(`{"id":%d,"note":%q}`, from+i, strings.Repeat("x", 80))
				jobs[i] = client.Job{
					Operation: "op", Class: cell.ClassBatch,
					Payload: client.Bytes("application/json", []byte(payload)),
				}
			}
			_, err := c.SubmitAll(b.Context(), jobs)
			return err
		})
	}
	if err := filling.Wait(); err != nil {
		b.Fatal(err)
	}
}

// submitWhile submits a job every few milliseconds, and returns the latencies.
func submitWhile(b *testing.B, c *client.Client, more func() bool) (took []time.Duration) {
	b.Helper()
	for ; more(); harness.Pause(b, 3*time.Millisecond) {
		began := time.Now()
		if _, err := c.Submit(b.Context(), client.Job{Operation: "op"}); err != nil {
			b.Fatal(err)
		}
		took = append(took, time.Since(began))
	}
	return took
}
