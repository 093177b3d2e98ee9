package browser

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/e2e/harness"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// brokenHandler fails like a Python program until the file $1 exists.
const brokenHandler = `test -e "$1" && exit
printf '\033[32mINFO\033[0m loading <img src=x>\n\tpage 1 of 2\n'
echo 'Traceback (most recent call last):
  File "/srv/billing/export.py", line 41, in render
    total = invoice.lines[0].amount
            ~~~~~~~~~~~~~^^^
IndexError: invoice '$$' has no lines' >&2
exit 1`

// longName must wrap on a phone's screen.
var longName = "long." + strings.Repeat("W", 70)

// A badDeploy is a cluster in which invoice.export fails for every tenant.
type badDeploy struct {
	scenario
	fixed string // the file that fixes the handler
}

func TestBadDeploy(t *testing.T) {
	t.Parallel()
	harness.NeedCluster(t)
	n := badDeploy{scenario{newTab(t), harness.StartCluster(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{"cell-a": 1, "cell-b": 1},
		Tenants: []string{"acme", "globex", "globex-" + longName},
		Placed: map[string]string{
			"acme": "cell-a", "globex": "cell-b", "globex-" + longName: "cell-a",
		},
		Env: []string{"FAIRLEAD_AGENT_CONSOLE_REFRESH=300ms"},
	})}, filepath.Join(t.TempDir(), "fixed")}
	n.cluster.CLI(nil, "cluster", "upgrade", "--yes")
	n.signIn(n.cluster.ClientConfig("admin"))
	for _, page := range []string{
		"jobs", "failures", "operations", "schedules", "batches", "bulks", "plans", "budgets",
	} {
		n.open(page)
		n.inspect("empty-" + page)
	}
	n.populate()
	job := n.findTheLog()
	n.search(job)
	n.pauseFromTheTable()
	n.lookAsAcme()
	n.browseSchedules()
	n.browsePlansAndBudgets()
	n.retryAfterFix()
	n.pageAndCancel()
	n.cancelAndDeleteBatch()
	n.loseACell()
}

// A single server has no gossip and no separate cells, but every page must be complete.
func TestSingleServer(t *testing.T) {
	t.Parallel()
	harness.NeedCluster(t)
	tab, server := newTab(t), harness.NewServer(t, harness.Config{Tenants: []string{"acme"}})
	server.Start()
	tab.signIn(server.ClientConfig("admin"))
	for _, page := range []string{
		"", "jobs", "failures", "schedules", "batches", "bulks", "plans", "budgets", "cells",
		"operations", "find?q=abcd", "find?q=ac",
	} {
		tab.open(page)
		if top := tab.text("#summary"); strings.Contains(top, "!") {
			t.Errorf("%s is incomplete: %s", page, top)
		}
	}
	tab.await("h1", "acme")
}

// as runs a command with a tenant's API key.
func (n badDeploy) as(tenant string, args ...string) string {
	token := "FAIRLEAD_TOKEN=" + string(n.cluster.ClientConfig(tenant).Token)
	return strings.TrimSpace(n.cluster.CLI([]string{"FAIRLEAD_TOKEN_FILE=", token}, args...))
}

func (n badDeploy) submit(tenant string, jobs []*pb.JobSpec) {
	conn := n.cluster.Conn(tenant)
	got, err := rpc.NewJobServiceClient(conn.HTTP, conn.URL, conn.Options...).
		SubmitBatch(n.Context(), &pb.SubmitBatchRequest{Jobs: jobs})
	n.must(err)
	for _, r := range got.GetResults() {
		if r.GetRejection() != nil {
			n.Fatal(r.GetRejection())
		}
	}
}

func (n badDeploy) populate() {
	for _, args := range []string{
		"plan create pro --weight 4", "plan create " + longName, "tenant update acme --plan pro",
		"budget create " + longName + " --shared-limit 10/s --operation echo --reservation acme=2",
		"schedule create digest echo --plan pro --cron @yearly",
	} {
		n.cluster.CLI(nil, strings.Fields(args)...)
	}
	for _, cell := range []string{"cell-a", "cell-b"} {
		background(n, n.cluster.ClientConfig("worker"), "worker", "--cell", cell,
			"--name", cell+"-worker", "--operation", "invoice.export",
			"--", "/bin/sh", "-c", brokenHandler, "handler", n.fixed)
		n.startWorker(cell)
	}
	for _, tenant := range []string{"globex-" + longName, "globex", "acme"} {
		id := map[bool]string{true: "march", false: longName}[tenant == "acme"]
		n.as(tenant, "batch", "create", id)
		n.as(tenant, "schedule", "create", id, "echo", "--cron", "0 3 1 1 *",
			"--timezone", "Asia/Tokyo")
		jobs := []*pb.JobSpec{{Operation: "echo", BatchId: id}}
		for i := range 4 {
			jobs = append(jobs, &pb.JobSpec{Operation: "echo"}, &pb.JobSpec{
				Operation: "invoice.export", BatchId: id, Retry: &pb.RetryPolicy{AttemptsMax: 2},
				IdempotencyKey: fmt.Sprint("order-", i, "-", tenant),
				Sequence:       fmt.Sprint("account-", i),
			})
		}
		n.submit(tenant, jobs)
	}
	// A schedule whose jobs are rejected.
	n.as("acme", "schedule", "create", "sync", "crm.sync", "--every", "1s", "--paused")
	n.cluster.CLI(nil, "tenant", "pause", "acme", "--operation", "crm.sync", "--refuse")
	n.as("acme", "schedule", "resume", "sync")
	n.as("acme", "job", "submit", "echo", "--delay", "1h", "--unique-key", "reindex")
	n.open("failures")
	n.reloadUntil("#headline", "12 jobs have failed")
	n.inspect("failures")
}

