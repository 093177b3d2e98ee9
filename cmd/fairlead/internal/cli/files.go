package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/fairlead/fairlead/cell/lib/atomicfile"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
)

// CheckNewFile returns an error if the file exists, unless force is set. A directory, pipe or
// device is never replaced, and neither is a link to one.
func CheckNewFile(path string, force bool) error {
	const remedy = "specify a file, or - for standard output"
	_, err := os.Lstat(path)
	switch {
	case path == "":
		return failure.Usagef(remedy, "the file name is empty")
	case path == "-" || errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return failure.Usagef("specify another file", "cannot access %s: %v", path, err)
	case !force:
		return failure.New(failure.Refused, path+" already exists").
			Fix("specify another file, or overwrite it with --force")
	case isSpecial(path):
		return failure.Usagef(remedy, "%s is not a regular file", path)
	}
	return nil
}

// isSpecial reports whether path leads to anything but a regular file. That includes /dev/stdout
// when the output is redirected to a file.
func isSpecial(path string) bool {
	info, err := os.Stat(path)
	if err != nil {
		return false // a dangling link can be replaced
	}
	stdout, _ := os.Stat("/dev/stdout") // without one, SameFile returns false
	return !info.Mode().IsRegular() || os.SameFile(info, stdout)
}

// SaveFile writes a temporary file next to path and renames it once it is complete and durable.
// Only its owner can read it. The path "-" means standard output. It repeats [CheckNewFile] at the
// end, because another process may have created the file meanwhile.
func (a *App) SaveFile(
	ctx context.Context, path, what string, force bool,
	write func(context.Context, io.Writer) error,
) error {
	if path == "-" {
		return write(ctx, a.Out)
	}

	ctx, stop := InterruptOnHangup(ctx)
	defer stop()
	created := false
	err := atomicfile.Replace(path, func(f *os.File) error {
		created = true
		if err := write(ctx, f); err != nil {
			return err
		}
		return CheckNewFile(path, force)
	})
	if !created {
		return failure.Usagef("specify a file in a writable directory",
			"cannot write %s: %v", what, err)
	}
	return err
}

// WriteError returns the error for an output file that cannot be written.
func WriteError(path string, err error) error {
	return failure.New(failure.Failed, "cannot write "+path).Wrap(err).
		Fix("specify another path with --out")
}

// WriteFileAtomic writes a file that only its owner can read, and that replaces an existing one
// only if write succeeds. It writes through a link, and to a pipe or a device.
func WriteFileAtomic(path string, write func(io.Writer) error) error {
	replace := atomicfile.Replace
	if info, err := os.Lstat(path); err == nil && !info.Mode().IsRegular() {
		replace = overwrite
	}

	err := replace(path, func(f *os.File) error { return write(f) })
	if _, ok := errors.AsType[*fs.PathError](err); ok {
		return WriteError(path, err)
	}
	return err
}

func overwrite(path string, write func(*os.File) error) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	return cmp.Or(write(f), f.Close())
}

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
