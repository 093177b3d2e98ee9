package browser

import (
	"encoding/json"
	"fmt"
	"net/url"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/chromedp"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
)

// oddName is a tenant ID that contains markup and is too long for a phone's screen.
var oddName = `<img src=x onerror="alert('1')">&` + strings.Repeat("W", 60)

// A scenario is a cluster in which hooli floods cell-a, with a browser that is signed in to it.
type scenario struct {
	*tab
	cluster *harness.Cluster
}

func startScenario(t *testing.T) scenario {
	harness.NeedCluster(t)
	n := scenario{newTab(t), harness.StartCluster(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{"cell-a": 1, "cell-b": 1},
		Tenants: []string{"acme", "initech", "globex"},
		Placed:  map[string]string{"acme": "cell-a", "initech": "cell-a", "globex": "cell-b"},
		Env:     []string{"FAIRLEAD_AGENT_CONSOLE_REFRESH=1s"},
	})}
	n.cluster.CLI(nil, "cluster", "upgrade", "--yes")
	n.startWorker("cell-a")
	n.startWorker("cell-b")
	for _, tenant := range []string{"acme", "initech"} {
		n.cluster.CLI(nil, "tenant", "update", tenant, "--slo", "interactive=95%,1s")
	}
	n.signIn(n.cluster.ClientConfig("admin"))
	n.await("#cells tbody tr", "of 8")
	n.inspect("quiet")
	background(t, n.cluster.ClientConfig("admin"), "demo", "flood",
		"--cell", "cell-a", "--job", "10s")
	return n
}

func (n scenario) startWorker(cell string) {
	background(n, n.cluster.ClientConfig("worker"),
		"worker", "--cell", cell, "--operation", "echo", "--echo", "--slots", "8")
}

func background(tb testing.TB, as client.Config, args ...string) {
	cmd := exec.CommandContext(tb.Context(), harness.Binary(tb), args...)
	cmd.Dir = tb.TempDir()
	cmd.Env = []string{
		"FAIRLEAD_ADDR=" + as.Addr, "FAIRLEAD_TOKEN=" + string(as.Token),
		"FAIRLEAD_CA_FILE=" + as.CAFile,
	}
	harness.Start(tb, "fairlead "+args[0], cmd)
}

// The steps share one cluster and one browser, because starting them takes longest.
func TestConsole(t *testing.T) {
	t.Parallel()
	n := startScenario(t)
	n.findAffectedTenants()
	n.applyMitigation()
	n.lookAsTheCustomer() // while the mitigation takes effect
	n.lookAtOddNames()
	n.actWithoutScript()
	n.open("")
	n.await("#summary[data-tone=good]", ".")
	n.unfold("#others")
	n.await("#others", "and 1 other tenant") // acme and initech fare alike, so either may be named
	n.inspect("recovered")
	n.migrateTenant()
	n.useALivePage()
}

func (n scenario) findAffectedTenants() {
	n.await("#parties", "hooli cause")
	n.await("#parties", "acme affected")
	n.await("h1", "and 1 other tenant")
	n.await("#health", "Jobs of hooli hold")
	n.await("#news", "tenant")
	n.await("#operations", "Slots by operation")
	n.fitsTwoScreens()
	n.inspect("overview")
}

func (n scenario) switchTo(key string) {
	n.press("button", "Sign out")
	n.signIn(n.cluster.ClientConfig(key))
}

// inspectAsAcme also checks that the page has nothing that is meant for operators.
func (n scenario) inspectAsAcme(name string) {
	n.Helper()
	n.inspect("customer-" + name)
	seen := eval[string](n.tab, `new Promise((resolve) => {
		const source = new EventSource(location.href);
		source.onmessage = (event) => {
			source.close();
			resolve(document.documentElement.outerHTML + event.data);
		};
	})`)
	if found := forOperators.FindString(seen); found != "" {
		n.Errorf("acme's page %s has %q: %s", name, found, seen)
	}
}

// forOperators matches other tenants, commands, flags, stack traces and operators' pages.
var forOperators = regexp.MustCompile(`hooli|initech|globex|fairlead [a-z]|[ >]--[a-z]|Traceback|` +
	`export\.py|/console/(tenants|cells|placement|workers|incident|audit|plan|budget)`)

func (n scenario) lookAsTheCustomer() {
	n.open("tenant?tenant=acme")
	n.await("#policy", "cell-a")
	n.inspect("tenant")
	n.switchTo("acme")
	n.await("#breakdown", "other tenants")
	n.inspectAsAcme("tenant")
	n.press("nav a", "Jobs")
	n.inspectAsAcme("jobs")
	n.press("tbody a", "…")
	n.inspectAsAcme("job")
	n.press("nav a", "SLO report")
	n.inspectAsAcme("contract")
	n.switchTo("admin")
}

func (n scenario) applyMitigation() {
	n.press("#summary a", "Compare mitigations")
	// In an incident's first seconds, the run time of the flood's jobs is still unknown.
	const mitigation = `#mitigations a[href*="set=running_max"]`
	harness.Eventually(n, waitTimeout, "a cap for hooli is offered", func() bool {
		if n.text(mitigation) == "" {
			harness.Pause(n, time.Second)
			n.open("incident")
		}
		return n.text(mitigation) != ""
	})
	n.await("#affected", "acme")
	n.inspect("incident")
	n.press(mitigation, "Apply…")
	n.await("#commands", "fairlead tenant update hooli --running-max")
	n.inspect("confirm")
	capped := func() bool {
		var tenant struct{ RunningMax json.Number }
		text := n.cluster.CLI(nil, "tenant", "get", "hooli", "-o", "json")
		n.must(json.Unmarshal([]byte(strings.ReplaceAll(text, "_", "")), &tenant))
		return tenant.RunningMax != "" && tenant.RunningMax != "0"
	}
	before := capped()
	n.confirm("The policy of hooli was changed")
	if after := capped(); before || !after {
		n.Fatalf("hooli is capped before the button: %v, after it: %v", before, after)
	}
	if strings.Contains(n.text("#notice"), "more worker") {
		n.startWorker("cell-a")
	}
}

