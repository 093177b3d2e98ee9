package consensus

import (
	"errors"
	"os"
)

// releaseStep is the number of bytes of a deleted file that are freed at a time.
const releaseStep = 4 << 20

// hold opens a file that is about to be deleted, so that release can free its space gradually.
// Freeing hundreds of megabytes at once blocks fsync, and was measured to stall the log for 125 ms.
// It returns nil for a small file or when the space is needed immediately.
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

// release gradually frees a file from hold in the background. The file must have no readers. A file
// that is still linked, here or in a backup, is left intact.
func (r *reserve) release(file *os.File) {
	if file == nil {
		return
	}

	r.releasing.Go(func() {
		defer file.Close() //nolint:errcheck // nothing was written
		info, err := file.Stat()
		if err != nil || !isUnlinked(info) {
			return
		}
		if _, err := os.Lstat(file.Name()); !errors.Is(err, os.ErrNotExist) {
			return // some file systems count no links
		}

		for size := info.Size() - releaseStep; size > 0 && file.Truncate(size) == nil; {
			size -= releaseStep
		}
	})
}
