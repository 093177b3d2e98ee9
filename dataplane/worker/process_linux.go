package worker

import (
	"errors"
	"os/exec"
	"syscall"

	"golang.org/x/sys/unix"
)

func ownGroup(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

// waitGroup waits for the program, calls ended, kills the rest of its process group and reaps it.
// Reaping comes last so that the group's ID cannot be reused while anything may still kill it.
func waitGroup(cmd *exec.Cmd, ended func()) error {
	for {
		err := unix.Waitid(unix.P_PID, cmd.Process.Pid, nil, unix.WEXITED|unix.WNOWAIT, nil)
		if !errors.Is(err, unix.EINTR) {
			break
		}
	}
	ended()
	signalGroup(cmd, syscall.SIGKILL)
	children.unwatch(cmd)

	defer children.forget(cmd)
	return cmd.Wait()
}
