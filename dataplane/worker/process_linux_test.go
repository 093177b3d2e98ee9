package worker

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/fairlead/fairlead/dataplane/client"
)

// envRole has the test binary be another process: see roles.
const envRole = "FAIRLEAD_TEST_ROLE"

// roles are the helper processes that tests start.
func roles() map[string]func(context.Context) error {
	return map[string]func(context.Context) error{"victim": victim, "reaper": reaper}
}

func playRole(name string) int {
	ctx := context.Background() //nolint:forbidigo // this is a separate process
	if err := roles()[name](ctx); err != nil {
		fmt.Fprintln(os.Stdout, err)
		return 1
	}
	return 0
}

func role(t *testing.T, name string) *exec.Cmd {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), self)
	cmd.Env = append(os.Environ(), envRole+"="+name)
	return cmd
}

// victim runs programs that start others, prints the numbers of all, and waits to be killed.
func victim(ctx context.Context) error {
	h, err := Exec(ExecConfig{Shell: "sleep 600 & sleep 600 & wait"})
	if err != nil {
		return err
	}
	for range 3 {
		go func() { _, _ = h(ctx, execTask(client.Payload{})) }()
	}
	var pids []int
	// and the watcher
	if !poll(func() bool { pids = descendants(os.Getpid()); return len(pids) == 3*3+1 }) {
		return fmt.Errorf("there are %d processes", len(pids))
	}
	children.starting.Lock() // waits until the watcher knows every program
	fmt.Fprintln(os.Stdout, strings.Trim(fmt.Sprint(pids), "[]"))
	select {}
}

// poll waits up to 30 seconds for a condition.
func poll(so func() bool) bool {
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(30 * time.Second); time.Now().Before(end); <-tick.C {
		if so() {
			return true
		}
	}
	return false
}

// descendants returns the processes below one.
func descendants(of int) []int {
	children := make(map[int][]int)
	stats, _ := filepath.Glob("/proc/[0-9]*/stat")
	for _, name := range stats {
		stat, err := os.ReadFile(name)
		if err != nil {
			continue
		}
		_, rest, _ := strings.Cut(string(stat), ") ")
		parent, _ := strconv.Atoi(strings.Fields(rest)[1])
		pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(name)))
		children[parent] = append(children[parent], pid)
	}
	var list []int
	for next := children[of]; len(next) > 0; next = next[1:] {
		list = append(list, next[0])
		next = append(next, children[next[0]]...)
	}
	return list
}

// A worker's programs and their descendants do not outlive it, even if it is killed.
func TestNothingSurvivesAKilledWorker(t *testing.T) {
	cmd := role(t, "victim")
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	line, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = cmd.Wait()
	for s := range strings.FieldsSeq(line) {
		pid, err := strconv.Atoi(s)
		if err != nil {
			t.Fatal(line)
		}
		if !poll(func() bool { return !alive(pid) }) {
			t.Fatalf("process %d of %s is still there", pid, line)
		}
	}
}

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

func TestStartError(t *testing.T) {
	for err, unable := range map[error]bool{
		syscall.EMFILE: true, syscall.ENFILE: true, syscall.EAGAIN: true, syscall.ENOMEM: true,
		syscall.EACCES: true, syscall.EIO: true,
		syscall.E2BIG: false, errors.New("environment variable contains NUL"): false,
	} {
		out := outcomeOf(client.Payload{},
			startError(&os.PathError{Op: "fork/exec", Path: "x", Err: err}), nil,
			execTask(client.Payload{}))
		if (out.Verdict == VerdictRelease) != unable || (out.Unable != "") != unable ||
			errors.Is(startError(err), ErrUnable) != unable {
			t.Errorf("%v: %+v", err, out)
		}
	}
}

// A shell's exit code for a missing program uses no attempt, unless the program runs for other
// jobs.
func TestExecNotFoundCodes(t *testing.T) {
	h, err := Exec(ExecConfig{
		Shell: `case $FAIRLEAD_JOB_ID in good) ;; bad) no-such-program ;; worse) "" ;; esac`,
	})
	if err != nil {
		t.Fatal(err)
	}
	reg := NewRegistry()
	if err := reg.Add("op", h); err != nil {
		t.Fatal(err)
	}
	for i, step := range []struct {
		job  string
		want Verdict
	}{
		{"bad", VerdictRelease},
		{"bad", VerdictRelease}, // nothing ran since: it may be the worker
		{"worse", VerdictRelease},
		{"good", VerdictSuccess},
		{"bad", VerdictFailure},
		{"worse", VerdictFailure},
		{"bad", VerdictRelease}, // starts over
		{"good", VerdictSuccess},
		{"bad", VerdictFailure},
	} {
		task := execTask(client.Payload{})
		task.ID = step.job
		if out := Execute(t.Context(), reg, task); out.Verdict != step.want || out.Fatal {
			t.Errorf("%d: %+v", i, out)
		}
	}
}

func TestExecBlamesAJobOfANamedOperationAfterAnyOtherHasRun(t *testing.T) {
	h, err := Exec(ExecConfig{Shell: `[ $FAIRLEAD_OPERATION = mail ] || no-such-program`})
	if err != nil {
		t.Fatal(err)
	}
	reg := NewRegistry()
	if err := errors.Join(reg.Add("mail", h), reg.Add("report", h)); err != nil {
		t.Fatal(err)
	}

	var out Outcome
	for _, operation := range []string{"report", "mail", "report"} {
		task := execTask(client.Payload{})
		task.ID, task.Operation = operation, operation
		out = Execute(t.Context(), reg, task)
	}
	if out.Verdict != VerdictFailure {
		t.Errorf("the second attempt has the outcome %+v", out)
	}
}

func TestExecBlamesNoJobForAProgramThatOnlyItsOperationNeeds(t *testing.T) {
	h, err := Exec(ExecConfig{Shell: `[ $FAIRLEAD_OPERATION = video.probe ] || no-such-program`})
	if err != nil {
		t.Fatal(err)
	}
	reg := NewRegistry()
	if err := reg.Add("video.*", h); err != nil {
		t.Fatal(err)
	}

	for _, operation := range []string{"video.encode", "video.probe", "video.encode"} {
		task := execTask(client.Payload{})
		task.ID, task.Operation = operation, operation
		if out := Execute(t.Context(), reg, task); out.Verdict == VerdictFailure {
			t.Errorf("%s: %+v", operation, out)
		}
	}
}

// A service manager also signals the programs, possibly before the worker.
func TestExecExitsWithItsWorker(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		line    string
		drains  bool
		verdict Verdict
	}{
		"signal":            {"kill -TERM $$", true, VerdictRelease},
		"hangup":            {"kill -HUP $$", true, VerdictRelease},
		"exit code of one":  {"exit 143", true, VerdictRelease},
		"a failure":         {"exit 1", true, VerdictFailure},
		"killed":            {"kill -KILL $$", true, VerdictFailure},
		"signal, no drain":  {"kill -TERM $$", false, VerdictFailure},
		"success, all done": {"true", true, VerdictSuccess},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if name == "hangup" && signal.Ignored(syscall.SIGHUP) {
				t.Skip("the shell inherits that SIGHUP is ignored, as under nohup")
			}
			e := newShutdownSignals()
			if tt.drains {
				time.AfterFunc(100*time.Millisecond, func() { close(e.draining) })
			}
			out := runShell(context.WithValue(t.Context(), shutdownKey{}, e), t, tt.line,
				execTask(client.Payload{}))
			if out.Verdict != tt.verdict {
				t.Errorf("%+v", out)
			}
		})
	}
}
