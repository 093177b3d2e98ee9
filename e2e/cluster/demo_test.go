package cluster

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// demoTimeout limits a single-server demo on a busy machine.
const demoTimeout = 2 * time.Minute

// demo is a running demo with a private temporary directory.
type demo struct {
	*harness.Process
	out bytes.Buffer // its standard output; read once it has ended
	tmp string
}

func startDemo(t *testing.T, args ...string) *demo {
	t.Helper()
	d := &demo{tmp: t.TempDir()}
	cmd := exec.CommandContext(t.Context(), harness.Binary(t), append([]string{"demo"}, args...)...)
	cmd.Dir, cmd.Stdout = t.TempDir(), &d.out
	cmd.Env = []string{"TMPDIR=" + d.tmp}
	d.Process = harness.Start(t, "fairlead demo", cmd)
	return d
}

// awaitExit waits for the demo to exit with the given code, and checks that it left no files.
func (d *demo) awaitExit(t *testing.T, code int) {
	t.Helper()
	got, err := d.Wait(demoTimeout)
	if err != nil {
		t.Fatal(err)
	}
	if got != code {
		t.Errorf("the exit code is %d, want %d", got, code)
	}
	if left := d.leftoverFiles(t); len(left) > 0 {
		t.Errorf("the demo left %q behind", left)
	}
}

func (d *demo) leftoverFiles(t *testing.T) []string {
	t.Helper()
	left, err := filepath.Glob(filepath.Join(d.tmp, "*"))
	if err != nil {
		t.Fatal(err)
	}
	return left
}

// The output of -o json. Pointers distinguish a missing field from 0.
type (
	waits struct {
		P50, P95, Max *float64
	}
	policy struct {
		QuietWaitMS    *waits   `json:"quiet_wait_ms"`
		BulkFinishedMS *float64 `json:"bulk_finished_ms"`
		JobsPerSecond  *float64 `json:"jobs_per_second"`
	}
	demoReport struct {
		Jobs *struct {
			Accepted, Completed, Lost *int
		} `json:"jobs"`
		Policies *struct {
			FIFO, Fairlead *policy
		} `json:"policies"`
	}
)

// decode reads exactly one JSON object into v, and rejects unknown fields.
func decode(t *testing.T, text []byte, v any) {
	t.Helper()
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	if err := d.Decode(v); err != nil {
		t.Fatalf("%v in:\n%s", err, text)
	}
	if d.More() {
		t.Fatalf("more than one object:\n%s", text)
	}
}

// TestDemo runs the README's first command, with its defaults.
func TestDemo(t *testing.T) {
	testenv.NeedFull(t, "it builds the binary and starts a demo")
	t.Parallel()
	d := startDemo(t, "-o", "json")
	d.awaitExit(t, 0)
	var r demoReport
	decode(t, d.out.Bytes(), &r)
	if r.Jobs == nil || r.Jobs.Accepted == nil || r.Jobs.Completed == nil || r.Jobs.Lost == nil ||
		r.Policies == nil {
		t.Fatalf("fields are missing:\n%s", &d.out)
	}
	want := 2 * (400 + 19*4)
	if *r.Jobs.Accepted != want || *r.Jobs.Completed != want || *r.Jobs.Lost != 0 {
		t.Errorf("%d accepted, %d completed and %d lost, of %d",
			*r.Jobs.Accepted, *r.Jobs.Completed, *r.Jobs.Lost, want)
	}
	for name, p := range map[string]*policy{
		"fifo": r.Policies.FIFO, "fairlead": r.Policies.Fairlead,
	} {
		if p == nil || p.QuietWaitMS == nil || p.BulkFinishedMS == nil || p.JobsPerSecond == nil {
			t.Fatalf("%s lacks fields:\n%s", name, &d.out)
		}
		q := p.QuietWaitMS
		if q.P50 == nil || q.P95 == nil || q.Max == nil {
			t.Fatalf("%s lacks quantiles:\n%s", name, &d.out)
		}
		if *q.P50 <= 0 || *q.P50 > *q.P95 || *q.P95 > *q.Max {
			t.Errorf("%s: the quantiles are not in order:\n%s", name, &d.out)
		}
		// 400 jobs of at least 75 ms in 8 slots take 3.75 s or more, and no slot runs two jobs at
		// once.
		if *p.BulkFinishedMS < 3750 || *p.JobsPerSecond <= 0 || *p.JobsPerSecond > 8/0.075 {
			t.Errorf("%s: the bulk cannot have finished so soon:\n%s", name, &d.out)
		}
	}
	fifo, fair := *r.Policies.FIFO.QuietWaitMS.P95, *r.Policies.Fairlead.QuietWaitMS.P95
	if fair >= fifo {
		t.Errorf("quiet tenants' p95 wait is %.0f ms through Fairlead, %.0f ms without", fair, fifo)
	}
}

