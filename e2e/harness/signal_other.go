//go:build !unix

package harness

import "syscall"

// This platform has no such signals: see NeedSignals.
const signalStop, signalContinue syscall.Signal = 0, 0
