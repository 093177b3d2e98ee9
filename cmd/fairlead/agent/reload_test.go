package agent

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/cmd/fairlead/agent/agentconfig"
	"github.com/fairlead/fairlead/control/identity"
)

// An operator reads the last line of the log to see whether a new certificate is in use.
func TestFailedReloadIsNotLoggedAsDone(t *testing.T) {
	t.Parallel()
	c := newNamedCluster(t)
	log, err := os.Create(filepath.Join(c.dir, "log"))
	check(t, err)
	t.Cleanup(func() { check(t, log.Close()) })
	cfg, reloads := c.config("gateway-1"), make(chan agentconfig.Agent)
	cfg.Logger, cfg.Reload = slog.New(slog.NewTextHandler(log, nil)), reloads
	c.run(cfg)

	reloads <- cfg.Agent
	reloads <- cfg.Agent // is received once the first reload has finished
	check(t, os.WriteFile(filepath.Join(cfg.Agent.TLSDir, identity.CertFile), []byte("x"), 0o600))
	reloads <- cfg.Agent
	c.stop["gateway-1"]()

	text, err := os.ReadFile(log.Name())
	check(t, err)
	const done = "certificate and gossip keys reloaded"
	before, after, failed := strings.Cut(string(text), "certificate reload failed")
	if !failed || !strings.Contains(before, done) || strings.Contains(after, done) {
		t.Errorf("want %q before the failure and not after it, got:\n%s", done, text)
	}
}
