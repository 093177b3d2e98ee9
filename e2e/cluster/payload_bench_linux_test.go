package cluster

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/e2e/harness"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const (
	// storedJobsEnv sets the number of jobs in BenchmarkStoredBacklog.
	storedJobsEnv  = "FAIRLEAD_STORED_JOBS"
	storedJobBytes = 16 << 10
	// drainJobsPerSecond keeps the drain from saturating the CPU, which all processes share.
	drainJobsPerSecond = 2000
)

// BenchmarkStoredBacklog queues 2 GiB of payloads in a cell with 512 MiB of memory, and kills and
// restarts the cell. It then drains or migrates them from a cold page cache, and compares a
// neighbor's submit p99 with its value before. Run it with -benchtime 1x.
func BenchmarkStoredBacklog(b *testing.B) {
	harness.NeedCluster(b)
	b.Run("drain", func(b *testing.B) {
		c, jobs := startStoredBacklog(b)
		measureNeighbor(b, c, func() {
			drainBacklog(b, c, pool, jobs, time.Second/drainJobsPerSecond)
		})
		reportPeakMemory(b, c, pool, "peak-MiB")
	})
	b.Run("migrate", func(b *testing.B) {
		c, jobs := startStoredBacklog(b)
		var polling sync.WaitGroup
		b.Cleanup(polling.Wait)
		polling.Go(func() { pollInteractive(b.Context(), b, c, dedicated) })
		m, options := newMigrator(b, c, "whale"), shortCanary()
		m.within += time.Hour
		options.CanaryJobs = new(int64) // the jobs must keep waiting, which would fail a canary
		measureNeighbor(b, c, func() {
			m.startWith(dedicated, options)
			m.cutOver()
		})
		drainBacklog(b, c, dedicated, jobs, 0)
		reportPeakMemory(b, c, pool, "peak-MiB")
		reportPeakMemory(b, c, dedicated, "target-peak-MiB")
	})
}

func startStoredBacklog(b *testing.B) (c *harness.Cluster, jobs int) {
	b.Helper()
	c = harness.StartCluster(b, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{pool: 1, dedicated: 1}, Dedicated: []string{dedicated},
		Tenants: []string{"whale", "quiet"}, Env: []string{"FAIRLEAD_AGENT_LIMITS_MEMORY=512MiB"},
	})
	jobs = intFromEnv(b, storedJobsEnv, 131_072)
	whale := dialJobs(b, c.ClientConfig("whale"))
	for n := 0; n < jobs; {
		req := &fairleadv1.SubmitBatchRequest{}
		for ; n < jobs && len(req.GetJobs()) < 64; n++ {
			key := fmt.Sprint("backlog-", n)
			req.Jobs = append(req.Jobs, &fairleadv1.JobSpec{
				Operation: operation, Class: fairleadv1.Class_CLASS_BATCH,
				Labels: map[string]string{keyLabel: key}, Payload: payloadOf(key, storedJobBytes),
			})
		}
		resp, err := whale.SubmitBatch(b.Context(), req)
		if err != nil {
			b.Fatalf("after %d jobs: %v", n, err)
		}
		for _, r := range resp.GetResults() {
			if r.GetRejection() != nil {
				b.Fatalf("after %d jobs: %v", n, r.GetRejection())
			}
		}
	}
	reportPeakMemory(b, c, pool, "fill-peak-MiB")
	home := c.Replicas(pool)[0]
	home.Process.Kill()
	evictPageCache(b, c.Dir(home.Name))
	began := time.Now()
	home.Launch()
	harness.Eventually(b, 10*time.Minute, "the cell serves again", func() bool {
		_, err := whale.ListJobs(b.Context(), &fairleadv1.ListJobsRequest{PageSize: 1})
		return err == nil
	})
	b.ReportMetric(time.Since(began).Seconds(), "restart-s")
	return c, jobs
}

func reportPeakMemory(b *testing.B, c *harness.Cluster, cellName, unit string) {
	b.Helper()
	peak, _ := c.Replicas(cellName)[0].Process.PeakMemory()
	b.ReportMetric(float64(peak>>20), unit)
}

// evictPageCache drops the cached pages of the files in a directory.
func evictPageCache(b *testing.B, dir string) {
	b.Helper()
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			err = evictFile(path)
		}
		if errors.Is(err, fs.ErrNotExist) { // the agent is running
			return nil
		}
		return err
	})
	if err != nil {
		b.Fatal(err)
	}
}

func evictFile(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close())
}

// measureNeighbor reports a neighbor's submit p99 before and during some work.
func measureNeighbor(b *testing.B, c *harness.Cluster, work func()) {
	b.Helper()
	// The neighbor shares this small process with the worker, whose payloads would otherwise cause
	// dozens of garbage collections a second.
	defer debug.SetGCPercent(debug.SetGCPercent(2000))
	var running sync.WaitGroup
	defer running.Wait()
	ctx, stop := context.WithCancel(b.Context())
	defer stop()
	var p probe
	quiet := dialJobs(b, c.ClientConfig("quiet"))
	running.Go(func() { p.run(ctx, quiet, "quiet") })
	harness.Pause(b, 15*time.Second)
	before, _ := p.take()
	evictPageCache(b, c.Dir(c.Replicas(pool)[0].Name))
	p.take()
	began := time.Now()
	work()
	during, _ := p.take()
	b.ReportMetric(time.Since(began).Seconds(), "work-s")
	b.ReportMetric(before.Seconds()*1000, "usual-p99-ms")
	b.ReportMetric(during.Seconds()*1000, "p99-ms")
}

// drainBacklog runs the backlog at one job per interval, and verifies every payload.
func drainBacklog(
	b *testing.B, c *harness.Cluster, cellName string, jobs int, interval time.Duration,
) {
	b.Helper()
	workers, began := dialWorkers(b, c, cellName), time.Now()
	for done := 0; done < jobs; {
		sleep(b.Context(), time.Until(began.Add(time.Duration(done)*interval)))
		leased, err := workers.Lease(b.Context(), &fairleadv1.LeaseRequest{
			Session: "drain", Operations: []string{operation}, Slots: 16,
			Wait:    durationpb.New(callTimeout),
			Classes: []fairleadv1.Class{fairleadv1.Class_CLASS_BATCH},
		})
		if len(leased.GetLeases()) == 0 {
			b.Fatalf("no lease after %d of %d jobs: %v", done, jobs, err)
		}
		outcomes := &fairleadv1.ReportRequest{Session: "drain"}
		for _, l := range leased.GetLeases() {
			if l.GetTenant() != "quiet" {
				checkPayload(b, l.GetPayload(), l.GetLabels()[keyLabel], storedJobBytes)
				done++
			}
			outcomes.Outcomes = append(outcomes.Outcomes, &fairleadv1.Outcome{
				JobId: l.GetJobId(), Token: l.GetToken(),
				Result: &fairleadv1.Outcome_Success{Success: &fairleadv1.Success{}},
			})
		}
		if _, err := workers.Report(b.Context(), outcomes); err != nil {
			b.Fatal(err)
		}
	}
}
