package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
)

// CheckNewFile returns an error if the file exists, unless force is set.
func CheckNewFile(path string, force bool) error {
	if path == "-" {
		return nil
	}
	_, err := os.Lstat(path)
	switch {
	case err == nil && !force:
		return failure.New(failure.Refused, path+" already exists").
			Fix("specify another file, or overwrite it with --force")
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return failure.Usagef("specify another file", "cannot access %s: %v", path, err)
	}
	return nil
}

// SaveFile writes a temporary file next to path and renames it once it is complete and durable.
// Only its owner can read it. The path "-" means standard output.
func (a *App) SaveFile(path, what string, write func(io.Writer) error) error {
	if path == "-" {
		return write(a.Out)
	}
	f, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".*")
	if err != nil {
		return failure.Usagef("specify a file in a writable directory",
			"cannot write %s: %v", what, err)
	}
	defer os.Remove(f.Name()) //nolint:errcheck // it is gone when all went well
	if err := write(f); err != nil {
		_ = f.Close()
		return err
	}
	if err = errors.Join(f.Sync(), f.Close()); err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return fmt.Errorf("writing %s: %w", what, err)
	}
	return nil
}

// WriteError returns the error for an output file that cannot be written.
func WriteError(path string, err error) error {
	return failure.New(failure.Failed, "cannot write "+path).Wrap(err).
		Fix("specify another path with --out")
}

// WriteFileAtomic writes a file that replaces an existing one only if write succeeds.
func WriteFileAtomic(path string, mode fs.FileMode, write func(io.Writer) error) error {
	partial := path + ".partial"
	if info, err := os.Lstat(path); err == nil && !info.Mode().IsRegular() {
		partial = path // write to a link, pipe or device instead of replacing it
	} else {
		defer os.Remove(partial) //nolint:errcheck // gone after a success
	}
	f, err := os.OpenFile(partial, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, mode)
	if err != nil {
		return WriteError(path, err)
	}
	if err = cmp.Or(write(f), f.Close()); err == nil && partial != path {
		err = os.Rename(partial, path)
	}
	if _, ok := errors.AsType[*fs.PathError](err); ok {
		return WriteError(path, err)
	}
	return err
}
