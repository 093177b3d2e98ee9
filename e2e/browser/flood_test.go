package browser

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"connectrpc.com/connect"
	"github.com/chromedp/chromedp"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// A load submits jobs to a deployment that has the default settings.
type load struct {
	*tab
	clients map[string]rpc.JobServiceClient // by tenant
}

func startEchoWorker(tb testing.TB, as client.Config, args ...string) {
	background(tb, as, append([]string{
		"worker", "--operation", "echo", "--operation", "report.export", "--echo", "--slots", "8",
	}, args...)...)
}

func (l load) submit(tenant string, n int, job *pb.JobSpec) {
	ctx, call := connect.NewClientContext(l.Context())
	call.RequestHeader().Set("Fairlead-Tenant", tenant)
	_, err := l.clients[tenant].SubmitBatch(ctx,
		&pb.SubmitBatchRequest{Jobs: slices.Repeat([]*pb.JobSpec{job}, n)})
	if err != nil && ctx.Err() == nil {
		l.Errorf("%s cannot submit: %v", tenant, err)
	}
}

// trickle has the tenants take turns submitting a short job, until the test ends.
func (l load) trickle(tenants []string) {
	var wg sync.WaitGroup
	l.Cleanup(wg.Wait)
	wg.Go(func() {
		ticks := time.Tick(100 * time.Millisecond)
		for i := 0; l.Context().Err() == nil; i++ {
			l.submit(tenants[i%len(tenants)], 1, &pb.JobSpec{
				Operation: "echo",
				Labels:    map[string]string{"echo_delay": fmt.Sprint(150+i*i%400, "ms")},
			})
			<-ticks
		}
	})
}

// flood submits 1,500 jobs for hooli.
func (l load) flood() {
	for i := range 15 {
		l.submit("hooli", 100, &pb.JobSpec{
			Operation: "report.export", Class: pb.Class_CLASS_BATCH,
			Labels: map[string]string{"echo_delay": fmt.Sprint(2000+37*i, "ms")},
		})
	}
}

// onFirstScreen checks that an element is visible without scrolling.
func (t *tab) onFirstScreen(width, height int64, selector string) {
	t.Helper()
	run(t, chromedp.EmulateViewport(width, height))
	bottom := eval[float64](t,
		`document.querySelector(%q).getBoundingClientRect().bottom`, selector)
	if bottom <= 0 || bottom > float64(height) {
		t.Errorf("%s ends at %.0f on a screen of %d by %d", selector, bottom, width, height)
	}
}

// fitsTwoScreens checks the height of the overview on a small laptop.
func (t *tab) fitsTwoScreens() {
	t.Helper()
	const width, heightMax = 1280, 1600
	run(t, chromedp.EmulateViewport(width, heightMax/2))
	height := eval[int](t, "document.documentElement.scrollHeight")
	t.Logf("the overview is %d pixels tall", height)
	if height > heightMax {
		t.Errorf("the overview is %d pixels tall, want at most %d", height, heightMax)
	}
}

// TestContainedFlood runs on a single server. Use -crowd to look at it with more tenants.
func TestContainedFlood(t *testing.T) {
	t.Parallel()
	harness.NeedCluster(t)
	l := load{newTab(t), map[string]rpc.JobServiceClient{}}
	server := harness.NewServer(t, harness.Config{Tenants: []string{"hooli"}})
	server.Start()
	startEchoWorker(t, server.ClientConfig("worker"), "--slots", "16")
	populate(l.tab, server, *crowd-1)
	app := server.Conn("application")
	l.clients["hooli"] = rpc.NewJobServiceClient(app.HTTP, app.URL, app.Options...)
	var quiet []string
	for i := range *crowd - 1 {
		quiet = append(quiet, fmt.Sprint("t", i))
		l.clients[quiet[i]] = l.clients["hooli"]
	}
	l.trickle(quiet)
	l.signIn(server.ClientConfig("admin"))
	l.await("#stats", "Largest backlog None")
	l.flood()
	l.await("h1", "hooli is flooding; no other tenant is affected.")
	l.await("#stats", "Largest backlog hooli")
	l.await("#slots .key", "hooli")
	l.await("#waits .key", "other waits")
	l.await("#tenants tbody tr", "flooding")
	l.onFirstScreen(1366, 660, "#slots .key")
	l.onFirstScreen(390, 660, "#stats")
	l.fitsTwoScreens()
	l.inspect("flood")

	l.press("#tenants thead a", "Backlog")
	l.await("[aria-sort]", "Backlog")
	l.await("#all tbody tr", "hooli")
	l.inspect("flood-tenants")
	l.press("thead a", "Tenant")
	l.await("#all tbody tr:nth-child(2)", "t0")
	for _, page := range []string{"jobs", "jobs?tenant=hooli", "jobs?state=succeeded"} {
		l.open(page)
		l.onFirstScreen(390, 660, ".jobs tbody tr")
	}
	l.await("[data-label=Wait]", "s")
	l.await("[data-label=Duration]", "s")
	l.await(".jobs tbody tr > th", "…")
	l.await(".jobs tbody .badge.good", "succeeded")
	l.await(".jobs time[title*=UTC]", "finished")
	l.inspect("flood-jobs")
	l.onFirstScreen(1440, 900, "#filter button")
	l.open("jobs?tenant=hooli")
	l.press("tbody a", "…")
	l.await("#summary", "Tenant hooli")
}

func TestPicture(t *testing.T) {
	if *picture == "" {
		t.Skip("make pictures runs it")
	}
	l := load{newTab(t), map[string]rpc.JobServiceClient{}}
	tenants := []string{"hooli", "acme", "initech", "globex", "umbrella"}
	cluster := harness.StartCluster(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{"cell-a": 1}, Tenants: tenants,
	})
	cli := func(line string) { cluster.CLI(nil, strings.Fields(line)...) }
	cli("plan create free --quota jobs=2000,per=day")
	cli("plan create pro --weight 4 --quota jobs=20000,per=day")
	for i, tenant := range tenants {
		cli("tenant update " + tenant + " --plan " + []string{"free", "pro"}[i%2])
		conn := cluster.Conn(tenant)
		l.clients[tenant] = rpc.NewJobServiceClient(conn.HTTP, conn.URL, conn.Options...)
	}
	for i := range 3 {
		startEchoWorker(t, cluster.ClientConfig("worker"), "--name", fmt.Sprint("host-", i+1))
	}
	l.signIn(cluster.ClientConfig("admin"))
	l.await("#start", "A worker is connected")
	l.trickle([]string{"acme", "globex", "acme", "initech", "acme", "globex", "umbrella"})
	l.await("#stats", "on 3 workers")
	harness.Pause(t, 40*time.Second)
	l.flood()
	harness.Pause(t, 40*time.Second)
	l.await("#stats", "among 5 tenants")
	l.await("h1", "hooli is flooding; no other tenant is affected.")
	l.inspect("cluster")
	l.fitsTwoScreens()

	// The picture ends below the table of tenants, and has twice the pixels for dense screens.
	const width = 1200
	l.emulate(width, "light")
	height := eval[int64](l.tab, `document.querySelector("#recent").offsetTop - 1`)
	run(l.tab, chromedp.EmulateViewport(width, height, chromedp.EmulateScale(2)))
	l.must(os.WriteFile(*picture, run(l.tab, chromedp.CaptureScreenshot()), 0o644))
}
