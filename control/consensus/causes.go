package consensus

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"slices"
	"strings"
	"syscall"
)

// This file tells damaged data from a failure of the machine. The difference matters, because the
// remedy for damage is a restore, which discards the newest jobs.

// The operations of a [fs.PathError] that need special treatment. Package os names the last two.
const (
	opLock = "lock"
	opRead = "read"
	opSync = "sync"
)

// textUnclean is the text of EUCLEAN, which only Linux defines.
const textUnclean = "structure needs cleaning"

// classify adds ErrCorrupt to an error from loading stored data, unless the machine caused it. The
// libraries report damage with errors of no particular type.
func classify(err error) error {
	if errors.Is(err, ErrCorrupt) || isMachineError(err) {
		return err
	}
	return fmt.Errorf("%w: %w", ErrCorrupt, err)
}

// isMachineError reports whether err says nothing about the stored data.
func isMachineError(err error) bool {
	if errors.Is(err, fs.ErrNotExist) {
		return false // a missing file is lost data
	}
	_, ofCall := errors.AsType[syscall.Errno](err)
	_, ofFile := errors.AsType[*fs.PathError](err)
	_, ofNetwork := errors.AsType[net.Error](err)
	return ofCall || ofFile || ofNetwork || errors.Is(err, ErrStore)
}

// Remedy says what to do about an error that the machine's storage caused. It returns "" for other
// errors. A remedy takes precedence over ErrCorrupt, because the machine may have prevented a
// salvage.
func Remedy(err error) string {
	// The libraries often keep only the text of the system's error.
	mentions := func(causes ...syscall.Errno) bool {
		return slices.ContainsFunc(causes, func(cause syscall.Errno) bool {
			return strings.Contains(err.Error(), cause.Error())
		})
	}
	file, ofFile := errors.AsType[*fs.PathError](err)

	// ext4 and XFS report their own damage with these errors.
	fileSystemDamaged := errors.Is(err, syscall.EBADMSG) ||
		strings.Contains(err.Error(), textUnclean)

	const checkDisk = "check the disk and the system's log, then start again; if the disk keeps " +
		"failing, choose a recovery for a lost disk in docs/operate/healing.md"
	switch {
	case mentions(syscall.ENOSPC):
		return "free some space or move to a larger disk, then start again"
	case mentions(syscall.EDQUOT):
		return "raise the disk quota or free some space, then start again"
	case mentions(syscall.EFBIG):
		return "raise the limit on file sizes (ulimit -f), then start again"
	case mentions(syscall.EMFILE, syscall.ENFILE):
		return "raise the limit on open files (ulimit -n), then start again"
	case mentions(syscall.EROFS):
		return "mount the disk for writing, then start again"
	case errors.Is(err, ErrWriteDeadline):
		return "the disk stalled or the process lacked CPU time: check the machine's load and CPU " +
			"limits, " + checkDisk
	case mentions(syscall.EIO), fileSystemDamaged:
		return checkDisk
	case !ofFile:
		return ""
	case file.Op == opLock, file.Op == opSync, mentions(syscall.ENODEV),
		errors.Is(file, errors.ErrUnsupported):
		return "move the state directory to a local file system that supports locks, fsync and mmap"
	case errors.Is(file, fs.ErrPermission):
		return "give this user access to " + file.Path + ", or run as its owner"
	default:
		return ""
	}
}

// FailureAttrs returns the log attributes for an error that Config.OnFatal has received.
func FailureAttrs(err error) []any {
	if remedy := Remedy(err); remedy != "" {
		return []any{"error", err, "remedy", remedy}
	}
	return []any{"error", err}
}
