//go:build unix

package harness

import "syscall"

const signalStop, signalContinue, signalTrace = syscall.SIGSTOP, syscall.SIGCONT, syscall.SIGUSR1
