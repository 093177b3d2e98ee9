package main

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/fairlead/fairlead/cmd/fairlead/agent"
	"github.com/fairlead/fairlead/cmd/fairlead/agent/agentconfig"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/control/identity"
)

// At a terminal, any answer but yes declines, including the end of the input.
func TestConfirm(t *testing.T) {
	for answer, want := range map[string]failure.Code{
		"y\n": failure.OK, "YES\n": failure.OK, " yes": failure.OK, "n\n": failure.Refused,
		"\n": failure.Refused, "": failure.Refused, "yesterday\n": failure.Refused,
	} {
		a, _, stderr := fakeApp(answer)
		a.Interactive = true
		got := failure.OK
		if p := failure.Explain(a.Confirm(t.Context(), false, "Really?")); p != nil {
			got = p.Code
		}
		if got != want || stderr.String() != "Really? [y/N] " {
			t.Errorf("answer %q: exit code %d, want %d: %s", answer, got, want, stderr)
		}
	}
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(failure.ErrInterrupted)
	a, _, _ := fakeApp("")
	a.In, a.Interactive = blocked{}, true
	if err := a.Confirm(ctx, false, "Really?"); !errors.Is(err, failure.ErrInterrupted) {
		t.Errorf("error = %v, want ErrInterrupted", err)
	}
}

// blocked is a terminal that never gets input.
type blocked struct{}

func (blocked) Read([]byte) (int, error) { select {} }

// On SIGHUP an agent applies reloadable settings and logs the others. It keeps its configuration if
// the file is invalid.
func TestAgentReloads(t *testing.T) {
	inEmptyDir(t)
	write := func(text string) { writeFile(t, "agent.yaml", text) }
	const good = "agent:\n  name: gateway-1\n  role: gateway\n  control: [control-1:7700]\n"
	write(good)
	signals, logged := make(chan os.Signal, 1), &logWaiter{found: make(chan struct{}, 16)}
	a, _, stderr := fakeApp("")
	a.Err = logged
	a.Hangups = func() (<-chan os.Signal, func()) { return signals, func() {} }
	a.ServeAgent = func(ctx context.Context, run agent.ClusterConfig) error {
		if run.Agent.Name != "gateway-1" || run.Logger.Enabled(ctx, slog.LevelDebug) {
			t.Errorf("unexpected initial settings: %+v", run.Agent)
		}
		logged.want("configuration reload failed")
		write("agent: [\n")
		signals <- syscall.SIGHUP
		logged.await(t)
		write(strings.ReplaceAll(good, "control-1", "control-2") +
			"  log-level: debug\n  listen: :8800\n")
		signals <- syscall.SIGHUP
		next := <-run.Reload
		if next.Control[0] != "control-2:7700" || next.LogLevel != "debug" ||
			next.Listen != agentconfig.DefaultAgentListen {
			t.Errorf("unexpected reloaded settings: %+v", next)
		}
		if !run.Logger.Enabled(ctx, slog.LevelDebug) {
			t.Error("the level of the log has not changed")
		}
		return nil
	}
	code := a.Execute(t.Context(), []string{"agent", "--config", "agent.yaml"})
	if code != failure.OK {
		t.Errorf("exit code %d: %s", code, stderr)
	}
	if all := logged.String(); !strings.Contains(all, "key=agent.listen") {
		t.Errorf("the log does not name the key that needs a restart: %s", all)
	}
}

// An agent's fatal error is printed with a remedy.
func TestAgentErrorsHaveAFix(t *testing.T) {
	inEmptyDir(t)
	for name, c := range map[string]struct {
		err  error
		code failure.Code
		want string
	}{
		"no certificate": {
			&identity.FileError{Path: "x/ca.crt", Problem: "cannot be read"}, failure.Usage,
			"fairlead cluster prepare",
		},
		"port in use": {
			errors.New("listen tcp :7700: bind: address already in use"), failure.Failed,
			"--raft-listen",
		},
		"other error": {errors.New("boom"), failure.Failed, "boom"},
	} {
		t.Run(name, func(t *testing.T) {
			a, _, stderr := fakeApp("")
			a.Hangups = func() (<-chan os.Signal, func()) { return nil, func() {} }
			a.ServeAgent = func(context.Context, agent.ClusterConfig) error { return c.err }
			code := a.Execute(t.Context(), []string{
				"agent", "--name", "gateway-1", "--role", "gateway", "--control", "control-1:7700",
			})
			if code != c.code || !strings.Contains(stderr.String(), c.want) ||
				!strings.Contains(stderr.String(), "the agent gateway-1 stopped") {
				t.Errorf("exit code %d: %s", code, stderr)
			}
		})
	}
}

// A wait for a cell times out with the command that resumes it. An interrupt does not stop the
// drain.
func TestWaitsAreBounded(t *testing.T) {
	f := useFakeServer(t)
	f.cluster.cells[0].Load.Jobs = 1e9
	args := []string{"cell", "drain", "cell-a", "--wait", "--interval", "10ms"}
	timedOut := runCommand(t, append(args, "--wait-timeout", "50ms")...)
	timedOut.want(failure.TimedOut, "keep waiting with: fairlead cell drain")
	ctx, cancel := context.WithCancelCause(t.Context())
	limited, stop := context.WithTimeout(t.Context(), awaitMax)
	defer stop()
	a, _, stderr := fakeApp("")
	code := make(chan failure.Code, 1)
	polls := f.count("GetCell")
	go func() { code <- a.Execute(ctx, args) }()
	if err := f.awaitCalls(limited, "GetCell", polls+2); err != nil {
		t.Fatal(err)
	}
	cancel(failure.ErrInterrupted)
	got := <-code
	if got != failure.Interrupted ||
		!strings.Contains(stderr.String(), "The operation continues. Keep waiting with") {
		t.Errorf("exit code %d: %s", got, stderr)
	}
}

// A long save reports the bytes received, in place on a terminal.
func TestSnapshotSaveReportsProgress(t *testing.T) {
	useFakeServer(t)
	a, _, stderr := fakeApp("")
	a.Interactive = true
	a.Now = fastClock()
	code := a.Execute(t.Context(), []string{"cluster", "snapshot", "save", "x.snap"})
	if code != failure.OK ||
		!strings.Contains(stderr.String(), "\r\x1b[Ksave the state of control: 5B") {
		t.Errorf("exit code %d: %q", code, stderr)
	}
}
