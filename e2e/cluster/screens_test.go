package cluster

import (
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
)

// busyFleet is two cells with a tenant each, whose workers connect through two gateways.
type busyFleet struct {
	*harness.Cluster

	running sync.WaitGroup
}

// startBusyFleet connects a shared worker to each of the given gateways.
func startBusyFleet(t *testing.T, gateways ...string) *busyFleet {
	f := &busyFleet{Cluster: harness.StartCluster(t, harness.ClusterConfig{
		Control: 1, Gateways: 2, Cells: map[string]int{"cell-a": 1, "cell-b": 1},
		Tenants: []string{"acme", "globex"},
		Placed:  map[string]string{"acme": "cell-a", "globex": "cell-b"},
	})}
	t.Cleanup(f.running.Wait)

	for _, gateway := range gateways {
		f.addWorker(gateway, "--slots 8")
	}
	return f
}

func (f *busyFleet) run(line string) string { return f.CLI(nil, strings.Fields(line)...) }

func (f *busyFleet) keyOf(name string) (env []string) {
	return []string{"FAIRLEAD_TOKEN_FILE=", "FAIRLEAD_TOKEN=" + string(f.ClientConfig(name).Token)}
}

func (f *busyFleet) addWorker(gateway, flags string) {
	env := append(f.keyOf("worker"), "FAIRLEAD_ADDR=https://"+f.Agent(gateway).API())
	args := strings.Fields("worker --operation render --echo " + flags)
	f.running.Go(func() { _, _ = f.TryCLI(env, args...) }) // it ends with the test
}

func (f *busyFleet) submit(tenant, operation string, jobs int, takes time.Duration) {
	for range jobs {
		f.CLI(f.keyOf(tenant), "job", "submit", operation, "--label", "echo_delay="+takes.String())
	}
}

func TestScreensCountTheConnectedSlots(t *testing.T) {
	simulated.Run(t, testScreensCountTheConnectedSlots)
}

func testScreensCountTheConnectedSlots(t *testing.T) {
	f := startBusyFleet(t, "gateway-1", "gateway-2")
	f.addWorker("gateway-1", "--slots 3 --cell cell-b")
	harness.Pause(t, 10*time.Second)

	headline := regexp.MustCompile(`(\d+) of (\d+) slots are in use`)
	for round := range 6 {
		f.submit([]string{"acme", "globex"}[round%2], "render", 10, 900*time.Millisecond)

		for line, want := range map[string]int{
			"status": 19, "top": 19, "explain": 19, "top --cell cell-a": 16,
		} {
			harness.Pause(t, 130*time.Millisecond)
			out := f.run(line)
			found := headline.FindStringSubmatch(out)
			if found == nil {
				t.Fatalf("%s has no total:\n%s", line, out)
			}
			if used, _ := strconv.Atoi(found[1]); used > want || found[2] != strconv.Itoa(want) {
				t.Errorf("%s says %q, want a total of %d", line, found[0], want)
			}
		}
	}

	if out := f.run("tenant explain acme"); !strings.Contains(out, "of the cell's 16") {
		t.Errorf("the tenant's view omits the slots that cell-b uses:\n%s", out)
	}

	rows := regexp.MustCompile(`cell-a .* 16 \(shared\) .*\n *cell-b .* 19 \(shared\) `)
	for _, line := range []string{"status -o wide", "top"} {
		if out := f.run(line); !rows.MatchString(out) {
			t.Errorf("%s lacks the slots that each cell can use:\n%s", line, out)
		}
	}
}

func TestExplainAnswersForItsOperation(t *testing.T) {
	simulated.Run(t, testExplainAnswersForItsOperation)
}

func testExplainAnswersForItsOperation(t *testing.T) {
	f := startBusyFleet(t, "gateway-1", "gateway-2")
	f.submit("acme", "render", 2, 5*time.Minute)
	harness.Pause(t, time.Minute)
	f.submit("acme", "unserved", 20, time.Second)
	harness.Pause(t, 20*time.Second)

	out := f.run("explain operation render")
	if !strings.HasPrefix(out, "No job of render is waiting. Workers hold 2 of its jobs.") ||
		strings.Contains(out, "unserved") {
		t.Errorf("want an answer about render alone:\n%s", out)
	}

	out = f.run("explain operation unserved")
	if !strings.HasPrefix(out, "20 jobs of unserved are waiting.") ||
		!strings.Contains(out, "SUBMITTED/S") || strings.Contains(out, "operation render") {
		t.Errorf("want an answer about unserved alone:\n%s", out)
	}
}

func TestOnlyTheIncidentReportForecasts(t *testing.T) {
	simulated.Run(t, testOnlyTheIncidentReportForecasts)
}

func testOnlyTheIncidentReportForecasts(t *testing.T) {
	f := startBusyFleet(t)
	f.submit("acme", "render", 10, time.Second)
	harness.Pause(t, 30*time.Second)

	for range 3 {
		harness.Pause(t, 3*time.Second)
		if out := f.run("top"); strings.Contains(out, "more worker") {
			t.Fatalf("top repeats an earlier simulation:\n%s", out)
		}
	}

	out := f.run("incident")
	untrue := regexp.MustCompile(`(about|late at|by) \d\d:\d\d|\b0 jobs are late`)
	if !strings.Contains(out, "SLOs met again") || untrue.MatchString(out) {
		t.Errorf("want a forecast that has no time of day, and denies no late job:\n%s", out)
	}
}

func TestStatusNotesThatNoBackupsAreScheduled(t *testing.T) {
	simulated.Run(t, testStatusNotesThatNoBackupsAreScheduled)
}

func testStatusNotesThatNoBackupsAreScheduled(t *testing.T) {
	c := harness.StartCluster(t, harness.ClusterConfig{Control: 1, Cells: map[string]int{"cell-a": 1}})
	check := func(want bool) {
		t.Helper()
		harness.Pause(t, 30*time.Second)
		out := c.CLI(nil, "status")
		if !strings.HasPrefix(out, "✓") || strings.Contains(out, "No backups are scheduled") != want {
			t.Errorf("want a green status, with a note: %t\n%s", want, out)
		}
	}
	check(true)

	control := c.Agents("control")[0]
	control.Process.Kill()
	control.Env = append(control.Env, "FAIRLEAD_AGENT_BACKUP_TARGET="+t.TempDir())
	control.Launch()
	check(false)
}
