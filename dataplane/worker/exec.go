package worker

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
	"unicode/utf8"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/client"
)

// Exit codes with a special meaning. Any other nonzero code is a failure, subject to the job's
// retry policy.
const (
	// ExitNotExecutable and ExitNotFound are the POSIX codes that a shell, env, xargs or timeout
	// returns when it cannot run a program. See [Exec] for how they are handled.
	ExitNotExecutable = 126
	ExitNotFound      = 127

	ExitTemporary = 75  // EX_TEMPFAIL in sysexits: a temporary failure, retried by the job's policy
	ExitYield     = 99  // the job gives its slot back, if it has a checkpoint or a wait
	ExitFatal     = 100 // a permanent failure, as in qmail
)

const (
	// envUsageFile names the file to which a program writes its resource usage.
	envUsageFile = "FAIRLEAD_USAGE_FILE"
	// KillGraceDefault is how long a program has between SIGTERM and SIGKILL.
	KillGraceDefault = 5 * time.Second
	stderrBytesMax   = 8 << 10 // the tail is kept
	// pipeGrace is how long output is waited for once the program and its group are gone: only a
	// process that left the group can still hold the pipe.
	pipeGrace = 2 * time.Second
)

// ExecConfig configures the program that [Exec] runs.
type ExecConfig struct {
	// Command is the program and its arguments. It cannot be combined with Shell.
	Command []string
	// Shell is a command line for /bin/sh -c.
	Shell string
	// Env is added to the worker's environment, as NAME=value.
	Env []string
	// Dir is the working directory; the worker's when empty.
	Dir string
	// KillGrace is how long a program has to end after SIGTERM before SIGKILL; 5 s by default.
	KillGrace time.Duration
}

// Exec returns a handler that runs a program for each attempt. It returns a *[cell.FieldError] if
// cfg names no program. The program is looked up again for each job.
//
// The program reads the payload from standard input. Exit code 0 means success, and standard output
// becomes the result: JSON if it is a JSON document, text if it is UTF-8, and bytes otherwise.
// Empty output means no result, and more than [ResultBytesHard] is not stored. Any other exit
// code is a failure whose message is the tail of standard error; [ExitFatal] prevents retries.
// Death by a signal is also a failure. The exception is SIGTERM, SIGINT or SIGHUP, or the matching
// exit code, while the worker is shutting down too, as under systemd: the job is then released.
//
// Standard output and standard error are also the attempt's log (see [Task.Logger]). They are
// separate pipes, so a line of standard output can appear before an earlier line of standard error.
// On Unix the reverse does not happen.
//
// Some failures count against the worker instead of the job (see [Unable]): the program cannot
// start because it is missing, is being replaced or the system lacks resources; its file was
// replaced during a failed attempt; or it exits with 126 or 127, which programs must not use for
// their own failures. Those two codes count against a job only if it gets one again on this worker
// after the program has run other jobs. Under a prefix, those must be of the same operation,
// unless no worker has run it.
//
// The program may report resource usage in the file named by FAIRLEAD_USAGE_FILE, one resource per
// line, such as tokens=812 (see [Use]). Invalid lines are ignored and logged.
//
// The file named by FAIRLEAD_CHECKPOINT_FILE holds the job's last checkpoint, if it has one. What
// the program writes there is stored about once a second and when it exits; see [Task.Checkpoint].
// The file named by FAIRLEAD_YIELD_FILE exists while the job is asked to yield, which the program
// does by exiting with [ExitYield]. A program that fails or yields with a checkpoint above
// [CheckpointBytesMax] fails its job permanently.
//
// To wait (see [Task.Wait]), the program writes a Wait message as JSON to the file named by
// FAIRLEAD_WAIT_FILE, and exits with [ExitYield]. Later runs get the last WaitRecord as JSON in
// FAIRLEAD_LAST_WAIT. An invalid wait, or a wait with exit code 0, fails the job permanently.
//
// The program inherits the worker's environment except FAIRLEAD_TOKEN. Where known, it also gets
// FAIRLEAD_JOB_ID, FAIRLEAD_OPERATION, FAIRLEAD_TENANT, FAIRLEAD_CLASS, FAIRLEAD_ATTEMPT,
// FAIRLEAD_DEADLINE (when the attempt will be stopped, in RFC 3339), TRACEPARENT and, for a
// scheduled job, FAIRLEAD_FIRE_TIME. A job of a batch gets FAIRLEAD_BATCH_ID and
// FAIRLEAD_BATCH_PARENT; see [Task.Child]. A job of a sequence gets FAIRLEAD_SEQUENCE.
//
// On Unix the program runs in its own process group. When the context ends, the group gets SIGTERM,
// and then SIGKILL after KillGrace or immediately after [Worker.Halt]. Processes left in the group
// are killed when the program exits. One small shell kills all groups if the worker dies, even by
// SIGKILL. Without /bin/sh, Linux still kills the program itself.
func Exec(cfg ExecConfig) (HandlerFunc, error) {
	argv := slices.Clone(cfg.Command)
	switch {
	case len(argv) > 0 && cfg.Shell != "":
		return nil, cell.Invalidf("exec", "give one of them", "has both a command and a shell line")
	case cfg.Shell != "":
		argv = shellCommand(cfg.Shell)
	case len(argv) == 0 || argv[0] == "":
		return nil, cell.Invalidf("exec", "give a command", "names no program")
	}

	if cfg.KillGrace < 0 {
		return nil, cell.Invalidf("kill_grace", "leave it 0 for 5 s",
			"is %v, below 0", cfg.KillGrace)
	}

	cfg.KillGrace = cmp.Or(cfg.KillGrace, KillGraceDefault)
	p := &program{cfg: cfg, argv: argv, env: append(inheritedEnv(os.Environ()), cfg.Env...)}
	return p.run, nil
}