func (n scenario) confirm(notice string) {
	n.Helper()
	n.press("#confirm button", "")
	n.await("#notice", notice)
}

func (n scenario) lookAtOddNames() {
	n.cluster.CLI(nil, "tenant", "create", oddName, "--display-name", "<img src=x>",
		"--quota", "jobs=10,per=day")
	var key struct{ Secret string }
	n.must(json.Unmarshal([]byte(n.cluster.CLI(nil,
		"key", "create", "--tenant", oddName, "--scope", "submit", "-o", "json")), &key))
	harness.Eventually(n, waitTimeout, "the new tenant submits", func() bool {
		_, err := n.cluster.TryCLI(
			[]string{"FAIRLEAD_TOKEN_FILE=", "FAIRLEAD_TOKEN=" + key.Secret}, "job",
			"submit", "echo",
			"--delay", "1h", "--payload", fmt.Sprintf("%q", oddName), "--label", "by=<img src=x>")
		return err == nil
	})
	n.open("find?q=" + url.QueryEscape(oddName))
	n.await("h1", oddName)
	n.inspect("odd-tenant")
	for _, page := range []string{"contract", "placement", "do/pause", "jobs"} {
		n.open(page + "?tenant=" + url.QueryEscape(oddName))
		n.await("main", oddName)
		n.inspect("odd-" + strings.TrimPrefix(page, "do/"))
	}
	n.press("tbody a", "…")
	n.inspect("odd-job")
	n.press("#content a", "Show payload")
	n.await("#payload", "<img src=x")
	n.inspect("payload")
	for _, page := range []string{"Tenants", "Jobs", "Cells", "Placement", "Workers", "Audit"} {
		n.press("nav a", page)
		n.inspect(strings.ToLower(page))
	}
	n.await("#records", "job_")
}

func (n scenario) actWithoutScript() {
	script := func(off bool) {
		_, err := chromedp.Call(n.ctx, emulation.SetScriptExecutionDisabled,
			emulation.SetScriptExecutionDisabledParams{Value: off})
		n.must(err)
	}
	script(true)
	defer script(false)
	n.open("jobs?tenant=" + url.QueryEscape(oddName))
	n.press("a", "Cancel all")
	n.confirm("has started")
	n.reloadUntil("#headline", "is done")
	n.press("a", "Back to the jobs")
	n.press("#states a", "Cancelled")
	n.press("button", "Show")
	n.await("#states [aria-current]", "Cancelled")
	n.selectJobs(0, 1)
	n.press("tbody a", "…")
	n.press("a", "Retry…")
	n.confirm("retried")
	n.press("#facts a", oddName)
	n.press("a", "Pause…")
	n.confirm("paused")
	n.press("a", "Resume…")
	n.confirm("resumed")
}

// selectJobs ticks some rows by keyboard. The bar of their actions must appear only then.
func (t *tab) selectJobs(from, to int) {
	t.Helper()
	if t.visible(".for-selected") || !t.visible(".for-all a") {
		t.Error("without a selection, want only the actions for all matching jobs")
	}

	for i := from; i < to; i++ {
		eval[bool](t, `!document.querySelectorAll("[name=job]")[%d].focus()`, i)
		run(t, chromedp.KeyEvent(" "))
	}
	t.onFirstScreen(1366, 660, ".for-selected")
}

func (n scenario) migrateTenant() {
	n.open("tenant?tenant=" + url.QueryEscape(oddName))
	n.press("a", "Migrate to another cell…")
	n.inspect("confirm-move")
	n.confirm("has started")
	n.press("a", "Pause the migration…")
	n.confirm("Done")
	n.await("#summary", "Resume the migration…")
	n.inspect("move")
	n.open("")
	n.fitsTwoScreens()
	n.unfold("#migrations")
	n.await("#migrations", "(held)")
	n.inspect("migrating-overview")
	n.press("#migrations a", "is moving")
	n.press("a", "Cordon…")
	n.confirm("no new tenants")
	n.press("a", "Uncordon…")
	n.confirm("new tenants again")
	for _, page := range []string{
		"do/evacuate?cell=cell-a", "do/rebalance", "placement?check=loss", "tenants?cell=cell-a",
	} {
		n.open(page)
	}
}

func (n scenario) useALivePage() {
	// A part that differs from the server's is replaced by the next update, unless it has the
	// focus.
	n.open("tenant?tenant=acme")
	eval[string](n.tab, `document.querySelector("#jobs a").focus();
		for (const h of document.querySelectorAll("#jobs h2, #policy h2")) h.textContent = "old"`)
	n.await("#policy h2", "Policy")
	n.await("#jobs:focus-within h2", "old")
	eval[bool](n.tab, `!document.activeElement.blur()`)
	n.await("#jobs h2", "Jobs")

	// A panel that the user has unfolded stays open, and is still updated.
	n.open("")
	n.unfold("#activity")
	eval[string](n.tab, `document.querySelector("#throughput h3").textContent = "old"`)
	n.await("#throughput h3", "Throughput")
	if !n.visible("#throughput") {
		n.Error("an update has folded the panel")
	}

	_, err := chromedp.Call(n.ctx, network.ClearBrowserCookies, struct{}{})
	n.must(err)
	eval[bool](n.tab, `document.dispatchEvent(new Event("visibilitychange"))`) // connects again
	n.await("#stale", "Your session has ended")
	n.open("")
	n.inspect("signin")
}
