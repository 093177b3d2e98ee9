package main

import (
	"io"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
)

// With ssh -tt, a script's own lines are the input of a terminal.
func TestCellCreateLeavesATerminalsInputAlone(t *testing.T) {
	f := useFakeServer(t)
	f.mu.Lock()
	f.cluster.cells = nil
	f.mu.Unlock()
	runCommand(t, "cell", "create", "ready-pool", "--replicas", "3").want(failure.OK)

	const script = "fairlead tenant create acme\n"
	a, _, stderr := fakeApp(script)
	a.Interactive, a.OutIsTerminal = true, true
	code := a.Execute(t.Context(), strings.Fields("cell create second"))

	if code != failure.OK || f.count("CreateCell") != 2 {
		t.Errorf("exit code %d after %d creations: %s", code, f.count("CreateCell"), stderr)
	}
	if left, err := io.ReadAll(a.In); err != nil || string(left) != script {
		t.Errorf("the rest of the script is %q (%v), want %q", left, err, script)
	}
}