// program runs one process per attempt.
type program struct {
	cfg  ExecConfig
	argv []string
	env  []string

	mu sync.Mutex
	// ran counts the attempts that did not exit with 126 or 127, for each operation that has had one
	// that did, and for anyOperation. suspects has the jobs that did, with their count at that time.
	ran, suspects map[string]int64
}

func (p *program) run(ctx context.Context, task *Task) (client.Payload, error) {
	stdout, stderr := &headBuffer{max: ResultBytesHard}, &tailBuffer{max: stderrBytesMax}
	used := newUsageFile()
	defer used.finish(ctx)

	// A stopping program's usage still counts.
	stopUsage := background(context.WithoutCancel(ctx), used.watch)
	defer stopUsage()
	path, err := exec.LookPath(p.argv[0])
	if err != nil && !errors.Is(err, exec.ErrDot) {
		return client.Payload{}, unableBecause(causeWorker, fmt.Errorf("start: %w", err))
	}

	before, _ := os.Stat(path) // starting the program reports any error
	files, err := newCheckpointFiles(task)
	if err != nil {
		return client.Payload{}, unableBecause(causeWorker, err)
	}
	defer files.remove()

	cmd := &exec.Cmd{
		Path: path, Args: p.argv, Dir: p.cfg.Dir,
		Env:       slices.Concat(p.env, taskEnv(ctx, task), used.env(), files.env()),
		Stdin:     bytes.NewReader(task.Payload.Body()),
		WaitDelay: pipeGrace,
	}
	output, err := connectOutput(cmd,
		io.MultiWriter(stdout, task.LogWriter()), io.MultiWriter(stderr, task.LogWriter()))
	if err != nil {
		return client.Payload{}, startError(err)
	}

	ownGroup(cmd)
	keepQuotes(cmd, p.cfg.Shell)

	// The parent-death signal fires when the starting thread exits, so keep the thread.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := children.start(cmd); err != nil {
		output.close()
		return client.Payload{}, startError(err)
	}

	stopped := make(chan struct{})
	var killer sync.WaitGroup
	killer.Go(func() { terminate(ctx, cmd, p.cfg.KillGrace, stopped) })
	stopWatching := background(ctx, files.watch)
	err = waitGroup(cmd, func() {
		close(stopped)
		killer.Wait()
		output.exited()
	})
	output.close()
	stopWatching()
	files.read()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && ctx.Err() == nil &&
		stoppedBySignal(exit.ProcessState) && drains(ctx) {
		return client.Payload{}, errStoppedWithWorker
	}

	out, err := p.result(task, err, stdout, stderr)
	if err != nil && ctx.Err() == nil && !isOutcomeError(err) && replaced(path, before) {
		err = fmt.Errorf("the program was replaced while it ran: %w", err)
		return client.Payload{}, unableMidway(err)
	}
	return out, files.outcome(cmd.ProcessState.ExitCode(), err)
}

