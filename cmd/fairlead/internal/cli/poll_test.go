package cli

import (
	"context"
	"errors"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
)

func TestPoll(t *testing.T) {
	errCall := errors.New("the call failed")
	for name, tc := range map[string]struct {
		check func(ctx context.Context, n int) (bool, error)
		took  time.Duration
		want  error
	}{
		"backs off": {
			check: func(_ context.Context, n int) (bool, error) { return n == 5, nil },
			took:  (1 + 2 + 3 + 3) * time.Second,
		},
		"fails": {
			check: func(context.Context, int) (bool, error) { return false, errCall },
			want:  errCall,
		},
		"times out between calls": {
			check: func(context.Context, int) (bool, error) { return false, nil },
			took:  time.Minute, want: ErrWaitTimeout,
		},
		"times out during a call": {
			check: func(ctx context.Context, _ int) (bool, error) {
				<-ctx.Done()
				return false, errCall
			},
			took: time.Minute, want: ErrWaitTimeout,
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := WithWaitTimeout(t.Context(), time.Minute)
			defer cancel()
			start, calls := time.Now(), 0
			poll := Poll{Interval: time.Second, IntervalMax: 3 * time.Second}
			err := poll.Until(ctx, func() (bool, error) {
				calls++
				return tc.check(ctx, calls)
			})
			if took := time.Since(start); !errors.Is(err, tc.want) || took != tc.took {
				t.Errorf("%s: got %v after %v, want %v after %v", name, err, took, tc.want, tc.took)
			}
		})
	}
}

func TestResetIsTransientButInterruptIsNot(t *testing.T) {
	for cause, want := range map[error]bool{
		syscall.ECONNRESET: true, context.Canceled: false, failure.ErrInterrupted: false,
	} {
		if got := Transient(connect.NewError(connect.CodeCanceled, cause)); got != want {
			t.Errorf("Transient(%v) = %v, want %v", cause, got, want)
		}
	}
}
