package sched

import (
	"maps"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched/headroom"
)

// checkHeadroom verifies that the counts of leases match the live leases, that queues have the
// right rank, and that a lane is in a rank rotation exactly when it has a runnable job of
// such a rank.
func (chk checker) checkHeadroom(f *violations) {
	leases, occupied := map[*workerPool]int64{}, chk.occupiedByPool()
	upToRank := map[*workerPool][2][heldRanks]int64{}
	growing := 0
	for _, le := range chk.leases.all {
		if !le.measured {
			continue
		}
		if le.grows != 0 {
			growing++
		}

		chk.checkMeasured(f, le)
		counts := upToRank[le.pool]
		for l := int(le.rank); l < heldRanks; l++ {
			counts[le.class()][l]++
		}

		upToRank[le.pool] = counts
		leases[le.pool]++
	}

	if growing != len(chk.leases.growing) {
		f.add("%d leases are short, and %d are counted", growing, len(chk.leases.growing))
	}

	f.err(checkHeap(chk.leases.growing, "short leases"))
	chk.checkBacklogs(f)
	chk.checkReservations(f)

	for i, o := range chk.offers.sets {
		if o == nil || !chk.headroomEnabled() {
			continue
		}

		for k := range o.pools {
			if pool := &o.pools[k]; pool.leases != leases[pool] || pool.occupied != occupied[pool] {
				f.add("workers of set %d hold %d leases, which occupy %v, and counts %d and %v",
					i, leases[pool], occupied[pool], pool.leases, pool.occupied)
			} else if pool.upToRank != upToRank[pool] {
				f.add("workers of set %d hold %v short leases, and %v are counted",
					i, upToRank[pool], pool.upToRank)
			}
		}
	}

	for _, lanes := range chk.runnable.lanes {
		for _, l := range lanes {
			chk.checkRanks(f, l)
		}
	}
}

// checkBacklogs verifies the sums of backlogs, and the organizations' use.
func (chk checker) checkBacklogs(f *violations) {
	want := headroomState{organizations: map[cell.OrganizationID]organizationUse{}}
	for _, lanes := range chk.runnable.lanes {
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
	for _, le := range chk.leases.all {
		if le.measured && !le.handedOver {
			want.addUse(le.job.owner.node.Organization(), 1, headroom.Backlogs{})
		}
	}

	if want.backlogsBySet != chk.headroom.backlogsBySet || want.pressure != chk.headroom.pressure {
		f.add("the sums of backlogs differ from the runnable lanes' parts")
	}
	if counted := chk.headroom.organizations; !maps.Equal(want.organizations, counted) {
		f.add("organizations use %v, and %v is counted", want.organizations, counted)
	}
}

// checkMeasured verifies that a lease's tenant has counted it, and not toward the floor if it is
// large.
func (chk checker) checkMeasured(f *violations, le *lease) {
	t := le.job.owner
	listed := le.smallAt < len(t.holder.small) && t.holder.small[le.smallAt] == le
	if listed == le.large || (listed && t.large) {
		f.add("the lease of %v is large: %v, but counts toward the floor: %v",
			le.job.ID, le.large, listed)
	}
	if t.countOf(le.job.operation.name).leases == 0 {
		f.add("the lease of %v is not counted for its operation", le.job.ID)
	}
}

// occupiedByPool returns the expected values of workerPool.occupied.
func (chk checker) occupiedByPool() map[*workerPool]leaseCounts {
	type place struct {
		pool   *workerPool
		worker Worker
	}
	leases := map[place]leaseCounts{}
	for _, le := range chk.leases.all {
		if p := (place{le.pool, le.worker}); le.measured {
			leases[p] = leases[p].plus(le.counts(), 1)
		}
	}

	for p, counts := range leases { // order-free: each entry once
		if p.pool != nil {
			counts.waiting = p.pool.waitingOn(p.worker)
			leases[p] = counts
		}
	}

	occupied := map[*workerPool]leaseCounts{}
	for p, counts := range leases { // order-free: sums
		occupied[p.pool] = occupied[p.pool].plus(counts.on(p.worker), 1)
	}
	return occupied
}

// waitingOn returns how many of a worker's leases a limit keeps out of its slots.
func (pool *workerPool) waitingOn(w Worker) (waiting int64) {
	for key, use := range pool.limited { // order-free: a sum
		if key.worker == w {
			waiting += use.waiting
		}
	}
	return waiting
}

func (chk checker) checkRanks(f *violations, l *lane) {
	settled := chk.ranks.classifying.len()+chk.rotations.filling.len() == 0 &&
		chk.offers.opening == 0 && chk.fifoTenant == nil
	for _, q := range l.queues {
		if want := chk.ranks.classifyQueue(q); q.rank != want && settled {
			f.add("%s's jobs of %s are of rank %d, and taken for %d", l.owner.node.ID(), q.operation.name,
				want, q.rank)
		}
	}

	for sets := l.active; sets != 0; sets &= sets - 1 {
		set := first(sets)
		o := chk.offers.sets[set]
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

func (chk checker) checkReservations(f *violations) {
	var want activeReservations
	counted := &chk.headroom.reservations
	for _, r := range counted.expiry {
		want.add(chk.headroom.reservedPartOf(r.node), 1)
	}

	if want.all != counted.all {
		f.add("the active reservations are %+v, and %+v is counted", want.all, counted.all)
	} else if want.bySet != counted.bySet {
		f.add("the active reservations are counted in the wrong offer sets")
	}
}
