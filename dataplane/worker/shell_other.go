//go:build !windows

package worker

import "os/exec"

// keepQuotes does nothing, because only Windows joins a program's arguments into one line.
func keepQuotes(*exec.Cmd, string) {}
