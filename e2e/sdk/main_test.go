// Package sdk checks against real servers that the Go, Python and TypeScript SDKs behave alike.
//
// Each language has a driver: a small program that executes one request with the SDK's public API
// and prints events as lines of JSON. The cases are written once, here, and check both the server's
// state and the driver's events. A language that is not installed is skipped.
//
// Without FAIRLEAD_CLUSTER only a sample runs. FAIRLEAD_KILL_LOOPS is how often server, worker and
// application are each killed, and FAIRLEAD_PYTHON names another interpreter than python3.
package sdk

import (
	"cmp"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/e2e/harness"
)

// patience limits every wait. Only a failing test reaches it.
const patience = 90 * time.Second

func TestMain(m *testing.M) {
	harness.SetParallel(12)
	os.Exit(harness.Main(m, map[string]harness.Role{"driver": runGoDriver, "tenants": runGoTenants}))
}

// request is a command for a driver. Durations are in seconds.
type request struct {
	// Do is submit (concurrently), batch, stream, get, list, cancel, wait, wait_all, result, work,
	// or one of those in goFeature.
	Do       string  `json:"do"`
	Addr     string  `json:"addr"`
	Token    string  `json:"token"`
	CAFile   string  `json:"caFile,omitempty"`
	Tenant   string  `json:"tenant,omitempty"`
	RetryFor float64 `json:"retryFor,omitempty"`

	// Env is set before the SDK is used. An empty Token selects the SDK's defaults.
	Env map[string]string `json:"env,omitempty"`
	// Offers is the number of operations named op0, op1, ... that a worker adds to its handlers.
	Offers int `json:"offers"`
	// Prefix is a further entry of a worker's offer. Its handler returns the job's operation.
	Prefix string `json:"prefix,omitempty"`
	Name   string `json:"name,omitempty"` // of a worker
	// Waits adds the operations of [addWaitHandlers] to a worker.
	Waits bool `json:"waits"`

	Jobs []job    `json:"jobs,omitempty"`
	IDs  []string `json:"ids,omitempty"`
	From int      `json:"from"` // stream submits jobs with the keys From, From+1, ... without end

	// A worker's handlers submit jobs to ChildAddr with the API key ChildToken.
	ChildAddr  string `json:"childAddr,omitempty"`
	ChildToken string `json:"childToken,omitempty"`
	// Post is the webhook to verify.
	Post *post `json:"post,omitempty"`

	Cell           string  `json:"cell,omitempty"`
	Slots          int     `json:"slots"`
	Lease          float64 `json:"lease"`
	Drain          float64 `json:"drain"`
	TimeoutGrace   float64 `json:"timeoutGrace"`
	StopAtLeaseEnd bool    `json:"stopAtLeaseEnd"`
	BrokenTracer   bool    `json:"brokenTracer"` // see [tracerFaults]
}

// job is a job to submit. [handlers] describes the operations.
type job struct {
	Operation string            `json:"operation"`
	JSON      string            `json:"json,omitempty"`
	Bytes     []byte            `json:"bytes,omitempty"`
	Key       string            `json:"key,omitempty"`
	Labels    map[string]string `json:"labels,omitempty"`
	Priority  float64           `json:"priority,omitempty"`
	Deadline  float64           `json:"deadline,omitempty"`
	Timeout   float64           `json:"timeout,omitempty"`
	Attempts  int               `json:"attempts,omitempty"`

	AtMostOnce   bool     `json:"at_most_once,omitempty"`
	Delay        float64  `json:"delay,omitempty"`
	DelayMax     float64  `json:"delay_max,omitempty"`
	Sequence     string   `json:"sequence,omitempty"`
	UniqueKey    string   `json:"unique_key,omitempty"`
	UniquePolicy string   `json:"unique_policy,omitempty"`
	KeepLog      bool     `json:"keep_log,omitempty"`
	Webhook      []string `json:"webhook,omitempty"` // URL, secret, second secret and authorization
}

// post is a webhook as its receiver got it, and the secrets that the receiver knows.
type post struct {
	Headers map[string]string `json:"headers"`
	Body    string            `json:"body"`
	Secrets []string          `json:"secrets"`
}

// event is a line that a driver prints about a job, an error or a handler.
type event struct {
	ID        string
	Duplicate bool
	Replaced  string
	Truncated bool   // an attempt's log, which is in Text
	State     string // of a job; or "started", or why a handler was stopped
	Result    string // as JSON text
	Fraction  float64
	Text      string

	Code, Reason, Field, Existing, Message string
	RetryAfter                             float64
	Unknown                                bool
}

