package consensus

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// A leader that is short of disk space limits its whole group, but a follower does not, as long as
// a majority has space. Such a leader therefore hands over if the others form that majority without
// it. Otherwise an election would gain nothing, however many disks are full.

// diskGainMin is how much more space that majority must have, so that disks which fill together do
// not pass the leadership around.
const diskGainMin = 64 << 20

// spareBytes returns the free space beyond freeMin. It is negative if the disk counts as full.
func (s DiskSpace) spareBytes(freeMin int64) int64 {
	if s.Missing > 0 {
		return min(s.Free-freeMin, -1) - s.Missing
	}
	return s.Free - freeMin
}

// diskSurvey compares the disks of a group's voters.
type diskSurvey struct {
	voters int
	margin int64 // see Config.FreeMargin
	// spare has the voters that report their space and keep up with the log. See spareBytes.
	spare map[raft.ServerID]int64
}

// short reports whether a voter is known to have less space than a leader should.
func (s diskSurvey) short(id raft.ServerID) bool {
	spare, known := s.spare[id]
	return known && spare < s.margin
}

// betterThan returns the voters that should lead instead of id, most space first. There are none
// unless id is short of space and they are a majority.
func (s diskSurvey) betterThan(id raft.ServerID) []raft.ServerID {
	if !s.short(id) {
		return nil
	}

	better := slices.DeleteFunc(slices.Sorted(maps.Keys(s.spare)), func(other raft.ServerID) bool {
		return s.spare[other] < max(0, s.spare[id]+diskGainMin)
	})
	if len(better) <= s.voters/2 {
		return nil
	}

	slices.SortStableFunc(better, func(a, b raft.ServerID) int {
		return cmp.Compare(s.spare[b], s.spare[a])
	})
	return better
}

// reportedSpare returns the spare bytes of the voters that reported their space in the last round,
// including this replica.
func (g *Group) reportedSpare() map[raft.ServerID]int64 {
	spare := map[raft.ServerID]int64{}
	round := g.disks.latest.Load()
	if round == nil {
		return spare
	}

	if round.own.Space != nil {
		spare[g.files.owner] = round.own.Space.spareBytes(g.cfg.FreeMin)
	}
	for id, r := range round.reports {
		if r.Space != nil {
			spare[id] = r.Space.spareBytes(g.cfg.FreeMin)
		}
	}
	return spare
}

// FullVoters returns the sorted names of the voters that report less than [Config.FreeMin].
func (g *Group) FullVoters() (names []string) {
	for id, spare := range g.reportedSpare() {
		if spare < 0 {
			names = append(names, nameOf(id))
		}
	}
	slices.Sort(names)
	return names
}

// surveyDisks is meaningful only on a leader, since no other replica knows who keeps up.
func (g *Group) surveyDisks() diskSurvey {
	spare := g.reportedSpare()
	maps.DeleteFunc(spare, func(id raft.ServerID, _ int64) bool {
		return id != g.files.owner && g.checkSuccessor(id) != nil
	})

	voters := countVoters(g.raft.GetConfiguration().Configuration())
	return diskSurvey{voters: voters, margin: g.cfg.FreeMargin, spare: spare}
}

// checkSuccessorDisk returns an error if the voter would hand over again for lack of space.
func (g *Group) checkSuccessorDisk(voter raft.ServerID) error {
	better := g.surveyDisks().betterThan(voter)
	if len(better) == 0 {
		return nil
	}
	return fmt.Errorf("%q is short of disk space, and would hand over to %q: free some space, or "+
		"name another voter", nameOf(voter), nameOf(better[0]))
}

// checkDisk hands over if this replica has led for a while without enough disk space.
func (g *Group) checkDisk(reports map[raft.ServerID]report) {
	now, survey := time.Now(), g.surveyDisks()
	_, _, ready := g.leading.ready(g.raft)
	if !g.service.lowDisk.observe(now, ready && survey.short(g.files.owner)) {
		return
	}

	// A voter that clients do not reach would serve nobody, and would soon hand back.
	for _, id := range survey.betterThan(g.files.owner) {
		if !reports[id].Unreached {
			g.yield(&g.service.lowDisk, id, "disk nearly full; transferring leadership")
			return
		}
	}
}
