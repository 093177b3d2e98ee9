package main

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
)

// TestInterruptible sends this process a signal, which cancels the context with its cause.
func TestInterruptible(t *testing.T) {
	// Without a subscriber, a late signal would kill the test.
	guard := make(chan os.Signal, 2)
	signal.Notify(guard, os.Interrupt, syscall.SIGTERM)
	defer signal.Stop(guard)
	for _, first := range []os.Signal{os.Interrupt, syscall.SIGTERM} {
		exited := make(chan struct{}, 1)
		ctx, stop := interruptible(t.Context(), func() { exited <- struct{}{} })
		self, err := os.FindProcess(os.Getpid())
		if err != nil {
			t.Fatal(err)
		}
		if err := self.Signal(first); err != nil {
			t.Skipf("this system cannot signal itself: %v", err)
		}
		<-ctx.Done()
		if !errors.Is(context.Cause(ctx), failure.ErrInterrupted) {
			t.Errorf("the cause is %v", context.Cause(ctx))
		}
		if len(exited) > 0 {
			t.Error("the first signal forced an exit")
		}
		stop()
	}
	ctx, stop := interruptible(t.Context(), func() {
		t.Error("the process exited without a signal")
	})
	stop()
	if ctx.Err() == nil {
		t.Error("stop did not cancel the context")
	}
}

func TestRepeatedSignalCountsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		signals, calls := make(chan os.Signal), make(chan string, 4)
		go relaySignals(signals, t.Context().Done(),
			func() { calls <- "interrupt" }, func() { calls <- "exit" })
		for _, want := range []string{"interrupt", "", "exit"} {
			signals <- syscall.SIGTERM
			synctest.Wait()
			got := ""
			if len(calls) > 0 {
				got = <-calls
			}
			if got != want {
				t.Fatalf("got %q, want %q", got, want)
			}
			time.Sleep(signalEcho / 2)
		}
	})
}