// findTheLog goes from the overview to the log of a failed attempt in one click, and returns the
// job's short ID.
func (n badDeploy) findTheLog() string {
	n.open("")
	n.await("h1", "invoice.export")
	n.await("#failures .badge", "12 failed")
	n.fitsTwoScreens()
	n.inspect("failing-overview")
	n.unfold("#failures")
	n.await("#failures", "Example: IndexError: invoice")
	n.unfold("#activity")
	n.await("#failure-rate", "Failed attempts")
	n.inspect("unfolded-overview")
	n.press("#health a", "job …")
	n.await("#headline", "invoice.export failed after 2 attempts")
	top := n.text("#summary")
	if !strings.Contains(top, "IndexError") || strings.Contains(top, "File") {
		n.Errorf("the page does not start with one line of the error: %s", top)
	}
	n.await("#facts", "Sequence account-")
	n.inspect("failed-job")
	n.await("#facts", "over all attempts")
	log := eval[string](n.tab, `document.querySelector("#attempt-2 > pre").innerText`)
	for _, want := range []string{"INFO loading <img src=x>\n\tpage 1", "\n  File \"/srv/billing"} {
		if !strings.Contains(log, want) {
			n.Errorf("the log lacks %q: %s", want, log)
		}
	}
	job := strings.Fields(eval[string](n.tab, "document.title"))[1]
	n.press("nav a", "Audit")
	n.await("#records", "ViewLogs")
	n.open("?window=24h")
	n.await("#failures h2", "last day")
	n.open("problems?kind=failing_jobs")
	n.await("#health", "invoice.export")
	n.inspect("problems")
	return job
}

func (n badDeploy) pauseFromTheTable() {
	n.open("operations")
	n.await("#operations", "invoice.export 0 0 0 0 24 (100 %)")
	n.press(`#operations a[href*="operation=echo"]`, "Pause…")
	n.confirm("paused for all tenants")
	n.as("globex", "job", "submit", "echo")
	n.await("#operations", "paused since")
	n.await(`#operations a[href*="operation=echo&state=ready"]`, "1")
	n.inspect("operations")
	n.press("#operations a", "Resume…")
	n.confirm("resumed")
	n.press("#operations a", "invoice.export")
	n.press("#states a", "Failed")
	n.await("#states [aria-current]", "Failed 12")
}

func (n badDeploy) find(text string) {
	n.Helper()
	n.open("find?q=" + url.QueryEscape(text))
}

func (n badDeploy) search(job string) {
	n.find(job)
	n.await("#summary", job)
	n.find("order-2-globex")
	n.await("#facts", "Idempotency key order-2-globex")
	n.find("acm")
	n.await("#summary", "acme has")
	n.inspect("failing-tenant")
	n.find("glob")
	n.await("#tenants", "globex globex-long")
	n.inspect("search")
	n.find("nothing")
	n.await("#headline", "Nothing matches")
}

func (n badDeploy) lookAsAcme() {
	n.switchTo("acme")
	n.await("h1", "invoice.export")
	n.inspectAsAcme("failing")
	n.press("#health a", "job …")
	n.await("#attempt-1 > pre", "page 1 of 2")
	n.inspectAsAcme("logs")
	for _, page := range []string{"Failures", "Schedules", "Batches", "Bulk operations"} {
		n.press(".sub a", page)
		n.inspect("customer-" + strings.ToLower(strings.Fields(page)[0]))
		found := forOperators.FindString(eval[string](n.tab, "document.body.outerHTML"))
		if found != "" {
			n.Errorf("%s has %q", page, found)
		}
	}
	n.open("schedule?id=sync")
	n.await("#headline", "is stalled")
	n.inspectAsAcme("stalled")
	n.find("order-1-globex")
	n.await("#headline", "Nothing matches")
	n.find("order-1-acme")
	n.await("#headline", "invoice.export failed")
	n.open("jobs?state=delayed")
	n.press("tbody a", "…")
	n.await("#facts", "Unique key reindex")
	n.press("a", "Run now…")
	n.inspectAsAcme("confirm")
	n.confirm("delay has ended")
	n.await("#headline", "echo succeeded")
	n.switchTo("admin")
}

