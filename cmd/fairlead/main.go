// On macOS and Windows, SSL_CERT_FILE must not replace the system's authorities. Other tools often
// set it, while a company's authority is only in the system's store.
//go:debug x509sslcertoverrideplatform=0

package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"
	"time"

	_ "golang.org/x/crypto/x509roots/fallback" // for systems without CAs, such as the image

	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/root"
)

func main() { os.Exit(int(run())) }

func newApp() *root.App { return root.New(buildVersion()) }

// run is separate from main so that deferred calls run before the process exits.
func run() failure.Code {
	a := newApp()
	ctx, stop := interruptible(context.Background(), func() {
		if cleanup := a.OnForcedExit.Load(); cleanup != nil {
			(*cleanup)()
		}
		os.Exit(int(failure.Interrupted))
	})
	defer stop()
	return a.Execute(ctx, os.Args[1:])
}

// interruptible returns a context that SIGINT or SIGTERM cancels with the cause
// [failure.ErrInterrupted]. A second signal calls exit, for a user who does not want to wait for a
// graceful shutdown. stop ends the signal handling and waits for its goroutine.
func interruptible(parent context.Context, exit func()) (ctx context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(parent)
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	done, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		relaySignals(signals, done, func() { cancel(failure.ErrInterrupted) }, exit)
	}()
	return ctx, func() {
		signal.Stop(signals)
		close(done)
		<-ended
		cancel(nil)
	}
}

// signalEcho is how long further signals count as the first. A wrapper such as npm forwards a
// signal that the whole process group has already received.
const signalEcho = time.Second

// relaySignals calls interrupt for the first signal and exit for later ones, until done is closed.
func relaySignals(signals <-chan os.Signal, done <-chan struct{}, interrupt, exit func()) {
	var first time.Time
	for {
		select {
		case <-done:
			return
		case <-signals:
			if first.IsZero() {
				first = time.Now()
				interrupt()
			} else if time.Since(first) >= signalEcho {
				exit()
			}
		}
	}
}
