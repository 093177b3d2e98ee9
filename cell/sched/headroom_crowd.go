package sched

import (
	"math"
	"slices"

	"github.com/fairlead/fairlead/cell/sched/drr"
	"github.com/fairlead/fairlead/cell/sched/headroom"
)

// This file decides on which workers the backlogs are too many for a first slot each.
//
// A crowd starves while it has too few slots, and each kind of worker is judged by itself. Suppose
// that backlogs fill 16 mail slots, and that 40 others wait for the only free one of 4 report
// slots. Together they have most of the cell's slots, but the report slot would stay idle for as
// long as the mail lasts.

// crowds holds the crowding of each offer set.
type crowds struct {
	sets     uint64 // the others are uncrowded
	crowding headroom.Crowding
	starves  bool // the crowd starves even on all kinds together
}

// of returns the crowding that applies to the jobs of some offer sets. It is the strictest one,
// because a lane has one rank, with which it could take the held slots of any of its kinds. While
// the crowd starves as a whole it is the most lenient, or a waiting mail would idle a report slot.
func (c crowds) of(sets uint64) headroom.Crowding {
	if sets&^c.sets != 0 && (c.starves || sets&c.sets == 0) {
		return headroom.Uncrowded
	}
	return c.crowding
}

// crowdingOf returns the crowding of a lane's workers.
func (hs *headroomState) crowdingOf(l *lane) headroom.Crowding {
	if hs.crowds.sets == 0 {
		return headroom.Uncrowded
	}

	var sets uint64
	for _, q := range l.sampledQueues() {
		sets |= q.operation.sets
	}
	return hs.crowds.of(sets & hs.offers.live)
}

// findCrowds computes the crowding, including other cells' use of the same workers.
func (hs *headroomState) findCrowds() crowds {
	backlogs, large := hs.backlogs+hs.backlogsAway(), int64(0)
	if backlogs > 0 {
		for pool := range hs.livePools {
			large += pool.occupied.large + pool.away.Large
		}
	}

	c := crowds{crowding: headroom.CrowdingOf(backlogs, large, max(1, hs.bulkheads.slots))}
	if c.crowding == headroom.Uncrowded {
		return c
	}

	// A set without workers counts as crowded, so that a new worker alone changes no rank.
	c.sets = math.MaxUint64
	for rest := hs.offers.live; rest != 0; {
		kind := hs.kindOf(first(rest))
		if hs.refusesBulk(kind) && hs.describeCrowd(kind).Starves() {
			c.sets &^= kind
		}
		rest &^= kind
	}

	c.starves = c.sets != math.MaxUint64 && hs.describeCrowd(hs.offers.live).Starves()
	return c
}

// kindOf returns an offer set together with the live ones that run the same jobs, directly or
// through further sets. Those are, for example, the groups of shuffle sharding, and the old and new
// workers of a deploy.
func (hs *headroomState) kindOf(set drr.SetID) uint64 {
	for kind := uint64(1) << set; ; {
		before := kind
		for _, d := range hs.demands {
			if sets := d.workers.sets() & hs.offers.live; sets&kind != 0 {
				kind |= sets
			}
		}
		if kind == before {
			return kind
		}
	}
}

// refusesBulk reports whether any of a kind's workers have no slot left for a flood's job. Until
// then a crowd gets its turns, however few slots it has right after many of its jobs have finished
// together.
func (hs *headroomState) refusesBulk(kind uint64) bool {
	return slices.ContainsFunc(hs.demands, func(d *demand) bool {
		return d.workers.sets()&kind != 0 && d.Limits.Admits(hs.useOfWorkers(d.workers)) < headroom.Bulk
	})
}

// describeCrowd describes the backlogs of all cells on a kind's workers.
func (hs *headroomState) describeCrowd(kind uint64) headroom.Crowd {
	crowd := headroom.Crowd{Was: hs.crowds.of(kind)}
	for _, d := range hs.demands {
		if d.workers.sets()&kind != 0 {
			crowd.Load += max(d.mean, hs.inheritedLoad(d)) + d.fleet.Load
		}
	}

	var own, away, backlogsAway int64
	for pool := range hs.livePools {
		if kind>>pool.offer&1 == 0 {
			continue
		}
		prefetched := pool.leases - pool.occupied.busy
		own += max(0, pool.backlogLeases()-prefetched)
		away += max(pool.away.Large, pool.away.Backlogs.Taken)
		backlogsAway = max(backlogsAway, pool.away.Backlogs.Bursts+pool.away.Backlogs.Floods)
		crowd.Slots += pool.slots
	}
	crowd.Backlogs, crowd.Spread = hs.backlogs+backlogsAway, backlogsAway > 0

	// Other cells do not report the slots of their bursts. So that the cells do not each take the
	// whole allowance, each gets a part of it by its number of backlogs.
	crowd.Taken = max(own+away, own*crowd.Backlogs/max(1, hs.backlogs))
	return crowd
}
