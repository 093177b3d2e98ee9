package browser

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/fairlead/fairlead/e2e/harness"
)

// TestHelpdesk uses the example application as a customer does. The commands of its guide run with
// the rest of the manual, in TestDocsRun.
func TestHelpdesk(t *testing.T) {
	harness.NeedCluster(t)
	app := startHelpdesk(t)
	page := newTab(t) // it closes first, so that it never polls a stopped server
	page.base = app.shell(`echo "$APP/"`)
	page.open("")

	page.await("body", "Company name")
	page.inspect("helpdesk-signup")
	page.fill("[name=name]", "acme")
	page.submit("#signup")
	page.await("#account", "acme, free plan")
	page.submit("#upgrade")
	page.await("#account", "acme, pro plan")

	page.fill("[name=question]", "Where is my order?")
	page.submit("#ask")
	page.await("#activity", "Thank you for asking 'Where is my order?'")

	eval[bool](page, `{
		const chosen = new DataTransfer();
		chosen.items.add(new File([%q], "tickets.csv"));
		document.querySelector("[name=file]").files = chosen.files;
		true;
	}`, app.shell("cat tickets.csv"))
	page.submit("#import")
	page.await("#activity", "Imported. Tickets in total: 4.")

	// The long Retry-After keeps the progress on the page however slow the browser is.
	app.shell(`curl -fsS --noproxy '*' "$PROVIDER/throttle" -d call=3 -d seconds=3600`)
	page.fill("[name=question]", "Can I use <img> in a signature?")
	page.submit("#ask")
	page.await("#activity", "Waiting to retry: 2 of 3 steps done")
	bars := eval[[]int](page,
		`[...document.querySelectorAll("progress")].map((bar) => Math.round(100 * bar.value))`)
	if !slices.Contains(bars, 67) {
		t.Errorf("the progress bars are at %v percent, want one at 67", bars)
	}
	page.inspect("helpdesk")
	if *shots != "" {
		run(page, chromedp.EmulateViewport(760, 560))
		page.save(filepath.Join(*shots, "helpdesk.png")) // the guide's picture
	}

	app.shell(`"$FAIRLEAD_BINARY" job run-now --all --tenant acme --operation agent.reply --yes`)
	page.await("#activity", "Thank you for asking 'Can I use <img> in a signature?'")
}

// submit sends a form that a script handles, so that no other page loads.
func (t *tab) submit(form string) {
	t.Helper()
	eval[bool](t, `document.querySelector(%q).click(), true`, form+" button")
}

// helpdesk is a running copy of the example application.
type helpdesk struct {
	t   *testing.T
	dir string
	env []string
}

func startHelpdesk(t *testing.T) helpdesk {
	for _, program := range []string{"python3", "curl"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("there is no %s in PATH", program)
		}
	}
	sdk, err := filepath.Abs("dataplane/python")
	if err != nil {
		t.Fatal(err)
	}

	app := helpdesk{t: t, dir: t.TempDir()}
	app.env = append(os.Environ(), "FAIRLEAD_BINARY="+harness.Binary(t),
		"XDG_CONFIG_HOME="+app.dir, "PYTHONPATH="+sdk+"/src", "PYTHONDONTWRITEBYTECODE=1")

	// The context is never cancelled, because a killed script could not stop its own processes.
	cmd := exec.CommandContext(context.WithoutCancel(t.Context()), "sh", "-c",
		`cp -R "$0"/*.* "$0"/static . && exec python3 run.py`, sdk+"/examples/helpdesk")
	cmd.Dir, cmd.Env = app.dir, app.env
	process := harness.Start(t, "helpdesk", cmd)
	t.Cleanup(func() {
		if code := process.Terminate(waitTimeout); code != 0 {
			t.Errorf("run.py exited with %d", code)
		}
	})

	harness.Eventually(t, waitTimeout, "the application has started", func() bool {
		_, err := os.Stat(filepath.Join(app.dir, "state", "env"))
		return err == nil
	})
	return app
}

// shell runs a command with the operator's settings and returns its output.
func (h helpdesk) shell(command string) string {
	h.t.Helper()
	cmd := exec.CommandContext(h.t.Context(), "sh", "-c", ". state/env && "+command)
	cmd.Dir, cmd.Env = h.dir, h.env
	out, err := cmd.CombinedOutput()
	if err != nil {
		h.t.Fatalf("%s: %v\n%s", command, err, out)
	}
	return strings.TrimSpace(string(out))
}
