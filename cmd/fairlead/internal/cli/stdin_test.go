package cli

import (
	"context"
	"errors"
	"io"
	"testing"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
)

// A blocked read ends with the context.
func TestContextReader(t *testing.T) {
	from, to := io.Pipe()
	defer to.Close()
	ctx, cancel := context.WithCancelCause(t.Context())
	r := ContextReader(ctx, from)
	go func() {
		if _, err := to.Write([]byte("abc")); err != nil {
			t.Error(err)
		}
	}()
	got := make([]byte, 3)
	if _, err := io.ReadFull(r, got); err != nil || string(got) != "abc" {
		t.Fatalf("read %q, %v", got, err)
	}
	cancel(failure.ErrInterrupted) // unread input would be discarded by the interrupt
	rest, err := io.ReadAll(r)
	if len(rest) > 0 || !errors.Is(err, failure.ErrInterrupted) {
		t.Errorf("then read %q, %v", rest, err)
	}
	if code := failure.Explain(err).Code; code != failure.Interrupted {
		t.Errorf("exit code = %d, want Interrupted", code)
	}
}
