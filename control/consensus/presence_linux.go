package consensus

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// sameInode reports whether the name certainly leads to the same file. It does not ask for the
// file's times: Linux would give the next write an exact one, and its sync would have to write the
// inode too.
func (p *place) sameInode() bool {
	was, ok := p.info.Sys().(*syscall.Stat_t)
	var now unix.Statx_t
	return ok && unix.Statx(unix.AT_FDCWD, p.path, 0, unix.STATX_INO, &now) == nil &&
		now.Ino == was.Ino && unix.Mkdev(now.Dev_major, now.Dev_minor) == was.Dev
}
