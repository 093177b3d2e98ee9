//go:build !unix

package worker

import (
	"context"
	"os"
	"os/exec"
	"strconv"
	"time"
)

func shellCommand(line string) []string { return []string{"cmd", "/C", line} }

func ownGroup(*exec.Cmd) {}

func stoppedBySignal(*os.ProcessState) bool { return false } // there are no signals

// children starts the programs of this process.
var children childTable

type childTable struct{}

func (childTable) start(cmd *exec.Cmd) error { return cmd.Start() }

// terminate kills the program if ctx ends before stopped is closed. This platform has no signal for
// a graceful stop.
func terminate(ctx context.Context, cmd *exec.Cmd, _ time.Duration, stopped <-chan struct{}) {
	select {
	case <-stopped:
	case <-ctx.Done():
		killTree(context.WithoutCancel(ctx), cmd.Process)
	}
}

// killTreeTimeout limits how long the system may take to kill a program's descendants.
const killTreeTimeout = 10 * time.Second

// killTree kills a process and its descendants. A shell line's program is a child of the shell, and
// would otherwise keep running beside the job's next attempt.
func killTree(ctx context.Context, process *os.Process) {
	ctx, cancel := context.WithTimeout(ctx, killTreeTimeout)
	defer cancel()

	// The open handle keeps Windows from giving the ID to another process.
	_ = process.WithHandle(func(uintptr) {
		_ = exec.CommandContext(ctx, "taskkill", "/F", "/T", "/PID", strconv.Itoa(process.Pid)).Run()
	})
	_ = process.Kill() // in case taskkill is missing
}

// waitGroup waits for the program and calls ended.
func waitGroup(cmd *exec.Cmd, ended func()) error {
	err := cmd.Wait()
	ended()
	return err
}
