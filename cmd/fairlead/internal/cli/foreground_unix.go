//go:build unix

package cli

import (
	"os"

	"golang.org/x/sys/unix"
)

// inForeground reports whether the process may read a terminal. The system stops a background
// process that tries, such as one that the timeout command runs.
func inForeground(terminal *os.File) bool {
	group, err := unix.IoctlGetInt(int(terminal.Fd()), unix.TIOCGPGRP)

	// The call fails if the terminal does not control the process, and then cannot stop it either.
	return err != nil || group == unix.Getpgrp()
}
