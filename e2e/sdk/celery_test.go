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
	interpreter := interpreterWith(t, "celery, redis")

	// .ci/celery selects another version of Celery through the inherited path.
	paths := []string{checkout(t, "dataplane/python/src"), checkout(t, "dataplane/python/tests")}
	paths = append(paths, filepath.SplitList(os.Getenv("PYTHONPATH"))...)
	path := strings.Join(paths, string(os.PathListSeparator))

	variants := map[string][]string{
		"redis":    {"RIG_BROKER=redis"},
		"rabbitmq": {"RIG_BROKER=rabbitmq"},
		"spawn":    {"RIG_BROKER=redis", "RIG_START_METHOD=spawn"},
	}
	for _, suite := range []struct{ tests, variant string }{
		{"beat", "redis"},
		{"deploys", "redis"},
		{"differential", "redis"},
		{"django", "redis"},
		{"faults", "rabbitmq"},
		{"faults", "redis"},
		{"pauses", "redis"},
		{"pools", "redis"},
		{"pools.Pools.test_prefork", "spawn"},
		{"queues", "redis"},
		{"senders", "redis"},
		{"setup", "redis"},
		{"spawn", "spawn"},
		{"tasks", "redis"},
		{"tasks", "spawn"},
		{"unanswered", "redis"},
	} {
		t.Run(suite.tests+"/"+suite.variant, func(t *testing.T) {
			t.Parallel()
			cmd := command(t, interpreter, "-m", "unittest", "-v", "test_"+suite.tests)
			cmd.Dir = checkout(t, "e2e/sdk/celery")
			cmd.Env = append([]string{
				"PYTHONPATH=" + path, "PYTHONDONTWRITEBYTECODE=",
				"FAIRLEAD_BINARY=" + harness.Binary(t),
			}, variants[suite.variant]...)
			if out := output(t, cmd); strings.HasPrefix(out, "skipped:") {
				t.Skip(out)
			}
		})
	}
}

// interpreterWith also tries Debian's interpreter, the only one that sees Debian's packages.
func interpreterWith(t *testing.T, modules string) string {
	preferred := cmp.Or(os.Getenv("FAIRLEAD_PYTHON"), "python3")
	for _, python := range []string{preferred, "/usr/bin/python3"} {
		if exec.CommandContext(t.Context(), python, "-c", "import "+modules).Run() == nil {
			return python
		}
	}
	t.Skipf("Python cannot import %s", modules)
	return ""
}
