//go:build !unix

package consensus

import (
	"errors"
	"os"
)

// No group opens on these systems. This file lets the client compile there.

func lockDir(dir string) (*os.File, error) {
	return nil, &os.PathError{Op: opLock, Path: dir, Err: errors.ErrUnsupported}
}

// FreeBytes returns [errors.ErrUnsupported].
func FreeBytes(string) (int64, error) { return 0, errors.ErrUnsupported }

func isUnlinked(os.FileInfo) bool { return false }
