//go:build unix

package worker

import (
	"os/exec"
	"syscall"
	"testing"
)

// The program whose start reveals that the watcher has died needs a watcher too, and so do the
// programs that are already running.
func TestKilledWatcherIsReplacedAtOnce(t *testing.T) {
	table := &childTable{own: map[int]bool{}}
	start := func() *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), "sleep", "600")
		cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
		if err := table.start(cmd); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = cmd.Wait() })
		return cmd
	}

	earlier := start()
	table.watcher.end()
	later := start()
	if table.watcher == nil {
		t.Fatal("the programs run without a watcher")
	}

	_ = table.watcher.pipe.Close() // as when the worker dies
	_ = table.watcher.cmd.Wait()
	for _, cmd := range []*exec.Cmd{earlier, later} {
		_ = cmd.Process.Signal(syscall.SIGTERM) // so that a survivor does not block the test
		_ = cmd.Wait()
		if status, _ := cmd.ProcessState.Sys().(syscall.WaitStatus); status.Signal() != syscall.SIGKILL {
			t.Errorf("a program survived the worker: %v", cmd.ProcessState)
		}
	}
}
