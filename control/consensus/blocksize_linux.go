package consensus

import (
	"cmp"
	"syscall"
)

// blockBytes returns the unit of the block counts. Bsize is only the best size for a transfer,
// which is far larger in a folder that a virtual machine shares with its host.
func blockBytes(fs *syscall.Statfs_t) uint64 { return uint64(cmp.Or(fs.Frsize, fs.Bsize)) }
