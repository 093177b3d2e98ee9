package browser

import (
	"flag"
	"fmt"
	"slices"
	"testing"

	"connectrpc.com/connect"
	"golang.org/x/sync/errgroup"

	"github.com/fairlead/fairlead/e2e/harness"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

var tenants = flag.Int("tenants", 10_000, "how many tenants BenchmarkFirstRender creates")

// firstRender is the time from asking for a page until it is both parsed and painted.
const firstRender = `new Promise((resolve) => new PerformanceObserver((list) => {
	const [paint] = list.getEntriesByName("first-contentful-paint");
	const [navigation] = performance.getEntriesByType("navigation");
	if (paint) resolve(Math.max(paint.startTime, navigation.domInteractive));
}).observe({type: "paint", buffered: true}))`

// BenchmarkFirstRender reports each page's median render time in milliseconds, with tenants that
// have all run a job. The sign-in page makes no calls, so it shows the browser's own overhead.
func BenchmarkFirstRender(b *testing.B) {
	t := newTab(b)
	server := harness.NewServer(b, harness.Config{Tenants: []string{"acme"}})
	server.Start()
	background(b, server.ClientConfig("worker"),
		"worker", "--operation", "echo", "--echo", "--slots", "32")
	job := populate(t, server, *tenants)
	t.signIn(server.ClientConfig("admin"))
	pages := map[string]string{
		"signin": "signin", "overview": "", "tenants": "tenants", "tenant": "tenant?tenant=t0",
		"jobs": "jobs?tenant=t0", "job": "job?tenant=t0&id=" + job,
		"contract": "contract?tenant=t0",
		"cells":    "cells", "placement": "placement", "workers": "workers", "incident": "incident",
		"audit": "audit", "all-jobs": "jobs", "failures": "failures", "schedules": "schedules",
		"batches": "batches", "bulks": "bulks", "plans": "plans", "search": "find?q=t1",
		"tenants-by-wait": "tenants?order=wait", "tenants-by-name": "tenants?order=tenant",
	}
	times := map[string][]float64{}
	for b.Loop() {
		for name, page := range pages {
			t.open(page)
			times[name] = append(times[name], eval[float64](t, firstRender))
		}
	}
	for name, ms := range times {
		b.Logf("%s: %.0f ms the first time", name, ms[0])
		slices.Sort(ms)
		b.ReportMetric(ms[len(ms)/2], "ms/"+name)
	}
}

// populate creates n tenants with one job each, and returns the job of the tenant t0.
func populate(t *tab, server *harness.Server, n int) string {
	admin, app := server.Conn("admin"), server.Conn("application")
	creator := rpc.NewTenantServiceClient(admin.HTTP, admin.URL, admin.Options...)
	submitter := rpc.NewJobServiceClient(app.HTTP, app.URL, app.Options...)
	jobs := make([]string, n)
	var group errgroup.Group
	group.SetLimit(32)
	for i := range jobs {
		group.Go(func() error {
			id := fmt.Sprint("t", i)
			_, err := creator.CreateTenant(t.Context(), &pb.CreateTenantRequest{Id: id})
			if err != nil {
				return err
			}
			ctx, call := connect.NewClientContext(t.Context())
			call.RequestHeader().Set("Fairlead-Tenant", id)
			got, err := submitter.Submit(ctx, &pb.SubmitRequest{
				Job: &pb.JobSpec{Operation: "echo"},
			})
			jobs[i] = got.GetJobId()
			return err
		})
	}
	t.must(group.Wait())
	return jobs[0]
}
