package sdk

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/e2e/harness"
)

// TestCelery runs the Celery adapter's tests, each file with its own servers and workers.
func TestCelery(t *testing.T) {
	harness.NeedCluster(t)
	harness.NeedSignals(t)
	t.Parallel()
	command(t, "redis-server")
	interpreter := interpreterWithCelery(t)

	// .ci/celery selects another version of Celery through the inherited path.
	paths := []string{checkout(t, "dataplane/python/src"), checkout(t, "dataplane/python/tests")}
	paths = append(paths, filepath.SplitList(os.Getenv("PYTHONPATH"))...)
	path := strings.Join(paths, string(os.PathListSeparator))

	for _, suite := range []struct{ file, broker string }{
		{"deploys", "redis"},
		{"differential", "redis"},
		{"django", "redis"},
		{"faults", "rabbitmq"},
		{"faults", "redis"},
		{"pauses", "redis"},
		{"pools", "redis"},
		{"queues", "redis"},
		{"senders", "redis"},
		{"setup", "redis"},
		{"tasks", "redis"},
	} {
		t.Run(suite.file+"/"+suite.broker, func(t *testing.T) {
			t.Parallel()
			cmd := command(t, interpreter, "-m", "unittest", "-v", "test_"+suite.file)
			cmd.Dir = checkout(t, "e2e/sdk/celery")
			cmd.Env = []string{
				"PYTHONPATH=" + path, "PYTHONDONTWRITEBYTECODE=",
				"FAIRLEAD_BINARY=" + harness.Binary(t), "RIG_BROKER=" + suite.broker,
			}
			if out := output(t, cmd); strings.HasPrefix(out, "skipped:") {
				t.Skip(out)
			}
		})
	}
}

// interpreterWithCelery also tries Debian's interpreter, the only one that sees Debian's packages.
func interpreterWithCelery(t *testing.T) string {
	preferred := cmp.Or(os.Getenv("FAIRLEAD_PYTHON"), "python3")
	for _, python := range []string{preferred, "/usr/bin/python3"} {
		if exec.CommandContext(t.Context(), python, "-c", "import celery, redis").Run() == nil {
			return python
		}
	}
	t.Skip("Celery is not installed")
	return ""
}
