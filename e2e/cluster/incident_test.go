package cluster

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
)

// The flood of docs/operate/noisy-neighbors.md in a cluster, five times as fast.
func TestAnIncidentIsEndedFromTheTerminal(t *testing.T) {
	simulated.Run(t, testAnIncidentIsEndedFromTheTerminal)
}

func testAnIncidentIsEndedFromTheTerminal(t *testing.T) {
	c := harness.StartCluster(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{"cell-a": 3, "cell-b": 1},
		Env: []string{"FAIRLEAD_AGENT_WORKER_COMMAND=scale {cell} to {workers}"},
		Each: func(a *harness.Agent) {
			if a.Cell != "" {
				a.Env = append(a.Env, "FAIRLEAD_AGENT_LIMITS_OBJECTIVE_INTERACTIVE=95%,1s")
			}
		},
	})
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	background := func(env []string, line string) {
		running.Go(func() {
			if _, err := c.TryCLI(env, strings.Fields(line)...); t.Context().Err() == nil {
				t.Errorf("%s has ended: %v", line, err)
			}
		})
	}
	awaitOutput := func(line, pattern string) (out string) {
		t.Helper()
		var err error
		defer func() { t.Logf("fairlead %s: %v\n%s", line, err, out) }()
		harness.Eventually(t, time.Minute, line+" says "+pattern, func() bool {
			harness.Pause(t, 250*time.Millisecond)
			out, err = c.TryCLI(nil, strings.Fields(line)...)
			return regexp.MustCompile(pattern).MatchString(out)
		})
		return out
	}
	key := string(c.ClientConfig("worker").Token)
	background([]string{"FAIRLEAD_TOKEN_FILE=", "FAIRLEAD_TOKEN=" + key},
		"worker --cell cell-a --operation echo --echo --slots 8")
	awaitOutput("top", `\A✓ .*\n.*0 of 8 slots`)
	background(nil, "demo flood --cell cell-a --job 4s")

	awaitOutput("status",
		`\n▲ .* of (acme|initech) and 1 other tenant are late.* for a slot.*\n  Jobs of hooli hold`)
	report := awaitOutput("incident", `(?s)\A▲.*hooli +cause.*acme +affected.*`+
		`Simulation of mitigations\n[^\n]*\n\n  Cap hooli at \d jobs? running at a time.*Ineffective`)
	for _, want := range []string{"scale cell-a to ", "Migrating hooli", "weight of hooli to 0.1"} {
		if !strings.Contains(report, want) {
			t.Errorf("the report lacks %q", want)
		}
	}
	command := regexp.MustCompile(`(?m)^ +fairlead (.*)$`).FindStringSubmatch(report)[1]
	c.CLI(nil, strings.Fields(command)...)
	// The flood continues, and without the mitigation would have affected others again by now.
	awaitOutput("top", `No SLO breach for ([6-9]|\d\d) s(?s:.*)Last incident: .* in cell-a`)

	// The incident's history needs neither the control plane nor the former leader.
	over := time.Now().UTC().Format(time.TimeOnly)
	c.MustLead("cell-b").Process.Kill()
	c.MustLead("cell-a").Process.Kill()
	c.Agents("control")[0].Process.Kill()
	file := filepath.Join(t.TempDir(), "bundle.tar.gz")
	bundled := make(chan string, 1)
	running.Go(func() {
		out, err := c.TryCLI(nil, "debug", "bundle", "--cpu", "0s", "-o", "json", "--out", file)
		bundled <- fmt.Sprint(out, err)
	})
	awaitOutput("incident --cell cell-a --since 10m --until "+over,
		`hooli +cause(?s:.*)acme +affected`)
	awaitOutput("top", `cell-b (does|do) not respond`)

	// A bundle has the data of the surviving agents, including followers' dumps.
	bundle := <-bundled
	whole := regexp.MustCompile(`"agents/.*",\s+"holds": ".*"\s+}`).FindAllString(bundle, -1)
	if len(whole) != 3 || !strings.Contains(bundle, `"problem"`) {
		t.Errorf("want the gateway and two replicas:\n%s", bundle)
	}
}
