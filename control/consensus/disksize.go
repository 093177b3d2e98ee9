package consensus

import (
	"io/fs"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// diskSizeEvery is the interval at which a replica measures its directory.
const diskSizeEvery = time.Minute

// diskSizes tracks the space that each voter's log can use: its own files plus the free space.
type diskSizes struct {
	latest atomic.Pointer[reportRound]

	mu sync.Mutex
	// own never falls, so that another process that fills the disk for a while evicts no data.
	own      int64
	measured time.Time
	peers    map[raft.ServerID]int64
}

// measure returns this replica's size, or 0 if it is unknown.
func (d *diskSizes) measure(r *reserve) int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	if time.Since(d.measured) < diskSizeEvery {
		return d.own
	}
	d.measured = time.Now()
	if free, err := r.freeBytes(r.dir); err == nil {
		d.own = max(d.own, free+directoryBytes(r.dir))
	}
	return d.own
}

// directoryBytes returns the size of the files below dir. It skips those that vanish meanwhile.
func directoryBytes(dir string) (total int64) {
	_ = filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil {
			total += info.Size()
		}
		return nil
	})
	return total
}

// note records the voters' reports. A voter that did not respond keeps its last size.
func (d *diskSizes) note(voters reportClients, reports map[raft.ServerID]report) {
	d.mu.Lock()
	defer d.mu.Unlock()
	peers := map[raft.ServerID]int64{}
	for voter := range voters {
		if r, responded := reports[voter.ID]; responded {
			peers[voter.ID] = r.DiskBytes
		} else if size, known := d.peers[voter.ID]; known {
			peers[voter.ID] = size
		}
	}
	d.peers = peers
}

// SmallestDisk returns the least space that any voter's log can use. It returns 0 until every
// voter has reported, because the one that is down may have the smallest disk.
func (g *Group) SmallestDisk() int64 {
	smallest := g.disks.measure(g.files.reserve)
	g.disks.mu.Lock()
	defer g.disks.mu.Unlock()

	for _, s := range g.raft.GetConfiguration().Configuration().Servers {
		size, known := g.disks.peers[s.ID]
		if !known && s.Suffrage == raft.Voter && s.ID != g.files.owner {
			return 0
		}
		if size > 0 {
			smallest = min(smallest, size)
		}
	}
	return smallest
}

// reportRound holds the reports of one exchange, and the value of guard.stored before it.
type reportRound struct {
	own     report
	reports map[raft.ServerID]report
	stored  int64
}

// VoterDisks returns the space of the other voters that respond, by name, and how many of them must
// store an entry. A voter that does not report its space is assumed to be one of those.
func (g *Group) VoterDisks() (disks map[string]DiskSpace, needed int) {
	round := g.disks.latest.Load()
	if round == nil {
		return nil, 0
	}
	needed = min(g.network.voters()/2, len(round.reports))

	// The entries since the reports take space in each voter's log, and as much in its reserve.
	taken := 2 * (g.files.guard.stored.Load() - round.stored)
	disks = map[string]DiskSpace{}
	for id, r := range round.reports {
		if r.Space == nil {
			needed--
			continue
		}
		space := *r.Space
		space.Used += min(taken, space.Free)
		space.Free -= min(taken, space.Free)
		disks[nameOf(id)] = space
	}
	return disks, max(0, needed)
}
