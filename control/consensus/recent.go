package consensus

import (
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// recentEntryBytesMax fits an entry that is full of large payloads, and limits [recentEntries] to
// 16 MiB.
const recentEntryBytesMax = 2 << 20

// recentEntries caches the latest durable entries. Raft reads each entry back up to four times on
// its way to a commit: to send it, to check the next entry against it, and to apply it. Raft's own
// cache would hide the guard's errors and its floor. A nil pointer caches nothing.
type recentEntries [8]atomic.Pointer[raft.Log]

func (r *recentEntries) slot(index uint64) *atomic.Pointer[raft.Log] {
	return &r[index%uint64(len(r))]
}

// put remembers a sealed entry, which must not change afterwards.
func (r *recentEntries) put(e *raft.Log) {
	if r != nil && len(e.Data) <= recentEntryBytesMax {
		r.slot(e.Index).Store(e)
	}
}

func (r *recentEntries) get(index uint64, into *raft.Log) bool {
	if r == nil {
		return false
	}
	e := r.slot(index).Load()
	if e == nil || e.Index != index {
		return false
	}
	*into = *e
	return true
}

// clear must be called before entries are deleted, because their indexes may be used again.
func (r *recentEntries) clear() {
	for i := 0; r != nil && i < len(r); i++ {
		r[i].Store(nil)
	}
}