// inEachLanguage runs a test with every driver. Python has a blocking and an asyncio driver.
func inEachLanguage(t *testing.T, test func(t *testing.T, language string)) {
	harness.NeedSignals(t)
	for _, language := range []string{"go", "python", "asyncio", "typescript"} {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			test(t, language)
		})
	}
}

// driver is a running driver.
type driver struct {
	*harness.Process
	t *testing.T

	mu     sync.Mutex
	events []event
}

func startDriver(t *testing.T, language string, req request) *driver {
	t.Helper()
	req.Slots, req.Drain = cmp.Or(req.Slots, 8), cmp.Or(req.Drain, patience.Seconds())
	req.Lease = cmp.Or(req.Lease, time.Hour.Seconds()) // so that none expires on a slow machine
	req.TimeoutGrace = cmp.Or(req.TimeoutGrace, patience.Seconds())
	text, err := json.Marshal(req)
	must(t, err)
	path := filepath.Join(t.TempDir(), "request.json")
	must(t, os.WriteFile(path, text, 0o600))
	d := &driver{t: t}
	var cmd *exec.Cmd
	switch language {
	case "go":
		d.Process = harness.Spawn(t, "driver", path, d.record)
		return d
	case "typescript":
		cmd = command(t, "node", "drivers/driver.mjs", path)
		cmd.Env = []string{"NODE_EXTRA_CA_CERTS="} // reading them doubles the time to start
	default:
		cmd = python(t, "drivers/driver.py", path, language)
	}
	cmd.Stdout = launch.Lines(d.record)
	d.Process = harness.Start(t, req.Do, cmd)
	return d
}

func (d *driver) record(line []byte) {
	var e event
	if err := json.Unmarshal(line, &e); err != nil {
		d.t.Errorf("the driver printed %q: %v", line, err)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.events = append(d.events, e)
}

func (d *driver) printed() []event {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clip(d.events)
}

// await waits until a handler has reported the state for the job.
func (d *driver) await(id, state string) {
	d.t.Helper()
	harness.Eventually(d.t, patience, id+" is "+state, func() bool {
		return slices.Contains(d.printed(), event{ID: id, State: state})
	})
}

// finish waits until the driver exits by itself, and returns its events.
func (d *driver) finish() []event {
	d.t.Helper()
	code, err := d.Wait(patience)
	must(d.t, err)
	equal(d.t, "the driver's exit code", code, 0)
	return d.printed()
}

// command skips the test if the program is not installed.
func command(tb testing.TB, program string, args ...string) *exec.Cmd {
	tb.Helper()
	if _, err := exec.LookPath(program); err != nil {
		tb.Skipf("%s is not installed", program)
	}
	return exec.CommandContext(tb.Context(), program, args...)
}

// interpreter bypasses any version manager's wrapper, whose startup takes longer than most drivers
// run.
func interpreter(tb testing.TB) string {
	tb.Helper()
	if path := interpreterPath.Load(); path != nil {
		return *path
	}
	const script = "import sys; print(sys.executable * (sys.version_info >= (3, 9)), end='')"
	path := output(tb, command(tb, cmp.Or(os.Getenv("FAIRLEAD_PYTHON"), "python3"), "-c", script))
	if path == "" {
		tb.Skip("Python is older than 3.9")
	}
	interpreterPath.Store(&path)
	return path
}

var interpreterPath atomic.Pointer[string]

// python returns a command that imports the SDK from the checkout.
func python(tb testing.TB, args ...string) *exec.Cmd {
	tb.Helper()
	cmd := command(tb, interpreter(tb), args...)
	cmd.Env = []string{
		"PYTHONPATH=" + checkout(tb, "dataplane/python/src"), "PYTHONDONTWRITEBYTECODE=",
	}
	return cmd
}

func checkout(tb testing.TB, path string) string {
	tb.Helper()
	abs, err := filepath.Abs(filepath.Join("../..", path))
	must(tb, err)
	return abs
}

func must(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}

func equal[T comparable](tb testing.TB, what string, got, want T) {
	tb.Helper()
	if got != want {
		tb.Fatalf("%s: got %+v, want %+v", what, got, want)
	}
}

// output runs a command that must succeed.
func output(tb testing.TB, cmd *exec.Cmd) string {
	tb.Helper()
	out, err := launch.Output(cmd)
	if err != nil {
		tb.Fatalf("%v: %v\n%s", cmd, err, out)
	}
	return out
}
