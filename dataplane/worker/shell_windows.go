package worker

import (
	"os/exec"
	"syscall"
)

// keepQuotes passes a shell line as it was written. Package exec would put a backslash before each
// of its quotes, which cmd.exe does not remove.
func keepQuotes(cmd *exec.Cmd, line string) {
	if line != "" {
		cmd.SysProcAttr = &syscall.SysProcAttr{CmdLine: `cmd /C "` + line + `"`}
	}
}
