package cli

import (
	"context"
	"fmt"
	"io"
	"os"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
)

// readerFunc adapts a function to [io.Reader].
type readerFunc func(p []byte) (int, error)

// Read calls the function.
func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

// ContextReader returns a reader whose reads fail with the context's cause once ctx is done. A read
// from a terminal or a pipe cannot be canceled, so a pending read is left blocked until the process
// exits.
func ContextReader(ctx context.Context, from io.Reader) io.Reader {
	type result struct {
		n   int
		err error
	}
	return readerFunc(func(p []byte) (int, error) {
		buf := make([]byte, len(p))
		done := make(chan result, 1)
		go func() {
			n, err := from.Read(buf)
			done <- result{n, err}
		}()
		select {
		case r := <-done:
			return copy(p, buf[:r.n]), r.err
		case <-ctx.Done():
			return 0, context.Cause(ctx)
		}
	})
}

// ReadUpTo reads a file, or standard input for "-". It reads at most most+1 bytes, so that the
// caller can detect input that is too long.
func (a *App) ReadUpTo(ctx context.Context, name, what string, most int64) ([]byte, error) {
	from := ContextReader(ctx, a.In)
	if name != "-" {
		file, err := os.Open(name)
		if err != nil {
			return nil, failure.New(failure.Usage, "cannot read "+what).Wrap(err).
				Fix("specify another file")
		}
		defer file.Close() //nolint:errcheck // only read
		from = file
	}
	text, err := io.ReadAll(io.LimitReader(from, most+1))
	if err != nil {
		return nil, fmt.Errorf("reading %s: %w", what, err)
	}
	return text, nil
}
