package sdk

import (
	"encoding/json"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/e2e/harness"
)

// interruption lets a handler send SIGTERM to its own process, and wait for the drain.
const interruption = `package main

import (
	"fmt"
	"syscall"
	"time"

	"github.com/fairlead/fairlead/dataplane/worker"
)

func interrupt(task *worker.Task) {
	fmt.Println("interrupting", task.ID)
	check(syscall.Kill(syscall.Getpid(), syscall.SIGTERM))
	for tick := time.Tick(time.Millisecond); !task.ShouldYield(); {
		<-tick
	}
}
`

func TestGoGuideDrains(t *testing.T) {
	harness.NeedCluster(t)
	harness.NeedSignals(t)
	t.Parallel()

	const handler = "(string, error) {\n"
	example := blocks(t, "docs/develop/go.md", "go")[0]
	p := project{T: t, dir: t.TempDir()}
	p.write("main.go", strings.Replace(example, handler, handler+"interrupt(job.Task)\n", 1))
	p.write("interrupt.go", interruption)
	program := p.buildGo()

	r := newRig(t, "go")
	var key struct{ Secret string }
	created := r.operate("key", "create", "--scope=submit,read,work", "-o=json")
	must(t, json.NewDecoder(strings.NewReader(created)).Decode(&key))

	cmd := command(t, program)
	cmd.Env = []string{"FAIRLEAD_ADDR=" + r.server.Addr(), "FAIRLEAD_TOKEN=" + key.Secret}
	_, rest, _ := strings.Cut(output(t, cmd), "interrupting ")
	id, _, _ := strings.Cut(rest, "\n")
	equal(t, "the state", stateOf(r.get(id)), "succeeded")
}

// TestGoGuideAsPrinted gives the program no API key, so it needs both of those of fairlead dev.
func TestGoGuideAsPrinted(t *testing.T) {
	harness.NeedCluster(t)
	t.Parallel()

	p := project{T: t, dir: t.TempDir()}
	p.write("main.go", blocks(t, "docs/develop/go.md", "go")[0])
	var printed strings.Builder
	cmd := command(t, p.buildGo())
	cmd.Stdout = &printed

	r := newRig(t, "go")
	port, err := launch.FreePort()
	must(t, err)
	probes := &featureWorker{health: "127.0.0.1:" + strconv.Itoa(port)}
	cmd.Env = []string{
		"FAIRLEAD_DEV_DIR=" + r.server.Dir(), "FAIRLEAD_WORKER_HEALTH_LISTEN=" + probes.health,
	}

	// The program exits once its job has run, so the job waits until the probes have answered.
	r.operate("operation", "pause", "invoice.export")
	program := harness.Start(t, "hello", cmd)
	probes.awaitProbe(r, "/-/ready", http.StatusOK)
	r.operate("operation", "resume", "invoice.export")

	code, err := program.Wait(patience)
	must(t, err)
	equal(t, "the exit code", code, 0)
	equal(t, "the output", printed.String(), blocks(t, "docs/develop/go.md", "text")[0])
}

// buildGo builds the project's files in the checkout's module, and returns the program's path.
func (p project) buildGo() string {
	files, err := filepath.Glob(filepath.Join(p.dir, "*.go"))
	must(p, err)

	program := filepath.Join(p.dir, "hello")
	args := append([]string{"build", "-ldflags=-s -w", "-o", program}, files...)
	if out, err := command(p, "go", args...).CombinedOutput(); err != nil {
		p.Fatalf("the example does not build: %v\n%s", err, out)
	}
	return program
}
