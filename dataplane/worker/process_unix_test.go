//go:build unix

package worker

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
)

// envRole has the test binary be another process: see roles.
const envRole = "FAIRLEAD_TEST_ROLE"

// roles are the helper processes that tests start.
var roles = map[string]func(context.Context) error{"victim": victim}

func playRole(name string) int {
	ctx := context.Background() //nolint:forbidigo // this is a separate process
	if err := roles[name](ctx); err != nil {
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
	h, err := Exec(ExecConfig{Shell: "sleep 600 & a=$!; sleep 600 & echo $$ $a $! >>pids; wait"})
	if err != nil {
		return err
	}
	for range 3 {
		go func() { _, _ = h(ctx, execTask(client.Payload{})) }()
	}

	var pids []string
	allStarted := func() bool {
		text, _ := os.ReadFile("pids")
		pids = strings.Fields(string(text))
		return len(pids) == 3*3
	}
	if !poll(allStarted) {
		return fmt.Errorf("there are %d processes", len(pids))
	}

	children.starting.Lock() // waits until the watcher knows every program
	fmt.Fprintln(os.Stdout, strings.Join(pids, " "), children.watcher.cmd.Process.Pid)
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

// A worker's programs and their descendants do not outlive it, even if it is killed.
func TestNothingSurvivesAKilledWorker(t *testing.T) {
	cmd := role(t, "victim")
	cmd.Dir = t.TempDir()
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
