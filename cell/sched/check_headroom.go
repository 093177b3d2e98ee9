package sched

import (
	"maps"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched/headroom"
)

// checkHeadroom verifies that the counts of leases match the live leases, that queues have the
// right rank, and that a lane is in a rank rotation exactly when it has a runnable job of
// such a rank.
func (s checker) checkHeadroom(f *violations) {
	held, occupied := map[*workerPool]int64{}, s.occupiedByPool()
	upToRank := map[*workerPool][2][heldRanks]int64{}
	growing := 0
	for _, le := range s.leases.all {
		if !le.measured {
			continue
		}
		if le.grows != 0 {
			growing++
		}
		s.checkMeasured(f, le)
		counts := upToRank[le.pool]
		for l := int(le.rank); l < heldRanks; l++ {
			counts[le.class()][l]++
		}
		upToRank[le.pool] = counts
		held[le.pool]++
	}
	if growing != len(s.leases.growing) {
		f.add("%d leases are short, and %d are counted", growing, len(s.leases.growing))
	}
	f.err(checkHeap(s.leases.growing, "short leases"))
	s.checkBacklogs(f)
	unheld := cell.Rate(0)
	for _, r := range s.headroom.reservations.expiry {
		unheld += s.unheld(r.node, 0) + s.unheld(r.node, 1)
	}
	if counted := s.headroom.reservations.unheld; unheld != counted {
		f.add("%v of the active reservations is unheld, and %v is counted", unheld, counted)
	}
	for i, o := range s.offers.sets {
		if o == nil || !s.headroomEnabled() {
			continue
		}
		for k := range o.pools {
			if c := &o.pools[k]; c.held != held[c] || c.occupied != occupied[c] {
				f.add("workers of set %d hold %d leases, which occupy %v, and counts %d and %v",
					i, held[c], occupied[c], c.held, c.occupied)
			} else if c.upToRank != upToRank[c] {
				f.add("workers of set %d hold %v short leases, and %v are counted", i, upToRank[c], c.upToRank)
			}
		}
	}
	for _, lanes := range s.runnable.lanes {
		for _, l := range lanes {
			s.checkRanks(f, l)
		}
	}
}

// checkBacklogs verifies the sums of backlogs, and the organizations' use.
func (s checker) checkBacklogs(f *violations) {
	want := headroomState{organizations: map[cell.OrganizationID]organizationUse{}}
	for _, lanes := range s.runnable.lanes {
		for _, l := range lanes {
			for sets := l.pressure.sets & l.active; sets != 0; sets &= sets - 1 {
				want.pressure[first(sets)].Add(l.pressure.Pressure, 1)
			}

			part := l.backlogPart
			for sets := part.sets & l.active; sets != 0; sets &= sets - 1 {
				want.backlogsBySet[first(sets)] = want.backlogsBySet[first(sets)].Plus(part.inSets)
			}
			want.addUse(part.organization, 0, part.inOwn)
		}
	}
	for _, le := range s.leases.all {
		if le.measured && !le.handedOver {
			want.addUse(le.job.owner.node.Organization(), 1, headroom.Backlogs{})
		}
	}

	if want.backlogsBySet != s.headroom.backlogsBySet || want.pressure != s.headroom.pressure {
		f.add("the sums of backlogs differ from the runnable lanes' parts")
	}
	if counted := s.headroom.organizations; !maps.Equal(want.organizations, counted) {
		f.add("organizations use %v, and %v is counted", want.organizations, counted)
	}
}

// checkMeasured verifies that a lease's tenant has counted it, and not toward the floor if it is
// large.
func (s checker) checkMeasured(f *violations, le *lease) {
	t := le.job.owner
	listed := le.smallAt < len(t.holder.small) && t.holder.small[le.smallAt] == le
	if listed == le.large || listed && t.large {
		f.add("the lease of %v is large: %v, but counts toward the floor: %v",
			le.job.ID, le.large, listed)
	}
	if t.countOf(le.job.operation.name).leases == 0 {
		f.add("the lease of %v is not counted for its operation", le.job.ID)
	}
}

// occupiedByPool returns the expected values of workerPool.occupied.
func (s checker) occupiedByPool() map[*workerPool]leaseCounts {
	type place struct {
		pool   *workerPool
		worker Worker
	}
	leases := map[place]leaseCounts{}
	for _, le := range s.leases.all {
		if p := (place{le.pool, le.worker}); le.measured {
			leases[p] = leases[p].plus(le.counts(), 1)
		}
	}

	for p, n := range leases { // order-free: each entry once
		if p.pool != nil {
			n.waiting = p.pool.waitingOn(p.worker)
			leases[p] = n
		}
	}

	occupied := map[*workerPool]leaseCounts{}
	for p, n := range leases { // order-free: sums
		occupied[p.pool] = occupied[p.pool].plus(n.on(p.worker), 1)
	}
	return occupied
}

// waitingOn returns how many of a worker's leases a limit keeps out of its slots.
func (c *workerPool) waitingOn(w Worker) (waiting int64) {
	for key, use := range c.limited { // order-free: a sum
		if key.worker == w {
			waiting += use.waiting
		}
	}
	return waiting
}

func (s checker) checkRanks(f *violations, l *lane) {
	settled := s.ranks.classifying.len()+s.rotations.filling.len() == 0 && s.offers.opening == 0 &&
		s.fifoTenant == nil
	for _, q := range l.queues {
		if want := s.ranks.classifyQueue(q); q.rank != want && settled {
			f.add("%s's jobs of %s are of rank %d, and taken for %d", l.owner.node.ID(), q.operation.name,
				want, q.rank)
		}
	}
	for sets := l.active; sets != 0; sets &= sets - 1 {
		set := first(sets)
		o := s.offers.sets[set]
		if is := l.node().Active(aheadRotation(set)); is != (o.ahead && l.access.Ahead) && settled {
			f.add("%s waits ahead of the floods of set %d: %v", l.owner.node.ID(), set, is)
		}
		for i, open := range o.ranks {
			has := open && l.best(set, o.operations, headroom.Rank(i)) != nil
			if is := l.node().Active(rotation(set, headroom.Rank(i))); is != has && settled {
				f.add("%s waits among the short of set %d: %v, not %v", l.owner.node.ID(), set, is, has)
			}
		}
	}
}
