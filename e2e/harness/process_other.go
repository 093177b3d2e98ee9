//go:build !linux

package harness

import "syscall"

// Only Linux can kill a process when its parent dies.
func dieWithParent() *syscall.SysProcAttr { return nil }
