package crash

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
)

// A test runner that is killed leaves neither its server nor that server's files.
func TestEphemeralEndsWithItsParent(t *testing.T) {
	t.Parallel()
	tmp := t.TempDir()
	cmd := exec.CommandContext(context.WithoutCancel(t.Context()),
		"sh", "-c", `"$0" dev --ephemeral -o json & wait`, harness.Binary(t))
	cmd.Dir, cmd.Env = tmp, []string{"TMPDIR=" + tmp}
	read, write, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stdout = write
	runner := harness.Start(t, "a test runner", cmd)
	var ready struct {
		Addr string
		Keys []struct{ Tenant, Secret string }
	}
	err = errors.Join(write.Close(), json.NewDecoder(read).Decode(&ready), read.Close())
	if err != nil {
		t.Fatal(err)
	}
	cfg := client.Config{Addr: ready.Addr}
	for _, key := range ready.Keys {
		if key.Tenant != "" {
			cfg.Token = client.Token(key.Secret)
		}
	}
	c, err := client.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Submit(t.Context(), client.Job{Operation: "op"}); err != nil {
		t.Fatal(err)
	}
	empty := func() bool {
		left, err := os.ReadDir(tmp)
		return err == nil && len(left) == 0
	}
	if empty() {
		t.Fatal("its state is not in TMPDIR")
	}
	if err := runner.Signal(syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	harness.Eventually(t, time.Minute, "the state directory is gone", empty)
}
