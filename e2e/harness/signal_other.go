//go:build !unix

package harness

import "syscall"

// This platform has no such signals: see NeedSignals.
const signalStop, signalContinue, signalTrace syscall.Signal = 0, 0, 0
