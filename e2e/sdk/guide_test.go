package sdk

import (
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"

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

	program := filepath.Join(p.dir, "hello")
	build := command(t, "go", "build", "-ldflags=-s -w", "-o", program,
		filepath.Join(p.dir, "main.go"), filepath.Join(p.dir, "interrupt.go"))
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("the example does not build: %v\n%s", err, out)
	}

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