func TestDemoTextOutput(t *testing.T) {
	testenv.NeedFull(t, "it runs a whole demo")
	t.Parallel()
	d := startDemo(t, "--bulk-jobs", "20", "--service", "10", "--slots", "2",
		"--quiet-tenants", "2")
	d.awaitExit(t, 0)
	words := strings.Join(strings.Fields(d.out.String()), " ") // lines break by the figures' width
	for _, want := range []string{
		"FIFO Fairlead Quiet jobs' wait p50", "Lost jobs", "All 56 accepted jobs completed",
		"fairlead dev",
	} {
		if !strings.Contains(words, want) {
			t.Errorf("the output lacks %q:\n%s", want, &d.out)
		}
	}
	if strings.ContainsRune(d.out.String(), '\x1b') {
		t.Errorf("a pipe gets control sequences:\n%q", &d.out)
	}
	if !strings.Contains(d.Output(), "fairlead: done in") {
		t.Errorf("there is no progress:\n%s", d.Output())
	}
}

// writeTenantFiles creates two tenants' files, including nested files and files that must be
// skipped.
func writeTenantFiles(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	for name, content := range map[string]string{
		"acme/1": "one\ntwo\n", "acme/deep/er/2": "three\n", "acme/3": "", "two words/1": "four\n",
		"acme/.hidden": "x", "loose": "x",
	} {
		at := filepath.Join(dir, filepath.FromSlash(name))
		if err := os.MkdirAll(filepath.Dir(at), 0o750); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(at, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestDemoOfAFolder(t *testing.T) {
	testenv.NeedFull(t, "it runs a whole demo")
	t.Parallel()
	d := startDemo(t, "--dir", writeTenantFiles(t))
	d.awaitExit(t, 0)
	for _, want := range []string{
		"acme  ", "two words  ", "For example, acme/1 returned: 2 lines, 8 bytes", "1 hidden",
		"1 files outside any tenant's folder",
	} {
		if !strings.Contains(d.out.String(), want) {
			t.Errorf("the output lacks %q:\n%s", want, &d.out)
		}
	}
}

// TestDemoWithAProgram runs a program that records its input and fails on one file.
func TestDemoWithAProgram(t *testing.T) {
	testenv.NeedFull(t, "it runs a whole demo")
	t.Parallel()
	harness.NeedSignals(t) // a POSIX system
	log := filepath.Join(t.TempDir(), "log")
	program := `x=$(wc -l) && echo "$FAIRLEAD_FILE" $x >> '` + log +
		`'; case $FAIRLEAD_FILE in */3) echo "cannot do this one" >&2; exit 7;; esac`
	dir := writeTenantFiles(t)
	d := startDemo(t, "--dir", dir, "-o", "json", "--exec", program)
	d.awaitExit(t, 1)
	type perTenant struct {
		Tenant     string
		Files      int
		Bytes      int64
		Failed     int
		WaitMS     waits   `json:"wait_ms"`
		FinishedMS float64 `json:"finished_ms"`
	}
	type folderPolicy struct {
		Tenants       []perTenant
		FinishedMS    float64 `json:"finished_ms"`
		JobsPerSecond float64 `json:"jobs_per_second"`
		Failures      []struct {
			Error, File string
			Count       int
		}
	}
	var r struct {
		Jobs     struct{ Accepted, Completed, Failed, Lost int }
		Skipped  struct{ Hidden, Special, Loose int }
		Policies struct{ FIFO, Fairlead folderPolicy }
	}
	decode(t, d.out.Bytes(), &r)
	if r.Jobs.Accepted != 8 || r.Jobs.Completed != 6 || r.Jobs.Failed != 2 || r.Jobs.Lost != 0 {
		t.Errorf("the jobs are %+v", r.Jobs)
	}
	for name, p := range map[string]folderPolicy{
		"fifo": r.Policies.FIFO, "fairlead": r.Policies.Fairlead,
	} {
		if len(p.Tenants) != 2 || p.Tenants[0].Tenant != "acme" || p.Tenants[0].Files != 3 ||
			p.Tenants[0].Bytes != 14 || p.Tenants[0].Failed != 1 || p.Tenants[1].Failed != 0 {
			t.Errorf("%s: the tenants are %+v", name, p.Tenants)
		}
		if len(p.Failures) != 1 || p.Failures[0].File != "acme/3" ||
			!strings.Contains(p.Failures[0].Error, "exit status 7: cannot do this one") {
			t.Errorf("%s: the failures are %+v", name, p.Failures)
		}
	}
	output, err := os.ReadFile(log)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"acme/1 2\n", "acme/deep/er/2 1\n", "acme/3 0\n", "two words/1 1\n",
	} {
		if got := strings.Count(string(output), filepath.Join(dir, want)); got != 2 {
			t.Errorf("the program was run %d times for %q:\n%s", got, want, output)
		}
	}
}

// startLongDemo starts a long demo and waits until its jobs are running.
func startLongDemo(t *testing.T) *demo {
	t.Helper()
	harness.NeedSignals(t)
	d := startDemo(t, "--bulk-jobs", "400", "--service", "1s")
	harness.Eventually(t, demoTimeout, "the demo runs jobs", func() bool {
		return strings.Contains(d.Output(), "slots busy")
	})
	return d
}

// An interrupted demo shuts down cleanly, reports that, and leaves nothing behind.
func TestInterruptedDemo(t *testing.T) {
	testenv.NeedFull(t, "it builds the binary and starts a demo")
	t.Parallel()
	d := startLongDemo(t)
	if code := d.Terminate(demoTimeout); code != 130 {
		t.Errorf("the exit code is %d", code)
	}
	d.awaitExit(t, 130)
	awaitNoProcesses(t, d)
}

// The processes of a killed demo exit and remove the state directory.
func TestKilledDemo(t *testing.T) {
	testenv.NeedFull(t, "it builds the binary and starts a demo")
	t.Parallel()
	d := startLongDemo(t)
	d.Kill()
	harness.Eventually(t, demoTimeout, "the state directory is removed", func() bool {
		return len(d.leftoverFiles(t)) == 0
	})
	awaitNoProcesses(t, d)
}

// awaitNoProcesses waits until no process has the demo's temporary directory in its environment, on
// systems that expose it.
func awaitNoProcesses(t *testing.T, d *demo) {
	t.Helper()
	harness.Eventually(t, demoTimeout, "the demo's processes are gone", func() bool {
		environments, err := filepath.Glob("/proc/[0-9]*/environ")
		if err != nil {
			t.Fatal(err)
		}
		for _, at := range environments {
			text, err := os.ReadFile(at)
			if err == nil && bytes.Contains(text, []byte("TMPDIR="+d.tmp)) {
				return false
			}
		}
		return true
	})
}

// clusterReport is the object of demo --cluster -o json.
type clusterReport struct {
	Jobs      *struct{ Accepted, Completed, Lost, Errors *int } `json:"jobs"`
	Formed    *float64                                          `json:"formed_ms"`
	Failovers []struct {
		Log, Killed, Leader string
		NewLeader           *float64 `json:"new_leader_ms"`
		Tenants             []struct {
			Tenant        string
			FirstAccepted *float64 `json:"first_accepted_ms"`
			Longest       *float64 `json:"longest_submission_ms"`
		}
	}
	Tenants []struct {
		Tenant, Cell                string
		Accepted, Completed, Errors *int
		Longest                     *float64 `json:"longest_submission_ms"`
	}
}

// clusterTimeout limits a cluster demo. The demo's own timeouts expire first.
const clusterTimeout = 8 * time.Minute

// The demo kills leaders, and loses no accepted job.
func TestDemoOfACluster(t *testing.T) {
	harness.NeedCluster(t)
	d := startDemo(t, "--cluster", "-o", "json")
	code, err := d.Wait(clusterTimeout)
	if err != nil {
		t.Fatal(err)
	}
	if code != 0 {
		t.Errorf("the exit code is %d", code)
	}
	if left := d.leftoverFiles(t); len(left) > 0 {
		t.Errorf("the demo left %q behind", left)
	}
	var r clusterReport
	decode(t, d.out.Bytes(), &r)
	if r.Jobs == nil || r.Jobs.Accepted == nil || r.Jobs.Completed == nil || r.Jobs.Lost == nil ||
		r.Jobs.Errors == nil || r.Formed == nil {
		t.Fatalf("fields are missing:\n%s", &d.out)
	}
	if n := r.Jobs; *n.Accepted == 0 || *n.Accepted != *n.Completed || *n.Lost != 0 {
		t.Errorf("%d accepted, %d completed and %d lost", *n.Accepted, *n.Completed, *n.Lost)
	}
	if len(r.Failovers) != 2 || r.Failovers[0].Log != "control" || r.Failovers[1].Log != "cell-a" {
		t.Fatalf("the failovers are:\n%s", &d.out)
	}
	for _, f := range r.Failovers {
		if f.Killed == "" || f.Leader == "" || f.Killed == f.Leader || f.NewLeader == nil ||
			*f.NewLeader <= 0 || len(f.Tenants) != 2 {
			t.Errorf("the failover of %s is:\n%s", f.Log, &d.out)
		}
	}
	if len(r.Tenants) != 2 || r.Tenants[1].Cell != "cell-b" || r.Tenants[1].Errors == nil ||
		*r.Tenants[1].Errors != 0 {
		t.Errorf("the tenants are:\n%s", &d.out)
	}
	awaitNoProcesses(t, d)
}

// The processes of a killed cluster demo exit and remove its directory.
func TestKilledDemoOfACluster(t *testing.T) {
	harness.NeedCluster(t)
	t.Parallel()
	harness.NeedSignals(t)
	d := startDemo(t, "--cluster")
	harness.Eventually(t, demoTimeout, "the demo starts agents", func() bool {
		return strings.Contains(d.Output(), "forming the cluster")
	})
	d.Kill()
	harness.Eventually(t, demoTimeout, "the folder is removed", func() bool {
		return len(d.leftoverFiles(t)) == 0
	})
	awaitNoProcesses(t, d)
}

// An interrupted cluster demo shuts down cleanly, reports that, and leaves nothing behind.
func TestInterruptedDemoOfACluster(t *testing.T) {
	harness.NeedCluster(t)
	t.Parallel()
	harness.NeedSignals(t)
	d := startDemo(t, "--cluster")
	harness.Eventually(t, demoTimeout, "the demo starts agents", func() bool {
		return strings.Contains(d.Output(), "forming the cluster")
	})
	if code := d.Terminate(demoTimeout); code != 130 {
		t.Errorf("the exit code is %d", code)
	}
	d.awaitExit(t, 130)
	awaitNoProcesses(t, d)
}

// whaleReport is the object of demo --whale -o json.
type whaleReport struct {
	Jobs      *struct{ Accepted, Completed *int } `json:"jobs"`
	Formed    *float64                            `json:"formed_ms"`
	Detected  string                              `json:"detected"`
	After     float64                             `json:"detected_after_ms"`
	Migration *struct {
		ID, Tenant, Source, Target, State string
		Reason, Actor                     string
		Attempt                           int
		Lost, Twice                       *int
		ClientErrors                      *int `json:"client_errors"`
		RunsAgain                         *int `json:"runs_again"`
		Pause                             *struct {
			P50, P99, Predicted *float64
			Classes             map[string]float64
		} `json:"pause_ms"`
		Took              float64 `json:"took_ms"`
		JobsCopied        int     `json:"jobs_copied"`
		BytesCopied       int     `json:"bytes_copied"`
		LongestSubmission float64 `json:"longest_submission_ms"`
	} `json:"migration"`
	Returned   bool
	SpareFree  float64                                   `json:"spare_free_after_ms"`
	Neighbours *struct{ Before, During, After *float64 } `json:"neighbours_wait_ms"`

	Periods map[string]map[string]struct {
		Rate float64 `json:"jobs_per_second"`
		Wait float64 `json:"wait_p95_ms"`
	}
}

// The control plane detects a whale, migrates it during its flood, and later returns it, without
// errors or lost jobs.
func TestDemoOfAWhale(t *testing.T) {
	harness.NeedCluster(t)
	t.Parallel() // it mostly waits for a quiet day
	d := startDemo(t, "--whale", "-o", "json")
	code, err := d.Wait(clusterTimeout)
	if err != nil {
		t.Fatal(err)
	}
	if code != 0 {
		t.Errorf("the exit code is %d", code)
	}
	if left := d.leftoverFiles(t); len(left) > 0 {
		t.Errorf("the demo left %q behind", left)
	}
	var r whaleReport
	decode(t, d.out.Bytes(), &r)
	m := r.Migration
	if r.Jobs == nil || m == nil || m.Lost == nil || m.Twice == nil || m.ClientErrors == nil ||
		m.Pause == nil || m.Pause.P50 == nil || m.Pause.P99 == nil ||
		r.Neighbours == nil || r.Neighbours.Before == nil || r.Neighbours.During == nil ||
		r.Neighbours.After == nil {
		t.Fatalf("fields are missing:\n%s", &d.out)
	}
	if m.State != "cut_over" || !r.Returned || r.SpareFree <= 0 || *m.Lost != 0 || *m.Twice != 0 ||
		*m.ClientErrors != 0 || *r.Jobs.Accepted == 0 || *r.Jobs.Accepted != *r.Jobs.Completed {
		t.Errorf("unexpected report:\n%s", &d.out)
	}
	if m.Reason != "whale" || m.Actor != "control" || r.After <= 0 ||
		!strings.Contains(r.Detected, " consecutive hours (the whale threshold is 6) (hours of ") {
		t.Errorf("the control plane did not detect the whale from its usage:\n%s", &d.out)
	}
	for _, period := range []string{"before", "during", "after"} {
		if p := r.Periods[period]; p["whale"].Rate <= 0 || p["neighbours"].Rate <= 0 {
			t.Errorf("no jobs are counted %s the migration:\n%s", period, &d.out)
		}
	}
	if *m.Pause.P50 <= 0 || *m.Pause.P99 < *m.Pause.P50 {
		t.Errorf("the pauses are:\n%s", &d.out)
	}
	awaitNoProcesses(t, d)
}
