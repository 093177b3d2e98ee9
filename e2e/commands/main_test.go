// Package commands tests the real binary and server from outside. They accept valid input, and
// reject invalid input with an error that names the field, the limit and the remedy.
//
// The RPC tests and a fuzz test use every protocol, and raw bytes, against a server in process. The
// scripts in testdata run commands against `fairlead dev`, and also cover a job's life, every
// output format and every exit code.
package commands

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/fairlead/fairlead/cmd/fairlead/agent"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
)

func TestMain(m *testing.M) {
	harness.SetParallel(4)
	code := harness.Main(m, nil)
	if err := shared.close(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = max(code, 1)
	}
	os.Exit(code)
}

// shared is the in-process server. The first test that needs it starts it.
var shared inProcess

type inProcess struct {
	once  sync.Once
	dir   string
	agent *agent.Agent
	err   error
}

// start returns the server of this process, with the tenants acme and globex.
func (s *inProcess) start(tb testing.TB) *agent.Agent {
	tb.Helper()
	s.once.Do(func() {
		//nolint:usetesting // it outlives the test that starts it
		s.dir, s.err = os.MkdirTemp("", "fairlead-e2e-cli-")
		if s.err != nil {
			return
		}
		cfg := agent.DefaultConfig(filepath.Join(s.dir, "state"), "127.0.0.1:0")
		cfg.SampleTenants = []string{"acme", "globex"}
		cfg.Logger = slog.New(slog.DiscardHandler)
		// The server outlives the test that starts it.
		s.agent, s.err = agent.Start(context.WithoutCancel(tb.Context()), cfg)
	})
	if s.err != nil {
		tb.Fatal(s.err)
	}
	return s.agent
}

func (s *inProcess) close() error {
	var err error
	if s.agent != nil {
		err = s.agent.Close()
	}
	if s.dir != "" {
		err = errors.Join(err, os.RemoveAll(s.dir))
	}
	return err
}

// token returns the secret of one of the server's own keys: admin, worker, or a tenant's name.
func token(tb testing.TB, a *agent.Agent, name string) client.Token {
	tb.Helper()
	for _, k := range a.Credentials().Keys {
		if k.Name == name {
			return client.Token(k.Secret)
		}
	}
	tb.Fatalf("the server has no key %q", name)
	return ""
}
