package cli

import (
	"context"
	"os/signal"
	"syscall"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
)

// InterruptOnHangup returns a context that SIGHUP cancels as SIGINT would, until stop is called. It
// is for commands that must clean up when their terminal closes. Under nohup, SIGHUP stays ignored.
func InterruptOnHangup(parent context.Context) (ctx context.Context, stop func()) {
	if signal.Ignored(syscall.SIGHUP) {
		return parent, func() {}
	}
	ctx, cancel := context.WithCancelCause(parent)
	hungUp, unsubscribe := signal.NotifyContext(context.WithoutCancel(parent), syscall.SIGHUP)
	context.AfterFunc(hungUp, func() { cancel(failure.ErrInterrupted) })
	return ctx, func() {
		cancel(nil)
		unsubscribe()
	}
}
