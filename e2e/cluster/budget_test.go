package cluster

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// budgetCluster is two cells that share a budget of 100 messages a second. Flood and near are in
// the first, which has three replicas, and far is in the second.
type budgetCluster struct {
	*harness.Cluster
	tb testing.TB

	mu    sync.Mutex
	calls []handlerCall
}

// handlerCall records the start of a handler.
type handlerCall struct {
	tenant, job string
	at          time.Time
}

func startBudgetCluster(tb testing.TB) *budgetCluster {
	c := harness.StartCluster(tb, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{"cell-a": 3, "cell-b": 1},
		Tenants: []string{"flood", "near", "far"},
		Placed:  map[string]string{"flood": "cell-a", "near": "cell-a", "far": "cell-b"},
	})
	c.CLI(nil, "budget", "create", "sms", "--shared-limit", "100/s", "--operation", "sms")
	return &budgetCluster{Cluster: c, tb: tb}
}

func (p *budgetCluster) submitBacklog(tenant string, n int) {
	sender := p.Client(tenant)
	jobs := slices.Repeat([]client.Job{{Operation: "sms", Class: cell.ClassBatch}}, n)
	for some := range slices.Chunk(jobs, 500) {
		if _, err := sender.SubmitAll(p.tb.Context(), some); err != nil {
			p.tb.Fatalf("not all backlog jobs were accepted: %v", err)
		}
	}
}

// work starts a worker for each cell, and returns a function that stops them.
func (p *budgetCluster) work() (stop func()) {
	ctx, cancel := context.WithCancel(p.tb.Context())
	var workers sync.WaitGroup
	reg := worker.NewRegistry()
	err := reg.Add("sms", func(_ context.Context, task *worker.Task) (client.Payload, error) {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.calls = append(p.calls, handlerCall{task.Tenant, task.ID, time.Now()})
		return client.Payload{}, nil
	})
	for _, name := range []string{"cell-a", "cell-b"} {
		w, newErr := worker.New(worker.Config{
			Client: p.ClientConfig("worker"), Cell: name, Slots: 16,
		}, reg)
		if err != nil || newErr != nil {
			p.tb.Fatal(err, newErr)
		}
		workers.Go(func() { _ = w.Run(ctx) })
	}
	stop = func() {
		cancel()
		workers.Wait()
	}
	p.tb.Cleanup(stop)
	return stop
}

// await waits until the given number of further jobs of a tenant have started.
func (p *budgetCluster) await(tenant string, more int) {
	count := func() (n int) {
		p.mu.Lock()
		defer p.mu.Unlock()
		for _, c := range p.calls {
			if c.tenant == tenant {
				n++
			}
		}
		return n
	}
	want := count() + more
	harness.Eventually(p.tb, time.Minute, "messages of "+tenant, func() bool {
		return count() >= want
	})
}

// granted returns when the jobs that have run were leased, by the cells' logs.
func (p *budgetCluster) granted() (times []time.Time) {
	for _, tenant := range []string{"flood", "near", "far"} {
		ran := client.Filter{States: []pb.JobState{pb.JobState_JOB_STATE_SUCCEEDED}}
		for j, err := range p.Client(tenant).List(p.tb.Context(), ran) {
			if err != nil {
				p.tb.Fatal(err)
			}
			times = append(times, j.GetLeaseTime().AsTime())
		}
	}
	return times
}

// busiestSecond returns the largest number of times within any one-second window.
func busiestSecond(times []time.Time) (most int) {
	slices.SortFunc(times, time.Time.Compare)
	for first, last := 0, 0; last < len(times); last++ {
		for times[last].Sub(times[first]) >= time.Second {
			first++
		}
		most = max(most, last-first+1)
	}
	return most
}

// Demand spreads from one cell to both, a cell loses its leader, and the control plane restarts.
// The budget holds in every second, and an interactive job does not wait behind the backlog.
func TestBudgetHoldsOverCellsAndLeaders(t *testing.T) {
	simulated.Run(t, testBudgetHoldsOverCellsAndLeaders)
}

func testBudgetHoldsOverCellsAndLeaders(t *testing.T) {
	p := startBudgetCluster(t)
	p.submitBacklog("flood", 10_000)
	stop := p.work()
	p.await("flood", 150)
	p.submitBacklog("far", 10_000)
	p.await("far", 50)
	p.MustLead("cell-a").Process.Kill()
	control := p.Agents("control")[0]
	control.Process.Kill()
	p.await("far", 50) // cells go on with their shares
	control.Launch()
	p.await("flood", 100)
	job, err := p.Client("near").Submit(t.Context(), client.Job{Operation: "sms"})
	if err == nil {
		_, err = p.Client("near").Wait(t.Context(), job.ID)
	}
	stop()
	times := p.granted()
	most := busiestSecond(times)
	if err != nil || most > 100 || len(times) < 350 || len(times) > 10_000 {
		t.Errorf("%d messages, %d of them in one second; the interactive job: %v",
			len(times), most, err)
	}
}

// BenchmarkBudget queues FAIRLEAD_BUDGET_JOBS jobs of one tenant behind a budget of 100 per second.
// A tenant in the same cell and one in another each submit FAIRLEAD_BUDGET_CODES interactive jobs,
// 4 per second. Waits are measured from submission to handler. Finally, the cell's leader is
// killed.
func BenchmarkBudget(b *testing.B) {
	p := startBudgetCluster(b)
	p.submitBacklog("flood", intFromEnv(b, "FAIRLEAD_BUDGET_JOBS", 500_000))
	stop := p.work()
	p.await("flood", 300)
	sent := map[string]time.Time{}
	senders := []*client.Client{p.Client("near"), p.Client("far")}
	began := time.Now()
	for i := range 2 * intFromEnv(b, "FAIRLEAD_BUDGET_CODES", 200) {
		at := time.Now()
		job, err := senders[i%2].Submit(b.Context(), client.Job{Operation: "sms"})
		if err != nil {
			b.Fatal(err)
		}
		sent[job.ID] = at
		harness.Pause(b, 125*time.Millisecond-time.Since(at))
	}
	ended := time.Now()
	p.await("flood", 100)
	p.MustLead("cell-a").Process.Kill()
	p.await("flood", 300)
	stop()

	waits, steady := map[string][]time.Duration{}, 0
	var handled []time.Time
	for _, c := range p.calls {
		if at, ok := sent[c.job]; ok {
			waits[c.tenant] = append(waits[c.tenant], c.at.Sub(at))
		}
		handled = append(handled, c.at)
		if c.at.After(began) && c.at.Before(ended) {
			steady++
		}
	}
	for tenant, all := range waits {
		slices.Sort(all)
		b.ReportMetric(all[len(all)/2].Seconds()*1e3, tenant+"-p50-ms")
		b.ReportMetric(all[len(all)*95/100].Seconds()*1e3, tenant+"-p95-ms")
	}
	b.ReportMetric(float64(steady)/ended.Sub(began).Seconds(), "messages/s")
	b.ReportMetric(float64(busiestSecond(p.granted())), "most-granted/s")
	b.ReportMetric(float64(busiestSecond(handled)), "most-handled/s")
}
