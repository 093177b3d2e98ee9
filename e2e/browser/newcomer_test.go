package browser

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/e2e/harness"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// A newcomer uses a single server that has just been started.
type newcomer struct {
	load
	server *harness.Server
}

func TestNewcomer(t *testing.T) {
	t.Parallel()
	harness.NeedCluster(t)
	server := harness.NewServer(t, harness.Config{Tenants: []string{"acme", "globex"}})
	server.Start()
	app := server.Conn("application")
	jobs := rpc.NewJobServiceClient(app.HTTP, app.URL, app.Options...)
	n := newcomer{load{newTab(t), map[string]rpc.JobServiceClient{"acme": jobs, "globex": jobs}}, server}

	n.signIn(server.ClientConfig("acme"))
	n.await("#start", "Submit a job")
	n.lacks("main", "SLO")
	scenario{tab: n.tab}.inspectAsAcme("unused")

	n.switchTo("admin")
	n.checkMenu()
	n.runFirstJob()
	n.findBacklogs()
	n.findRetries(startProvider(t, new(atomic.Bool)))
	n.filterJobs()
	n.lookAsAcme()
}

func (t *tab) lacks(selector, text string) {
	t.Helper()
	if got := t.text(selector); strings.Contains(got, text) {
		t.Errorf("%s contains %q: %s", selector, text, got)
	}
}

func (n newcomer) switchTo(key string) {
	n.press("button", "Sign out")
	n.signIn(n.server.ClientConfig(key))
}

func (n newcomer) checkMenu() {
	for _, page := range []string{"Cells", "Placement"} {
		n.open(strings.ToLower(page))
		n.lacks(".top nav", page)
	}
}

// runFirstJob runs the commands on the overview, which must then change without a reload.
func (n newcomer) runFirstJob() {
	n.open("")
	n.await("#start", "Start a worker")
	n.lacks("main", "SLO")
	n.inspect("first-steps")

	runStep := func(step, key string) {
		args := strings.Fields(n.text("#start " + step + " .cmd"))
		background(n.tab, n.server.ClientConfig(key), args[1:]...)
	}
	runStep("li:first-child", "worker")
	n.await("#start", "A worker is connected")
	runStep("li:last-child", "application")
	n.await("#recent", "succeeded")
	n.lacks("main", "Start a worker")
	n.onFirstScreen(1440, 900, "#recent tbody tr")
	n.inspect("first-job")
}

func (n newcomer) findBacklogs() {
	n.submit("acme", 56, &pb.JobSpec{Operation: "report.build"})
	n.submit("globex", 70, &pb.JobSpec{Operation: "report.build"})
	n.await("#stats", "Largest backlog globex 70 jobs; acme has 56")
	n.inspect("backlogs")
}

func (n newcomer) findRetries(provider string) {
	background(n.tab, n.server.ClientConfig("worker"), "worker", "--operation", "invoice.export",
		"--allow-plain-http", "--allow-private-address", "--http", provider)
	job := &pb.JobSpec{
		Operation: "invoice.export", Payload: &pb.Payload{Body: &pb.Payload_Json{Json: `"break"`}},
		Retry: &pb.RetryPolicy{DelayMin: durationpb.New(time.Hour)},
	}
	n.submit("acme", 1, job)
	n.submit("globex", 2, job)
	n.open("failures")
	n.reloadUntil("#headline", "3 jobs are being retried")
	n.await("#retries", "status 500")

	job.Retry.AttemptsMax = 1
	n.submit("globex", 1, job)
	n.reloadUntil("#headline", "1 job has failed and 3 jobs are being retried")
	n.inspect("retries")
	n.press("#retries a", "Run all now…")
	n.await("h1", "Run 3 jobs of 2 tenants now?")
}

func (n newcomer) filterJobs() {
	n.open("jobs")
	n.onFirstScreen(1366, 360, ".jobs thead")
	n.onFirstScreen(1366, 660, ".for-all a")
	n.onFirstScreen(390, 480, ".jobs tbody tr")
	n.inspect("first-jobs")

	// A rare filter is folded away unless it is in use.
	for page, want := range map[string]bool{"jobs": false, "jobs?from=1h": true} {
		n.open(page)
		got := eval[bool](n.tab, `document.querySelector("[name=from]").checkVisibility()`)
		if got != want {
			n.Errorf("%s: the time filter is visible: got %v, want %v", page, got, want)
		}
	}
	n.open("jobs?from=1h&operation=invoice.export")
	n.inspect("filtered-jobs")
}

func (n newcomer) lookAsAcme() {
	n.switchTo("acme")
	n.await("#recent", "invoice.export")
	scenario{tab: n.tab}.inspectAsAcme("recent")

	n.press("#recent a", "All jobs")
	n.onFirstScreen(1366, 500, ".jobs thead")
	scenario{tab: n.tab}.inspectAsAcme("first-jobs")

	n.press(".sub a", "Failures")
	n.await("#headline", "1 job is being retried")
	scenario{tab: n.tab}.inspectAsAcme("retries")
}
