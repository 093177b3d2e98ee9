//go:build unix

package consensus

import "syscall"

// FreeBytes returns the bytes available to this user on dir's file system. On other platforms it
// returns errors.ErrUnsupported.
func FreeBytes(dir string) (int64, error) {
	var fs syscall.Statfs_t
	if err := syscall.Statfs(dir, &fs); err != nil {
		return 0, err
	}
	//nolint:unconvert // sizes differ between systems; no disk has 2^63 bytes
	return int64(fs.Bavail) * int64(fs.Bsize), nil
}
