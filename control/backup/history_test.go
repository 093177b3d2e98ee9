package backup_test

import (
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/control/backup"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func hour(n int) time.Time { return midnight.Add(time.Duration(n) * time.Hour) }

// timeline maps the hour of a restore, or 0 for the original, to the hours of its backups.
type timeline map[int][]int

func (l timeline) backups() (all []*pb.Backup) {
	for restored, hours := range l {
		for _, n := range hours {
			b := manifest(cluster, hour(n), false)
			if restored > 0 {
				b.RestoreTime = timestamppb.New(hour(restored))
			}
			all = append(all, b)
		}
	}
	slices.SortFunc(all, func(a, b *pb.Backup) int {
		return b.GetStartTime().AsTime().Compare(a.GetStartTime().AsTime())
	})
	return all
}

func restoredAt(n int) backup.History { return backup.HistoryOf(timeline{n: {n}}.backups()[0]) }

func wantHours(t *testing.T, what string, got []*pb.Backup, want []int) {
	t.Helper()
	var hours []int
	for _, b := range got {
		hours = append(hours, int(b.GetStartTime().AsTime().Sub(midnight).Hours()))
	}
	if !slices.Equal(hours, want) {
		t.Errorf("%s: got the backups of hours %v, want %v", what, hours, want)
	}
}

func TestChoosingAHistory(t *testing.T) {
	for name, c := range map[string]struct {
		target                         timeline
		running                        int
		candidates, lineage, ambiguous []int
	}{
		"two real restores": {
			timeline{0: {1}, 2: {3}, 4: {5}}, 4, []int{5}, []int{5, 3, 1}, nil,
		},
		"no backup since restore": {timeline{0: {1, 2}}, 3, []int{2}, []int{2, 1}, nil},
		"the rehearsal wrote last": {
			timeline{0: {1, 3}, 2: {4, 5}}, 0, []int{5, 3}, []int{3, 1}, nil,
		},
		"production wrote last": {timeline{0: {1, 5}, 2: {4}}, 2, []int{5, 4}, []int{4, 1}, nil},
		"a restore after both": {
			timeline{0: {1, 3}, 2: {4}, 5: {6}}, 5, []int{6}, []int{6}, []int{4, 3},
		},
	} {
		all := c.target.backups()
		lineage, ambiguous := restoredAt(c.running).Lineage(all)
		wantHours(t, name+", candidates", backup.Candidates(all), c.candidates)
		wantHours(t, name+", lineage", lineage, c.lineage)
		wantHours(t, name+", ambiguous", ambiguous, c.ambiguous)
	}
}

func TestDamageDoesNotHideARehearsal(t *testing.T) {
	for damaged, doubtful := range map[int]bool{1: true, 2: false, 3: false} {
		all := timeline{0: {1, 2, 4}, 3: {5}}.backups()
		b := all[damaged]
		all[damaged] = &pb.Backup{Id: b.GetId(), StartTime: b.GetStartTime(), Damage: "truncated"}
		if got := restoredAt(3).Doubtful(all); (got != nil) != doubtful {
			t.Errorf("with %s damaged, the doubtful backup is %v", b.GetId(), got)
		}
	}
}

func TestACopiedDiskIsDetectedByItsLogPosition(t *testing.T) {
	all := timeline{0: {1, 2, 3}}.backups()
	for i, index := range []uint64{10, 30, 20} {
		backup.File(all[i], backup.CellFile("a")).LogIndex = index
	}
	wantHours(t, "candidates", backup.Candidates(all), []int{3, 2})
}

func TestHistoriesExpireSeparately(t *testing.T) {
	for name, c := range map[string]struct {
		target       timeline
		running, now int
		kept         []int
	}{
		"a rehearsal leaves production alone": {
			timeline{0: {1, 3, 4}, 2: {5, 900}}, 2, 900, []int{900, 4, 3, 1},
		},
		"even before its next backup": {
			timeline{0: {1, 898}, 899: {900}}, 899, 900, []int{900, 898, 1},
		},
		"each has its own daily backup": {
			timeline{0: {25, 26, 40}, 2: {24}}, 0, 40, []int{40, 25, 24},
		},
		"a finished rehearsal expires": {timeline{0: {900}, 2: {3, 4}}, 0, 900, []int{900}},
		"a predecessor expires": {
			timeline{0: {1, 800}, 801: {900}}, 801, 900, []int{900, 800},
		},
		"but not before it is replaced": {timeline{0: {1}}, 899, 900, []int{1}},
	} {
		all := keep.SetExpiry(c.target.backups(), restoredAt(c.running), hour(c.now))
		kept := slices.DeleteFunc(all, func(b *pb.Backup) bool {
			return b.GetExpireTime() != nil && b.GetExpireTime().AsTime().Before(hour(c.now))
		})
		wantHours(t, name, kept, c.kept)
	}
}
