//go:build unix

package harness

import "syscall"

const signalStop, signalContinue = syscall.SIGSTOP, syscall.SIGCONT
