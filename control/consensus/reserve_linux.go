package consensus

import (
	"os"
	"syscall"
)

// allocate preallocates bytes at offset, extending the file.
func allocate(file *os.File, offset, bytes int64) error {
	return syscall.Fallocate(int(file.Fd()), 0, offset, bytes) //nolint:gosec // a file descriptor
}
