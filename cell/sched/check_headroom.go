package sched

import (
	"maps"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched/headroom"
)

// checkHeadroom verifies that the counts of long leases match the live leases, that queues have the
// right length, and that a lane is in a short-job rotation exactly when it has a runnable short
// job.
func (s *Scheduler) checkHeadroom(f *violations) {
	held, longs := map[*workerPool]int64{}, s.longsByPool()
	shorts, flows := map[*workerPool][2][tiers]int64{}, map[*flow][2]int32{}
	growing, flooding := 0, map[*workerPool]int64{}
	for _, le := range s.leases.all {
		if le.flow == nil {
			continue
		}
		if le.grows != 0 {
			growing++
		}
		if le.floods() {
			flooding[le.pool]++
		}
		n := flows[le.flow]
		n[0]++
		if le.overdue {
			n[1]++
		}
		flows[le.flow] = n
		if s.flowOf(le.job.owner, s.offers.latest(le.job.operation)) != le.flow {
			f.add("the lease of %v is not in its tenant's flow", le.job.ID)
		}
		brief := shorts[le.pool]
		for l := int(le.length); l < tiers; l++ {
			brief[le.class()][l]++
		}
		shorts[le.pool] = brief
		held[le.pool]++
	}
	if growing != len(s.leases.growing) {
		f.add("%d leases are short, and %d are counted", growing, len(s.leases.growing))
	}
	f.err(checkHeap(s.leases.growing, "short leases"))
	for x, n := range flows { // order-free: entries are independent
		if n != [2]int32{x.held, x.overdue} || x.jobs < x.held {
			f.add("a flow has %v leases and overdue leases, but counts %+v", n, *x)
		}
	}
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
			if c := &o.pools[k]; c.held != held[c] || c.longs != longs[c] {
				f.add("workers of set %d hold %d leases, %v of them long, and %d and %v are counted", i, held[c],
					longs[c], c.held, c.longs)
			} else if c.shorts != shorts[c] {
				f.add("workers of set %d hold %v short leases, and %v are counted", i, shorts[c], c.shorts)
			} else if c.flooding != flooding[c] {
				f.add("floods hold %d leases of set %d, and %d are counted", flooding[c], i, c.flooding)
			}
		}
	}
	for _, lanes := range s.runnable.lanes {
		for _, l := range lanes {
			s.checkShort(f, l)
		}
	}
}

// checkBacklogs verifies the sums of backlogs, and the organizations' use.
func (s *Scheduler) checkBacklogs(f *violations) {
	want := headroomState{organizations: map[cell.OrganizationID]organizationUse{}}
	for _, lanes := range s.runnable.lanes {
		for _, l := range lanes {
			part := l.backlogPart
			for sets := part.sets & l.active; sets != 0; sets &= sets - 1 {
				want.waiting[first(sets)] = want.waiting[first(sets)].Plus(part.inSets)
			}
			want.addUse(part.organization, 0, part.inOwn)
		}
	}
	for _, le := range s.leases.all {
		if le.flow != nil && !le.ending {
			want.addUse(le.job.owner.node.Organization(), 1, headroom.Backlogs{})
		}
	}

	if want.waiting != s.headroom.waiting {
		f.add("the sums of backlogs differ from the runnable lanes' parts")
	}
	if counted := s.headroom.organizations; !maps.Equal(want.organizations, counted) {
		f.add("organizations use %v, and %v is counted", want.organizations, counted)
	}
}

// longsByPool returns the expected values of workerPool.longs.
func (s *Scheduler) longsByPool() map[*workerPool][tiers]int64 {
	type place struct {
		pool   *workerPool
		worker Worker
		tier   length
	}
	leases, longs := map[place]int64{}, map[*workerPool][tiers]int64{}
	for _, le := range s.leases.all {
		n := longs[le.pool]
		for tier := range le.length {
			p := place{le.pool, le.worker, tier}
			leases[p]++
			if le.worker.occupied(leases[p]) == leases[p] {
				n[tier]++
			}
		}
		longs[le.pool] = n
	}
	return longs
}

func (s *Scheduler) checkShort(f *violations, l *lane) {
	settled := s.headroom.classifying.len()+s.headroom.filling.len() == 0 && s.offers.opening == 0 &&
		s.fifoTenant == nil
	for _, q := range l.queues {
		if want := s.classifyLength(q); q.length != want && settled {
			f.add("%s's jobs of %s are of length %d, and taken for %d", l.owner.node.ID(), q.operation.name,
				want, q.length)
		}
	}
	for sets := l.active; sets != 0; sets &= sets - 1 {
		set := first(sets)
		o := s.offers.sets[set]
		if is := l.node().Active(aheadRotation(set)); is != (o.ahead && l.ahead) && settled {
			f.add("%s waits ahead of the floods of set %d: %v", l.owner.node.ID(), set, is)
		}
		for i, open := range o.short {
			has := open && l.best(set, o.operations, length(i)) != nil
			if is := l.node().Active(rotation(set, length(i))); is != has && settled {
				f.add("%s waits among the short of set %d: %v, not %v", l.owner.node.ID(), set, is, has)
			}
		}
	}
}
