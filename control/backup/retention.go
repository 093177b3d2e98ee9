package backup

import (
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// Retention decides how long backups are kept.
type Retention struct {
	// All is how long every backup is kept.
	All time.Duration
	// Daily is how long the first complete backup of each day in UTC is kept. It also applies to
	// manual backups, other histories, and the last backup of a cell that no longer exists.
	Daily time.Duration
}

// cellLife identifies a cell from its creation to its deletion or rebuild.
type cellLife struct {
	name    string
	created time.Time
}

// historyIdleMin is how long a history must have taken no backup before another installation prunes
// it. Until then its own server may be running, with other settings.
const historyIdleMin = 48 * time.Hour

// SetExpiry returns the backups of own's cluster, with the times at which own's server deletes
// them. all must be sorted newest first.
//
// Two kinds of backup get no time. An unreadable one may be a cell's last copy. And if an older
// history continued after own began, it may be production and own a rehearsal.
func (r Retention) SetExpiry(all []*pb.Backup, own History, now time.Time) []*pb.Backup {
	all = slices.DeleteFunc(slices.Clone(all), func(b *pb.Backup) bool {
		return !BelongsTo(b.GetId(), own.Cluster)
	})
	histories := map[History][]*pb.Backup{}
	for _, b := range all {
		histories[HistoryOf(b)] = append(histories[HistoryOf(b)], b)
	}

	r.setOwnExpiry(histories[own], now)
	replaced := slices.ContainsFunc(histories[own], Complete)
	for _, b := range all {
		h := HistoryOf(b)
		expires, last := startOf(b).Add(r.Daily), startOf(histories[h][0])
		switch {
		case h == own, Unreadable(b):
			continue
		case b.GetDamage() != "":
		case h.start() < own.start() && last >= own.start():
			continue
		default:
			expires = max(expires, last.Add(min(r.Daily, historyIdleMin)))
		}

		if !replaced {
			expires = max(expires, cell.InstantOf(now))
		}
		b.ExpireTime = timestamppb.New(expires.Time())
	}
	return all
}

// setOwnExpiry sets the expiry times of the current history. The newest backup, and the newest copy
// of each cell that it lacks, expire no earlier than now. An outage of any length therefore leaves
// something to restore.
func (r Retention) setOwnExpiry(own []*pb.Backup, now time.Time) {
	firstOfDay := map[time.Time]*pb.Backup{}
	day := func(b *pb.Backup) time.Time { return b.GetStartTime().AsTime().Truncate(24 * time.Hour) }
	for _, b := range own {
		if Complete(b) {
			firstOfDay[day(b)] = b
		}
	}

	var newest *pb.Backup
	lacking, seen := map[string]bool{}, map[cellLife]bool{}
	for _, b := range own {
		needed := newest == nil
		if needed {
			newest = b
			for _, g := range b.GetGaps() {
				lacking[g.GetCell()] = true
			}
		}

		long := firstOfDay[day(b)] == b || !b.GetScheduled()
		for _, f := range b.GetFiles() {
			life := cellLife{f.GetCell(), f.GetCellCreateTime().AsTime()}
			if life.name != "" && Covers(b, life.name) {
				long, needed = long || (!seen[life] && b != newest), needed || lacking[life.name]
				seen[life], lacking[life.name] = true, false
			}
		}

		keep := min(r.All, r.Daily)
		if long {
			keep = r.Daily
		}

		expires := b.GetStartTime().AsTime().Add(keep)
		if needed && expires.Before(now) {
			expires = now
		}
		b.ExpireTime = timestamppb.New(expires)
	}
}
