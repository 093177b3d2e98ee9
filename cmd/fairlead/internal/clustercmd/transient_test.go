package clustercmd

import (
	"context"
	"syscall"
	"testing"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
)

func TestResetIsTransientButInterruptIsNot(t *testing.T) {
	for cause, want := range map[error]bool{
		syscall.ECONNRESET: true, context.Canceled: false, failure.ErrInterrupted: false,
	} {
		if got := transient(connect.NewError(connect.CodeCanceled, cause)); got != want {
			t.Errorf("transient(%v) = %v, want %v", cause, got, want)
		}
	}
}
