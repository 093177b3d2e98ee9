package server

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// searchTenants is the number of tenants that share the benchmark's jobs.
const searchTenants = 80

// BenchmarkSearch times the first page of searches over FAIRLEAD_SEARCH_JOBS jobs (1,000,000 by
// default), of which a quarter have failed. All searches but the first read every job. It also
// times another tenant's submissions in alternate seconds with and without continuous searches.
func BenchmarkSearch(b *testing.B) {
	jobs, err := strconv.Atoi(cmp.Or(os.Getenv("FAIRLEAD_SEARCH_JOBS"), "1000000"))
	must(b, err)
	tenants := []string{"globex"}
	for i := range searchTenants {
		tenants = append(tenants, fmt.Sprint("tenant-", i))
	}
	for b.Loop() {
		s := harness.NewServer(b, harness.Config{Tenants: tenants, Env: []string{
			"FAIRLEAD_DEV_LIMITS_REQUEST_RATE=1000000", "FAIRLEAD_DEV_LIMITS_SHEDDING=off",
		}})
		s.Start()
		fillForSearch(b, s, tenants[1:], jobs)
		admin, neighbour := s.Conn("admin"), s.Client("globex")
		all := rpc.NewCrossTenantServiceClient(admin.HTTP, admin.URL, admin.Options...)
		filters := []*pb.JobFilter{
			{}, {IdPart: "…ffffffffff"}, {IdempotencyKey: "none"}, {ErrorContains: "no such text"},
		}
		took := make([][]time.Duration, len(filters))
		search := func(i int) {
			began := time.Now()
			resp, err := all.SearchJobs(b.Context(), &pb.SearchJobsRequest{Filter: filters[i]})
			if err != nil || len(resp.GetGaps()) > 0 || (len(resp.GetJobs()) == 100) != (i == 0) {
				b.Errorf("%v: %d jobs, %v, %v",
					filters[i], len(resp.GetJobs()), resp.GetGaps(), err)
			}
			took[i] = append(took[i], time.Since(began))
		}
		alone := func(d time.Duration) []time.Duration {
			end := time.Now().Add(d)
			return submitUntil(b, neighbour, func() bool { return time.Now().After(end) })
		}
		alone(3 * time.Second) // the snapshot and the garbage collection after the filling
		var with, without []time.Duration
		for range 8 {
			var done atomic.Bool
			go func() {
				defer done.Store(true)
				for i := range filters {
					search(i)
				}
			}()
			began := time.Now()
			with = append(with, submitUntil(b, neighbour, done.Load)...)
			without = append(without, alone(time.Since(began))...)
		}
		for i, name := range []string{"newest", "id", "key", "error"} {
			b.ReportMetric(slices.Max(took[i]).Seconds()*1000, "worst-ms-"+name)
		}
		began := time.Now()
		groups, err := all.SearchFailures(b.Context(), &pb.SearchFailuresRequest{})
		must(b, err)
		if len(groups.GetGroups()) != 1 || groups.GetGroups()[0].GetJobs() != int64(jobs/4) {
			b.Errorf("failures: %v", groups)
		}
		b.ReportMetric(time.Since(began).Seconds()*1000, "ms-failure-groups")
		b.ReportMetric(milliseconds(without, 99), "p99-ms-without")
		b.ReportMetric(milliseconds(with, 99), "p99-ms-with")
		b.ReportMetric(milliseconds(with, 99)/milliseconds(without, 99), "p99-ratio")
		s.Kill()
	}
}

// fillForSearch submits the jobs, and fails a quarter of them as a worker would.
func fillForSearch(b *testing.B, s *harness.Server, tenants []string, jobs int) {
	b.Helper()
	var fills sync.WaitGroup
	for group := range slices.Chunk(tenants, len(tenants)/4) {
		fills.Go(func() {
			for _, tenant := range group {
				c := s.Client(tenant)
				for first := 0; first < jobs/len(tenants); first += 500 {
					batch := make([]client.Job, min(500, jobs/len(tenants)-first))
					for i := range batch {
						batch[i] = client.Job{
							Operation: "waits", IdempotencyKey: fmt.Sprint("order-", first+i),
						}
						if i%4 == 0 {
							batch[i].Operation = "fails"
						}
					}
					results, err := c.SubmitAll(b.Context(), batch)
					if err != nil || results[len(results)-1].Err != nil {
						b.Error(err, results[max(0, len(results)-1):])
						return
					}
				}
			}
		})
	}
	fills.Wait()
	if b.Failed() {
		b.FailNow()
	}
	conn := s.Conn("worker")
	worker := rpc.NewWorkerServiceClient(conn.HTTP, conn.URL, conn.Options...)
	for failed := 0; failed < jobs/4; {
		resp, err := worker.Lease(b.Context(), &pb.LeaseRequest{
			Session: "s", Operations: []string{"fails"}, Slots: 500,
		})
		must(b, err)
		report := &pb.ReportRequest{Session: "s"}
		for _, l := range resp.GetLeases() {
			failed++
			text := fmt.Sprintf("POST https://api.example.com/v1/charges/%d: connection refused",
				failed)
			report.Outcomes = append(report.Outcomes, &pb.Outcome{
				JobId: l.GetJobId(), Token: l.GetToken(),
				Result: &pb.Outcome_Failure{Failure: &pb.Failure{Error: text, Fatal: true}},
			})
		}
		_, err = worker.Report(b.Context(), report)
		must(b, err)
	}
}
