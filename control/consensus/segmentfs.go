package consensus

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/hashicorp/raft-wal/types"
)

// segmentFS adapts the library's file access to systems that it does not expect.
type segmentFS struct{ types.VFS }

// ListDir implements types.VFS. The library would take a hidden file for a corrupt segment.
func (s segmentFS) ListDir(dir string) ([]string, error) {
	names, err := s.VFS.ListDir(dir)
	return slices.DeleteFunc(names, isHidden), err
}

// isHidden reports whether a name belongs to the system instead of the log. For example, macOS
// keeps a file's attributes in ._NAME in archives and on some disks.
func isHidden(name string) bool { return strings.HasPrefix(name, ".") }

// Create implements types.VFS. The library goes on without preallocation after only one of the
// errors with which systems decline it.
func (s segmentFS) Create(dir, name string, size uint64) (types.WritableFile, error) {
	file, err := s.VFS.Create(dir, name, size)
	if _, notOpened := errors.AsType[*os.PathError](err); err == nil || notOpened {
		return file, err
	}

	path := filepath.Join(dir, name)
	declined := errors.Is(err, errors.ErrUnsupported) || errors.Is(err, syscall.EPERM) ||
		errors.Is(err, syscall.EINVAL)
	if !declined {
		return nil, &os.PathError{Op: "preallocate", Path: path, Err: err}
	}
	if err := os.Remove(path); err != nil {
		return nil, err
	}
	return s.VFS.Create(dir, name, 0)
}
