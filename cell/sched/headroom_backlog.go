package sched

import "github.com/fairlead/fairlead/cell/sched/headroom"

// queuesSampled is the number of a lane's queues that are checked for workers. Further ones count
// as having some, so that dispatch takes constant time.
const queuesSampled = 16

func (l *lane) sampledQueues() []*queue { return l.queues[:min(len(l.queues), queuesSampled)] }

// eligibleJobs returns the number of a lane's waiting jobs that compete for slots: those that are
// not paused and that some worker can run. While the cell has no worker, any job may find one.
func (hs *headroomState) eligibleJobs(l *lane) int64 {
	jobs := int64(l.ready-l.limited) - int64(l.paused)
	if hs.offers.live == 0 {
		return jobs
	}

	for _, q := range l.sampledQueues() {
		if !q.paused && q.sets&hs.offers.live == 0 {
			jobs -= int64(q.size - q.limited)
		}
	}
	return jobs
}

// isBulk reports whether so many of a lane's waiting jobs are bulk work.
func (hs *headroomState) isBulk(l *lane, jobs int64) bool {
	return headroom.IsBulk(jobs, int64(l.owner.jobs-l.owner.leases), hs.scaleOf(l))
}

// besideOwnFlood reports whether a lane's tenant has a large flood, and the lane has only a few
// jobs apart from it. A flood that is spread over many operations has no such jobs.
func (hs *headroomState) besideOwnFlood(l *lane) bool {
	t := l.owner
	if !t.lanes[0].floods() && !t.lanes[1].floods() {
		return false
	}

	var bulk int64
	for _, q := range l.sampledQueues() {
		if q.bulk && !q.paused && q.sets&hs.offers.live != 0 {
			bulk += int64(q.size - q.limited)
		}
	}
	return (bulk > 0 || !l.floods()) && !hs.isBulk(l, hs.eligibleJobs(l)-bulk)
}

// updateSize classifies a lane's backlog, and updates the sums.
func (hs *headroomState) updateSize(l *lane) {
	old := l.size
	l.size = l.backlog.Size(hs.scaleOf(l), hs.weightless(l.owner))

	if old != headroom.NoBacklog {
		hs.backlogs--
	}
	if l.backlogged() {
		hs.backlogs++
	}

	if old < headroom.SmallFlood && l.size >= headroom.SmallFlood {
		// Its first jobs were taken for a burst.
		for _, d := range hs.demands {
			d.need.Release(float64(l.slotsTaken()))
		}
	}
	hs.countBacklog(l)
}

// endBacklog marks a lane as no longer backlogged.
func (hs *headroomState) endBacklog(l *lane) {
	if l.backlogged() {
		l.backlog = headroom.Backlog{}
		hs.updateSize(l)
	}
}

func (l *lane) backlogged() bool { return l.size != headroom.NoBacklog }

// rankOfRest returns the rank that the lane's next lease counts as.
func (l *lane) rankOfRest() headroom.Rank {
	if l.overflow {
		return headroom.Bulk
	}
	return l.access.RankOfRest(l.size)
}

// rankOfInherited is like lane.rankOfRest for a lease that an earlier leader granted.
func rankOfInherited(t *tenant, class int) headroom.Rank {
	if l := t.lanes[class]; t.taken()[class] < headroom.QuietJobs && (l == nil || !l.backlogged()) {
		return headroom.Quiet
	}
	return headroom.Bulk
}