// replaced reports whether a program's file was replaced or modified, which can break a shell that
// is reading it as a script.
func replaced(path string, before os.FileInfo) bool {
	now, err := os.Stat(path)
	return before != nil && (err != nil || !os.SameFile(before, now) ||
		!before.ModTime().Equal(now.ModTime()) || before.Size() != now.Size())
}

// startError attributes a failure to start to the worker or the job. A job can cause one only by
// making the environment too large.
func startError(err error) error {
	errno, ok := errors.AsType[syscall.Errno](err)
	err = fmt.Errorf("start: %w", err)
	if ok && errno != syscall.E2BIG {
		return unableBecause(causeWorker, err)
	}
	return err
}

// signalSkew is how much later than its programs a worker may receive a shutdown signal.
const signalSkew = time.Second

// drains reports whether the worker is draining or starts to within signalSkew.
func drains(ctx context.Context) bool {
	draining := shutdownSignalsOf(ctx).draining
	if draining == nil {
		return false
	}
	select {
	case <-draining:
		return true
	case <-time.After(signalSkew):
		return false
	case <-ctx.Done():
		return false
	}
}

// suspectsMax limits the jobs that are remembered for their exit code.
const suspectsMax = 1_000

// anyOperation is the key under which the attempts of all operations are counted.
const anyOperation = ""

// missing reports whether an exit code means that the program could not be run. If the program runs
// for other jobs, a repeated code is attributed to the job. Under a prefix, other operations prove
// nothing, because a script may call a different program for each. They do count if no worker has
// run the job's operation, because a misspelled job would otherwise never fail.
func (p *program) missing(task *Task, code int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()

	if code != ExitNotExecutable && code != ExitNotFound {
		for _, scope := range []string{anyOperation, task.Operation} {
			if _, counted := p.ran[scope]; counted {
				p.ran[scope]++
			}
		}
		delete(p.suspects, task.ID)
		return false
	}

	scope := anyOperation
	if task.viaPrefix && !task.unproven {
		scope = task.Operation
	}
	ran := p.ran[scope]
	if before, again := p.suspects[task.ID]; again && ran > before {
		delete(p.suspects, task.ID)
		return false
	}

	if p.suspects == nil || max(len(p.suspects), len(p.ran)) >= suspectsMax {
		p.ran, p.suspects = map[string]int64{}, map[string]int64{}
	}
	p.ran[scope], p.suspects[task.ID] = ran, ran
	return true
}

func (p *program) result(
	task *Task, err error, stdout *headBuffer, stderr *tailBuffer,
) (client.Payload, error) {
	exit, exited := errors.AsType[*exec.ExitError](err)
	code := 0
	if exited {
		code = exit.ExitCode()
	}

	missing := p.missing(task, code)
	if exited {
		failure := withStderr(errors.New(exit.String()), stderr)
		if missing {
			return client.Payload{}, unableMidway(failure)
		}
		if exit.ExitCode() == ExitFatal {
			return client.Payload{}, Fatal(failure)
		}
		return client.Payload{}, failure
	}

	if err != nil && !errors.Is(err, exec.ErrWaitDelay) { // the program itself had succeeded
		return client.Payload{}, withStderr(err, stderr)
	}
	if stdout.total > ResultBytesHard {
		return resultError(fmt.Sprintf("standard output has %d bytes, but the limit is %d: "+
			"store the result elsewhere and print a reference", stdout.total, ResultBytesHard)), nil
	}
	return outputPayload(stdout.kept), nil
}

