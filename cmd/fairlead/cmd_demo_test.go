package main

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/runcmd"
)

// The demo rejects invalid flags before it starts anything.
func TestDemoUsage(t *testing.T) {
	inEmptyDir(t)
	check := usageChecker(t)
	check("demo x", `takes no arguments, but got "x"`)
	check("demo --slots 0 --bulk-jobs -1",
		"the request has 2 errors", "--slots is 0, outside 1 to 256",
		"--bulk-jobs is -1, outside 1 to")
	check("demo --quiet-tenants 501", "--quiet-tenants is 501, outside 1 to 500")
	check("demo --service soon", `invalid value for --service: "soon"`, "use the form 100ms or 2s")
	check("demo --service 60001", "--service is 1m0.001s, outside 1ms to 1m0s")
	check("demo --service 1m", "amounts to 59m30s of work for each policy, but the limit is 10m0s")
	check("demo -o name", "use table, json or yaml")
	check("demo --exec cat", "--exec has no files to process", "--dir")
	check("demo --dir nowhere", "--dir cannot be read: no such file or directory")
	check("demo --cluster --slots 3", "--cluster and --slots cannot be combined")
	check("demo --cluster -o name", "use table, json or yaml")
	check("demo --whale --bulk-jobs 3", "--whale and --bulk-jobs cannot be combined")
	check("demo --whale -o name", "use table, json or yaml")
	check("demo --whale --cluster", "--cluster and --whale cannot be combined")
	check("demo --dir . --seed 3", "--dir and --seed cannot be combined")
}

// The hidden commands do nothing when a user runs them directly.
func TestDemoProcessesNeedTheirParent(t *testing.T) {
	inEmptyDir(t)
	for _, command := range []string{"demo-server", "demo-worker", "demo-member"} {
		got := runInTerminal(t, "hello\n", command)
		got.want(failure.Failed, "is started by fairlead demo").wantStdout("")
	}
}

func TestDemoServiceDefaultsToMilliseconds(t *testing.T) {
	value := runcmd.DemoCommand(newApp().App).Flag("service").Value
	for text, want := range map[string]time.Duration{
		"20": 20 * time.Millisecond, "20ms": 20 * time.Millisecond,
		"1.5s": 1500 * time.Millisecond, "0": 0,
	} {
		if err := value.Set(text); err != nil || value.String() != cell.FormatDuration(want) {
			t.Errorf("--service %s = %v, %v; want %v", text, value, err, want)
		}
	}
}
