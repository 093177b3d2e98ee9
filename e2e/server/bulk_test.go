package server

import (
	"cmp"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const waitTimeout = 2 * time.Minute

func must(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}

// fill submits jobs that no worker runs.
func fill(tb testing.TB, c *client.Client, n int) {
	tb.Helper()
	for left := n; left > 0; {
		jobs := make([]client.Job, min(left, 500))
		for i := range jobs {
			jobs[i] = client.Job{Operation: "flood", Labels: map[string]string{"run": "7"}}
		}
		_, err := c.SubmitAll(tb.Context(), jobs)
		must(tb, err)
		left -= len(jobs)
	}
}

func command(
	tb testing.TB, s *harness.Server, stdout *strings.Builder, args ...string,
) *harness.Process {
	tb.Helper()
	args = append(args, "--dev-dir", s.Dir(), "--as", "acme")
	cmd := exec.CommandContext(tb.Context(), harness.Binary(tb), args...)
	cmd.Dir, cmd.Stdout = tb.TempDir(), stdout
	return harness.Start(tb, "fairlead "+args[0], cmd)
}

func TestBulkSurvivesKills(t *testing.T) {
	t.Parallel()
	const jobs = 600
	// At this rate the operation cannot finish before the kill, even on a slow machine.
	s := harness.NewServer(t, harness.Config{
		Tenants: []string{"acme"}, Env: []string{"FAIRLEAD_DEV_LIMITS_BULK_RATE=5"},
	})
	s.Start()
	c := s.Client("acme")
	fill(t, c, jobs)
	cancel := command(t, s, &strings.Builder{}, "job", "cancel", "--all",
		"--state", "ready", "--yes")
	var b *pb.Bulk
	progress := func(what string) {
		t.Helper()
		before := b.GetChanged()
		harness.Eventually(t, waitTimeout, what, func() bool {
			if all, err := c.ListBulks(t.Context()); err == nil && len(all) == 1 {
				b = all[0]
			}
			return b.GetChanged() > before
		})
	}
	progress("it begins")
	cancel.Kill()
	b, err := c.GetBulk(t.Context(), b.GetId())
	must(t, err)
	progress("it goes on without its command")
	s.Kill()
	if b.GetEndTime() != nil {
		t.Fatalf("the bulk operation finished before the kill: %v", b)
	}
	s.SetEnv()
	s.Start()
	var output strings.Builder
	code, err := command(t, s, &output, "bulk", "wait", b.GetId()).Wait(waitTimeout)
	if err != nil || code != 0 || !strings.Contains(output.String(), "600 of 600 cancelled") {
		t.Fatalf("exit code %d, %v:\n%s", code, err, output.String())
	}
	n, err := c.Count(t.Context(), client.Filter{
		States: []pb.JobState{pb.JobState_JOB_STATE_CANCELLED},
	})
	if err != nil || n != jobs {
		t.Errorf("%d jobs are cancelled, %v", n, err)
	}
}

func TestInterruptedCommandStopsItsBulk(t *testing.T) {
	t.Parallel()
	harness.NeedSignals(t)
	s := harness.NewServer(t, harness.Config{Tenants: []string{"acme"}})
	s.Start()
	c := s.Client("acme")
	fill(t, c, 600)
	cancel := command(t, s, &strings.Builder{}, "job", "cancel", "--all", "--rate", "1", "--yes")
	harness.Eventually(t, waitTimeout, "it begins", func() bool {
		return strings.Contains(cancel.Output(), "Started")
	})
	code := cancel.Terminate(waitTimeout)
	all, err := c.ListBulks(t.Context())
	must(t, err)
	if code != 130 || all[0].GetState() != pb.BulkState_BULK_STATE_STOPPED {
		t.Errorf("exit code %d, %v:\n%s", code, all, cancel.Output())
	}
}

// neighbourRate is the other tenant's rate of single submissions per second.
const neighbourRate = 200

// submitUntil returns how long each submission of a neighbour took.
func submitUntil(b *testing.B, c *client.Client, done func() bool) []time.Duration {
	b.Helper()
	var took []time.Duration
	tick := time.NewTicker(time.Second / neighbourRate)
	defer tick.Stop()
	for !done() {
		<-tick.C
		began := time.Now()
		_, err := c.Submit(b.Context(), client.Job{Operation: "quiet"})
		must(b, err)
		took = append(took, time.Since(began))
	}
	return took
}

func milliseconds(took []time.Duration, percent int) float64 {
	slices.Sort(took)
	return took[len(took)*percent/100].Seconds() * 1000
}

// BenchmarkBulkCancel times a neighbour's submissions while a flood is cancelled, and for as long
// without: half of that before, and half after.
func BenchmarkBulkCancel(b *testing.B) {
	jobs, err := strconv.Atoi(cmp.Or(os.Getenv("FAIRLEAD_BULK_JOBS"), "50000"))
	must(b, err)
	for b.Loop() {
		s := harness.NewServer(b, harness.Config{Tenants: []string{"acme", "globex"}, Env: []string{
			"FAIRLEAD_DEV_LIMITS_REQUEST_RATE=1000000", "FAIRLEAD_DEV_LIMITS_SHEDDING=off",
		}})
		s.Start()
		acme, globex := s.Client("acme"), s.Client("globex")
		fill(b, acme, jobs)
		alone := func(d time.Duration) []time.Duration {
			end := time.Now().Add(d)
			return submitUntil(b, globex, func() bool { return time.Now().After(end) })
		}
		alone(5 * time.Second) // wait out the flood's snapshot and garbage collection
		half := time.Duration(jobs) * time.Second / 20_000
		without := alone(half)
		began := time.Now()
		cancel := command(b, s, &strings.Builder{}, "job", "cancel", "--all",
			"--label", "run=7", "--yes")
		with := submitUntil(b, globex, func() bool { return !cancel.Running() })
		took := time.Since(began)
		if code, err := cancel.Wait(waitTimeout); code != 0 || err != nil {
			b.Fatal(cancel.Failure())
		}
		without = append(without, alone(half)...)
		b.Logf("the command output:\n%s", cancel.Output())
		b.ReportMetric(float64(jobs)/took.Seconds(), "jobs/s")
		b.ReportMetric(milliseconds(without, 99), "p99-ms-without")
		b.ReportMetric(milliseconds(with, 99), "p99-ms-with")
		b.ReportMetric(milliseconds(with, 50)/milliseconds(without, 50), "p50-ratio")
		b.ReportMetric(milliseconds(with, 99)/milliseconds(without, 99), "p99-ratio")
		s.Kill()
	}
}
