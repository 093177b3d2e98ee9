package agent

import (
	"github.com/fairlead/fairlead/cell/replica"
	"github.com/fairlead/fairlead/control/consensus"
)

var (
	_ consensus.Salvager         = cellMachine{}
	_ consensus.SalvagerSnapshot = (*replica.Snapshot)(nil)
)

// disk describes the disks of this replica and of the cell's other voters.
func (r *cellRole) disk() (replica.Disk, error) {
	group := r.log.current()
	own, err := group.Disk()
	disk := diskOf(own)
	disk.Smallest = group.SmallestDisk()
	if !r.log.cfg.hasPeers() {
		return disk, err
	}

	voters, needed := group.VoterDisks()
	disk.Name, disk.FollowersNeeded = r.log.cfg.ID, needed
	disk.Followers = make(map[string]replica.Disk, len(voters))
	for name, space := range voters {
		disk.Followers[name] = diskOf(space)
	}
	return disk, err
}

func diskOf(s consensus.DiskSpace) replica.Disk {
	return replica.Disk{Free: s.Free, Reserved: s.Reserved, Missing: s.Missing, Used: s.Used}
}
