package consensus

import (
	"os"
	"syscall"
)

// releaseStep is how much of a deleted file is given back at a time.
const releaseStep = 4 << 20

// hold opens a file that is about to be deleted, so that its room is given back by release. A file
// system that frees hundreds of megabytes at once lets no fsync through meanwhile: the log stood
// still for 125 ms. It returns nil for a small file, and while the room is needed at once.
func (r *reserve) hold(path string) *os.File {
	if info, err := os.Stat(path); err != nil || info.Size() <= releaseStep || r.short.Load() {
		return nil
	}
	file, err := os.OpenFile(path, os.O_WRONLY, 0) //nolint:gosec // a file of the group's directory
	if err != nil {
		return nil
	}
	return file
}

// release gives back the room of a file from hold, step by step and in the background. Nobody may
// be reading it. A file that still has a name, here or in somebody's backup, stays whole.
func (r *reserve) release(file *os.File) {
	if file == nil {
		return
	}
	r.releasing.Go(func() {
		defer file.Close() //nolint:errcheck // nothing was written
		var stat syscall.Stat_t
		if syscall.Fstat(int(file.Fd()), &stat) != nil || stat.Nlink != 0 { //nolint:gosec // a file descriptor
			return
		}
		for size := stat.Size - releaseStep; size > 0 && file.Truncate(size) == nil; {
			size -= releaseStep
		}
	})
}
