package cluster

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/harness"
)

// BenchmarkOverhead compares a server with statistics, wait attribution, the recorder and cost
// tracking to one without them. Each iteration runs the same no-op jobs on both, and the result is
// the median difference.
func BenchmarkOverhead(b *testing.B) {
	const limits = "FAIRLEAD_DEV_LIMITS_"
	sides := [2]func() time.Duration{
		overheadTurn(b),
		overheadTurn(b, limits+"MEASURES=false",
			limits+"RECORDER_BYTES_MAX=0", limits+"COST_BYTES_MAX=0"),
	}
	var lost []float64
	var total [2]time.Duration
	for b.Loop() {
		var took [2]time.Duration
		for k := range sides {
			i := (k + len(lost)) % 2 // each goes first as often
			took[i] = sides[i]()
			total[i] += took[i]
		}
		lost = append(lost, 100*(1-took[1].Seconds()/took[0].Seconds()))
	}
	slices.Sort(lost)
	jobs := float64(len(lost) * overheadTenants * overheadBatch)
	b.ReportMetric(jobs/total[0].Seconds(), "on-jobs/s")
	b.ReportMetric(jobs/total[1].Seconds(), "off-jobs/s")
	b.ReportMetric(lost[len(lost)/2], "lost-%")
	b.ReportMetric(lost[len(lost)*3/4]-lost[len(lost)/4], "lost-iqr-%")
}

const overheadTenants, overheadBatch = 20, 250

// overheadTurn starts a server and its workers, and returns a function that runs one turn.
func overheadTurn(b *testing.B, env ...string) func() time.Duration {
	b.Helper()
	cfg := harness.Config{Env: env}
	for i := range overheadTenants {
		cfg.Tenants = append(cfg.Tenants, fmt.Sprint("tenant-", i))
	}
	s := harness.NewServer(b, cfg)
	s.Start()
	ran := make(chan struct{}, overheadTenants*overheadBatch)
	for range 4 {
		handleJobs(b, worker.Config{Client: s.ClientConfig("worker"), Slots: 64}, "nothing",
			func(context.Context) { ran <- struct{}{} })
	}
	var conns []*client.Conn
	for _, tenant := range cfg.Tenants {
		conns = append(conns, s.Conn(tenant))
	}
	turn := func() time.Duration {
		began := time.Now()
		for _, conn := range conns {
			submitCopies(b, conn, "nothing", overheadBatch)
		}
		awaitJobs(b, ran, cap(ran))
		return time.Since(began)
	}
	turn()
	return turn
}
