package launch

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

const childCommand = "child"

// TestMain lets the test binary act as a child process. The child prints a line, runs until it is
// stopped, and then appends its name to an optional file.
func TestMain(m *testing.M) {
	if len(os.Args) < 2 || os.Args[1] != childCommand {
		os.Exit(m.Run())
	}
	err := RunChild(context.Background(), os.Stdin, func(ctx context.Context, file string) error {
		fmt.Fprintln(os.Stderr, "last words")
		fmt.Println(os.Getenv("FAIRLEAD_TOKEN"))
		<-ctx.Done()
		if file == "" {
			return nil
		}
		before, _ := os.ReadFile(file) // the first child finds none
		return os.WriteFile(file, append(before, os.Getenv("NAME")...), 0o600)
	})
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// A child's unexpected exit aborts the group with its last output, unless the group is kept.
func TestKeptGroupOutlivesItsProcesses(t *testing.T) {
	t.Setenv("FAIRLEAD_TOKEN", "of another cluster")
	for name, kept := range map[string]bool{"running": false, "kept": true} {
		t.Run(name, func(t *testing.T) {
			ctx, abort := context.WithCancelCause(t.Context())
			defer abort(nil)
			g, lines := &Group{Logs: t.TempDir(), Abort: abort}, make(chan string, 2)
			line := func(b []byte) { lines <- string(b) }
			if err := g.Start(Child{Name: "one", Command: childCommand, Line: line}); err != nil {
				t.Fatal(err)
			}
			if token := <-lines; token != "" {
				t.Errorf("the child inherited the token %q", token)
			}
			if kept {
				g.Keep(time.Millisecond)
			}
			g.mu.Lock()
			first := g.running["one"]
			g.mu.Unlock()
			first.Kill()
			select {
			case <-lines:
			case <-ctx.Done():
			}
			cause := context.Cause(ctx)
			if (cause == nil) != kept || !kept && !strings.Contains(cause.Error(), "last words") {
				t.Errorf("aborted with %v", cause)
			}
			if err := g.Stop(); (err == nil) != kept {
				t.Errorf("stopped with %v", err)
			}
		})
	}
}

// Workers stop before servers, and neither Kill nor Stop counts as an unexpected end.
func TestStopOrder(t *testing.T) {
	g := &Group{Logs: t.TempDir(), Abort: func(err error) { t.Errorf("aborted: %v", err) }}
	file := filepath.Join(g.Logs, "order")
	for _, name := range []string{"server", "killed", "worker"} {
		err := g.Start(Child{
			Name: name, Command: childCommand, Instructions: file,
			Env: []string{"NAME=" + name + " "}, Worker: name == "worker",
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	g.Kill("killed")
	if err := g.Stop(); err != nil {
		t.Error(err)
	}
	if got := tail(file, quoteBytesMax); got != "worker server " {
		t.Errorf("they stopped in the order %q", got)
	}
}

func TestTailKeepsTheEnd(t *testing.T) {
	file := filepath.Join(t.TempDir(), "log")
	for text, want := range map[string]string{
		"": "", "end": "end", "four": "four", "at the end": "...\n end",
		"größe": "...\n\uFFFDße",
	} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := tail(file, 4); got != want {
			t.Errorf("the end of %q is %q, want %q", text, got, want)
		}
	}
}

func TestUntil(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ready := time.Now().Add(time.Hour)
		try := func(context.Context) error {
			if time.Now().Before(ready) {
				return io.EOF
			}
			return nil
		}
		if err := Until(t.Context(), time.Minute, time.Second, try); !errors.Is(err, io.EOF) {
			t.Errorf("after the timeout: %v", err)
		}
		ctx, cancel := context.WithCancelCause(t.Context())
		cancel(io.ErrClosedPipe)
		if err := Until(ctx, time.Minute, time.Second, try); !errors.Is(err, io.ErrClosedPipe) {
			t.Errorf("after cancellation: %v", err)
		}
		if err := Until(t.Context(), time.Hour, time.Second, try); err != nil {
			t.Errorf("within the timeout: %v", err)
		}
	})
}

// A child distinguishes a stop request from its parent's death, and cleans up only after the
// latter.
func TestRunChild(t *testing.T) {
	for name, tc := range map[string]struct {
		rest   string
		orphan bool
	}{
		"stop line":         {"stop\n", false},
		"end of input":      {"", true},
		"partial stop line": {"sto", true},
		"other word":        {"go\n", true},
	} {
		t.Run(name, func(t *testing.T) {
			scratch := filepath.Join(t.TempDir(), "scratch")
			if err := os.MkdirAll(scratch, 0o700); err != nil {
				t.Fatal(err)
			}
			first, err := json.Marshal(greeting[[]string]{[]string{"agent"}, scratch})
			if err != nil {
				t.Fatal(err)
			}
			failure := errors.New("on purpose")
			err = RunChild(t.Context(), strings.NewReader(string(first)+"\n"+tc.rest),
				func(ctx context.Context, args []string) error {
					<-ctx.Done()
					if errors.Is(context.Cause(ctx), errOrphaned) != tc.orphan {
						t.Errorf("the cause is %v", context.Cause(ctx))
					}
					if !slices.Equal(args, []string{"agent"}) {
						t.Errorf("arguments = %q, want agent", args)
					}
					return failure
				})
			if !errors.Is(err, failure) {
				t.Errorf("got %v, want the injected failure", err)
			}
			if _, err := os.Stat(scratch); os.IsNotExist(err) != tc.orphan {
				t.Errorf("the folder: %v", err)
			}
		})
	}
	for _, in := range []string{"", "\n", "stop\n", "{"} {
		err := RunChild(t.Context(), strings.NewReader(in), func(context.Context, []string) error {
			panic("it runs")
		})
		if err == nil || !strings.Contains(err.Error(), "is started by fairlead demo") {
			t.Errorf("%q was accepted as instructions: %v", in, err)
		}
	}
}
