package worker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/fairlead/fairlead/dataplane/client"
)

func init() { roles["reaper"] = reaper }

// reaper is a subreaper, like process 1 of a container. Each of its programs leaves an orphan.
func reaper(ctx context.Context) error {
	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go ReapOrphans(ctx)
	h, err := Exec(ExecConfig{Shell: "sleep 600 & exit 3"})
	if err != nil {
		return err
	}
	var group sync.WaitGroup
	var mu sync.Mutex
	var wrong []error
	for range 8 {
		group.Go(func() {
			for range 5 {
				_, err := h(ctx, execTask(client.Payload{}))
				if err == nil || err.Error() != "exit status 3" {
					mu.Lock()
					wrong = append(wrong, fmt.Errorf("a program ended with %w", err))
					mu.Unlock()
				}
			}
		})
	}
	group.Wait()
	if !poll(func() bool { return len(zombies()) == 0 }) {
		wrong = append(wrong, fmt.Errorf("%d zombies are left", len(zombies())))
	}
	return errors.Join(wrong...)
}

// Process 1 reaps orphans, but never takes the exit status of its own programs.
func TestReapOrphans(t *testing.T) {
	t.Parallel()
	if out, err := role(t, "reaper").CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}

// A program that cannot be started is the worker's fault, and is looked for again with each job.
func TestExecUnable(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "job")
	write := func(text string, mode os.FileMode) func(*testing.T) {
		return func(t *testing.T) {
			t.Helper()
			if err := os.WriteFile(file, []byte(text), mode); err != nil {
				t.Fatal(err)
			}
			if err := os.Chmod(file, mode); err != nil {
				t.Fatal(err)
			}
		}
	}
	const script = "#!/bin/sh\necho done\n"
	h, err := Exec(ExecConfig{Command: []string{file}})
	if err != nil {
		t.Fatal(err)
	}
	reg := NewRegistry()
	if err := reg.Add("op", h); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		name   string
		do     func(*testing.T)
		unable string
	}{
		{"missing", func(*testing.T) {}, "no such file"},
		{"there", write(script, 0o755), ""},
		{"not executable", write(script, 0o644), "permission denied"},
		{"half written", write("\x7fELF\x02", 0o755), "exec format error"},
		{"without its interpreter", write("#!/no/such/shell\n", 0o755), "no such file"},
		{"there again", write(script, 0o755), ""},
		{
			"a folder", func(t *testing.T) { _ = os.Remove(file); _ = os.Mkdir(file, 0o755) },
			"is a directory",
		},
		{"gone", func(*testing.T) { _ = os.Remove(file) }, "no such file"},
	} {
		t.Run(step.name, func(t *testing.T) {
			step.do(t)
			out := Execute(t.Context(), reg, execTask(client.Payload{}))
			if step.unable == "" &&
				(out.Verdict != VerdictSuccess || string(out.Result.Body()) != "done\n") ||
				step.unable != "" &&
					(out.Verdict != VerdictRelease || !strings.Contains(out.Unable, step.unable)) {
				t.Errorf("%+v", out)
			}
		})
	}
	t.Run("written over while it runs", func(t *testing.T) {
		write("#!/bin/sh\necho 'exit 1' >>$0\n", 0o755)(t)
		out := Execute(t.Context(), reg, execTask(client.Payload{}))
		if out.Verdict != VerdictRelease || !strings.Contains(out.Unable, "replaced while it ran") {
			t.Errorf("%+v", out)
		}
		if out := Execute(t.Context(), reg, execTask(client.Payload{})); out.Verdict == VerdictSuccess {
			t.Errorf("%+v", out)
		}
		_ = os.Remove(file)
	})
	t.Run("being written", func(t *testing.T) {
		f, err := os.OpenFile(file, os.O_CREATE|os.O_WRONLY, 0o755)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		if _, err := io.WriteString(f, script); err != nil {
			t.Fatal(err)
		}
		out := Execute(t.Context(), reg, execTask(client.Payload{}))
		if !strings.Contains(out.Unable, "text file busy") {
			t.Errorf("%+v", out)
		}
	})
}