func (n badDeploy) browseSchedules() {
	n.open("schedules")
	n.await("#of-plans", "digest")
	n.await("#schedules", "plan/digest")
	n.inspect("schedules")
	n.press("#schedules a", "march")
	n.press("a", "Run now…")
	n.confirm("was submitted")
	n.await("#runs", "succeeded")
	n.inspect("schedule")
	n.press("a", "Pause…")
	n.confirm("paused")
	n.press("a", "Resume…")
	n.confirm("resumed")
}

func (n badDeploy) browsePlansAndBudgets() {
	n.open("plans")
	n.await("#figures", "pro")
	n.inspect("plans")
	n.press("#plans a", "pro")
	n.await("#headline", "has 1 tenant")
	n.inspect("plan")
	n.press("#schedules a", "digest")
	n.press("a", "Pause…")
	n.confirm("paused")
	n.await("#headline", "is paused")
	n.inspect("plan-schedule")
	n.open("tenants?plan=pro")
	n.await("#all", "acme")
	n.press(".sub a", "Budgets")
	n.inspect("budgets")
	n.press("#budgets a", longName)
	n.await("#reservations", "acme")
	n.inspect("budget")
}

// retryAfterFix pauses the operation, fixes it and retries the failed jobs of all tenants.
func (n badDeploy) retryAfterFix() {
	n.open("jobs")
	n.fill("[name=operation]", "invoice.export")
	n.fill("[name=error]", "no lines")
	n.fill("[name=from]", "1h")
	n.press("button", "Show")
	n.await("#states", "Failed 12")
	n.press("a", "Pause the operation")
	n.inspect("confirm-pause")
	n.confirm("paused for all tenants")
	n.await("#paused", "invoice.export")
	n.must(os.WriteFile(n.fixed, nil, 0o600))
	n.selectJobs(3, 5)
	n.inspect("all-jobs")
	n.press(".for-selected button", "Retry…")
	n.await("h1", "Retry 2 jobs of")
	n.confirm("has started")
	n.await("#summary", "2 of 2 jobs changed")
	n.press(".sub a", "Failures")
	n.press("#groups a", "Retry all…")
	n.await("h1", "Retry 10 jobs of 3 tenants?")
	n.inspect("confirm-bulk")
	n.confirm("has started")
	n.await("#headline", "is done")
	n.inspect("bulk")
	n.press(".sub a", "Bulk operations")
	n.await("#bulks", "10 of 10 jobs changed")
	n.inspect("bulks")
	n.open("")
	n.press("#paused a", "Resume…")
	n.confirm("resumed")
	n.open("jobs?operation=invoice.export&state=succeeded")
	n.reloadUntil("#states [aria-current]", "Succeeded 12")
}

// pageAndCancel checks that "all matching jobs" reaches beyond the page that is shown.
func (n badDeploy) pageAndCancel() {
	later := &pb.JobSpec{Operation: "archive", Delay: durationpb.New(time.Hour)}
	for _, tenant := range []string{"acme", "globex"} {
		n.submit(tenant, slices.Repeat([]*pb.JobSpec{later}, 28))
	}
	n.open("jobs?operation=archive&from=1h")
	n.press("a", "Show older jobs")
	if rows := eval[int](n.tab, `document.querySelectorAll("[name=job]").length`); rows != 6 {
		n.Errorf("the second page has %d jobs", rows)
	}
	n.press(".for-all a", "Cancel all…")
	n.await("h1", "Cancel 56 jobs of 2 tenants?")
	n.confirm("has started")
	n.await("#summary", "56 of 56 jobs changed")
	n.open("do/stop-bulk" + eval[string](n.tab, "location.search"))
	n.confirm("was stopped")
}

func (n badDeploy) cancelAndDeleteBatch() {
	n.as("acme", "job", "submit", "echo", "--delay", "1h", "--batch", "march")
	n.open("batches")
	n.inspect("batches")
	n.press("#batches a", "march")
	n.await("#summary", "5 of 6 jobs finished")
	n.inspect("batch")
	n.press("a", "Cancel…")
	n.inspect("confirm-batch")
	n.confirm("cancelled")
	n.await("#headline", "was cancelled")
	n.press("a", "Delete…")
	n.confirm("deleted")
	n.await("h1", "Batches of acme (0)")
}

func (n badDeploy) loseACell() {
	dead := n.cluster.Replicas("cell-b")[0]
	dead.Process.Kill()
	n.open("jobs")
	n.await("#summary", "lacks the data of cell-b")
	n.open("")
	n.await("#health .key a[href$=agents]", dead.Name)
	n.inspect("dead-agent")
	n.press("#health .key a", dead.Name)
	n.await("#agents tbody tr", "dead")
	n.inspect("agents")
}