func outputPayload(out []byte) client.Payload {
	switch {
	case len(out) == 0:
		return client.Payload{}
	case json.Valid(out) && utf8.Valid(out):
		return client.JSON(json.RawMessage(out))
	default:
		return textPayload(out)
	}
}

// textPayload keeps data byte for byte, and marks it as text if it is.
func textPayload(data []byte) client.Payload {
	if utf8.Valid(data) {
		return client.Bytes("text/plain; charset=utf-8", data)
	}
	return client.Bytes("", data)
}

func withStderr(err error, stderr *tailBuffer) error {
	text := strings.TrimSpace(strings.ToValidUTF8(string(stderr.bytes()), "\uFFFD"))
	if text == "" {
		return err
	}
	// Keep the tail of standard error, which is the most useful part. clip would keep the head.
	if left := ErrorBytesMax - len(err.Error()) - len(": "); len(text) > left {
		text = strings.ToValidUTF8(text[len(text)-max(0, left):], "")
	}
	return fmt.Errorf("%w: %s", err, text)
}

// inheritedEnv returns env without Fairlead's API keys and the variables set per attempt.
func inheritedEnv(env []string) []string {
	return slices.DeleteFunc(slices.Clone(env), func(s string) bool {
		name, _, _ := strings.Cut(s, "=")
		switch name {
		case "FAIRLEAD_TOKEN", "FAIRLEAD_JOB_ID", "FAIRLEAD_OPERATION", "FAIRLEAD_TENANT",
			"FAIRLEAD_CLASS", "FAIRLEAD_ATTEMPT", "FAIRLEAD_BATCH_ID", "FAIRLEAD_BATCH_PARENT",
			"FAIRLEAD_DEADLINE", "FAIRLEAD_FIRE_TIME", envUsageFile, envCheckpointFile,
			envYieldFile, envWaitFile, envLastWait, "FAIRLEAD_SEQUENCE", "TRACEPARENT",
			"FAIRLEAD_SERVER_FIRST_ADMIN_KEY":
			return true
		default:
			return false
		}
	})
}

func taskEnv(ctx context.Context, task *Task) []string {
	env := []string{
		"FAIRLEAD_JOB_ID=" + task.ID,
		"FAIRLEAD_OPERATION=" + task.Operation,
		"FAIRLEAD_ATTEMPT=" + strconv.Itoa(task.Attempt),
	}
	if task.BatchID != "" {
		env = append(env, "FAIRLEAD_BATCH_ID="+task.BatchID,
			"FAIRLEAD_BATCH_PARENT="+string(task.BatchParent))
	}

	addIfSet := func(name, value string) {
		if value != "" {
			env = append(env, name+"="+value)
		}
	}
	addIfSet("FAIRLEAD_SEQUENCE", task.Sequence)
	addIfSet(envLastWait, lastWaitJSON(task))
	addIfSet("FAIRLEAD_TENANT", task.Tenant)
	addIfSet("FAIRLEAD_FIRE_TIME", task.Labels["fairlead.fire-time"])
	addIfSet("TRACEPARENT", task.Traceparent)
	if task.Class.Valid() {
		addIfSet("FAIRLEAD_CLASS", task.Class.String())
	}
	if deadline, ok := ctx.Deadline(); ok {
		addIfSet("FAIRLEAD_DEADLINE", deadline.UTC().Format(time.RFC3339Nano))
	}
	return env
}

// headBuffer keeps the first max bytes and counts the rest, so that a program with too much output
// does not block.
type headBuffer struct {
	kept  []byte
	max   int
	total int64
}

func (b *headBuffer) Write(p []byte) (int, error) {
	b.total += int64(len(p))
	b.kept = append(b.kept, p[:min(len(p), b.max-len(b.kept))]...)
	return len(p), nil
}
