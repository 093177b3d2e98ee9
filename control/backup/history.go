package backup

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/state"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// History identifies the backups that one installation took between two restores. A rehearsal on a
// spare machine has the cluster id of production, and only its history tells the two apart.
type History struct {
	Cluster           string
	Created, Restored cell.Instant // Restored is 0 before the first restore
}

// HistoryOf returns a backup's history. That of a damaged backup is unknown, and zero.
func HistoryOf(b *pb.Backup) History {
	return History{
		Cluster:  b.GetClusterId(),
		Created:  cell.InstantOf(b.GetClusterCreateTime().AsTime()),
		Restored: cell.InstantOf(b.GetRestoreTime().AsTime()),
	}
}

// HistoryIn returns the history of a control plane's state.
func HistoryIn(v state.View) History {
	c, _ := v.Cluster()
	return History{Cluster: c.ID, Created: c.Created, Restored: c.Restored}
}

// SameOrigin reports whether two histories descend from the same installation.
func (h History) SameOrigin(other History) bool {
	return h.Cluster == other.Cluster && h.Created == other.Created
}

func (h History) start() cell.Instant { return max(h.Created, h.Restored) }

func startOf(b *pb.Backup) cell.Instant { return cell.InstantOf(b.GetStartTime().AsTime()) }

// Candidates returns the newest undamaged backup, followed by the newest of each history that it
// does not supersede. If there are several, only an operator knows which is production. all must be
// sorted newest first.
func Candidates(all []*pb.Backup) []*pb.Backup {
	var found []*pb.Backup
	for _, b := range all {
		if b.GetDamage() == "" &&
			!slices.ContainsFunc(found, func(newer *pb.Backup) bool { return supersedes(newer, b) }) {
			found = append(found, b)
		}
	}
	return found
}

// Doubtful returns a damaged backup that may show that h's predecessor kept running after the
// restore, which would make h a rehearsal. It returns nil if there is none.
func (h History) Doubtful(all []*pb.Backup) *pb.Backup {
	hasPredecessor := slices.ContainsFunc(all, func(b *pb.Backup) bool {
		return h.SameOrigin(HistoryOf(b)) && startOf(b) < h.Restored
	})
	if !hasPredecessor {
		return nil
	}
	for _, b := range all {
		if b.GetDamage() != "" && BelongsTo(b.GetId(), h.Cluster) && startOf(b) >= h.Restored {
			return b
		}
	}
	return nil
}

// supersedes reports whether newer continues from older. It also compares log positions, which
// reveal a copied disk, a restore of an earlier backup, and a restore that recorded no time.
func supersedes(newer, older *pb.Backup) bool {
	for _, was := range older.GetFiles() {
		now := File(newer, was.GetName())
		sameLog := now.GetCell() != "" && proto.Equal(now.GetCellCreateTime(), was.GetCellCreateTime())
		if sameLog && now.GetLogIndex() < was.GetLogIndex() {
			return false
		}
	}
	h, other := HistoryOf(newer), HistoryOf(older)
	return h == other || (h.SameOrigin(other) && startOf(older) < h.Restored)
}

// Lineage returns the backups of h and of the histories that led to it, including damaged ones that
// may be theirs. It stops where the predecessor is ambiguous, and then also returns the
// [Candidates] for it. all and both results are sorted newest first.
func (h History) Lineage(all []*pb.Backup) (lineage, ambiguous []*pb.Backup) {
	for {
		var earlier []*pb.Backup
		for _, b := range all {
			unknown := b.GetDamage() != "" && BelongsTo(b.GetId(), h.Cluster)
			before := startOf(b) < h.Restored
			switch {
			case HistoryOf(b) == h, unknown && !before:
				lineage = append(lineage, b)
			case before && (unknown || h.SameOrigin(HistoryOf(b))):
				earlier = append(earlier, b)
			}
		}

		predecessors := Candidates(earlier)
		if len(predecessors) != 1 {
			return lineage, predecessors
		}
		h, all = HistoryOf(predecessors[0]), earlier
	}
}
