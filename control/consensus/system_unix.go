//go:build unix

package consensus

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

// lockDir locks the directory for this process. The lock is released however the process exits.
func lockDir(dir string) (*os.File, error) {
	file, err := os.OpenFile(filepath.Join(dir, lockName), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	err = syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if err == nil {
		return file, nil
	}
	if errors.Is(err, syscall.EWOULDBLOCK) {
		err = fmt.Errorf("%w: %s", ErrLocked, dir)
	} else {
		err = &os.PathError{Op: opLock, Path: file.Name(), Err: err}
	}
	return nil, errors.Join(err, file.Close())
}

// freeBytesMax caps the free space, because a file system without a limit may report a number that
// overflows.
const freeBytesMax = 1 << 50

// FreeBytes returns the bytes available to this user on dir's file system. Its error wraps
// [errors.ErrUnsupported] if the file system or the platform does not report them.
func FreeBytes(dir string) (int64, error) {
	var fs syscall.Statfs_t
	if err := syscall.Statfs(dir, &fs); err != nil {
		return 0, err
	}

	//nolint:unconvert // the type differs between systems, and is signed on some
	blocks, unit := uint64(max(0, fs.Bavail)), blockBytes(&fs)
	if hasNoSize := fs.Blocks == 0 && blocks == 0; hasNoSize || unit == 0 {
		return 0, errors.ErrUnsupported // as with ramfs and some FUSE file systems
	}
	return int64(min(blocks, freeBytesMax/unit) * unit), nil
}

// isUnlinked reports whether an open file has no name left.
func isUnlinked(info os.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && stat.Nlink == 0
}
