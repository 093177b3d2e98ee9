package sched

// jobQueues adds and removes waiting jobs, and blocks them on keys, gates and pauses.
type jobQueues struct {
	*core
	store     *jobStore
	headroom  *headroomState
	budgets   *budgetMeters
	gates     *gatekeeper
	stats     *waitStats
	ranks     *ranker
	limiter   *limiter
	waitlists *waitlists

	spareKeyGroups spares[keyGroup]
	spareQueues    spares[queue]
	spareLanes     spares[lane]
	spareKeys      spares[key]
	spareWaits     spares[keyWait]

	waits   map[keyWaitID]*keyWait
	pending pending
}

// newJob returns a job that the caller must add to the index or to a slab.
func (qs *jobQueues) newJob(t *tenant, it *Item, op *operation) *job {
	j := qs.store.spareJobs.get()
	j.owner = t
	qs.store.describe(j, it, op)
	was := t.present()
	t.jobs++
	qs.headroom.updatePresence(t, was)
	return j
}

// forgetJob frees a job that is neither waiting nor leased.
func (qs *jobQueues) forgetJob(j *job) {
	qs.store.jobs.remove(j)
	qs.store.dropExtras(j)
	was := j.owner.present()
	j.owner.jobs--
	qs.headroom.updatePresence(j.owner, was)
	*j = job{}
	qs.store.spareJobs.put(j)
}

// enqueue adds a job to its lane.
func (qs *jobQueues) enqueue(j *job) {
	if !j.operation.known {
		j.operation = qs.operation(j.operation.name)
	}
	l := qs.laneFor(j)
	l.ready++
	q := qs.queueFor(l, j)
	qs.push(qs.keyGroupOf(q, qs.keysFor(j.owner, j.queueKeys(), j.Seq)), j)
	qs.headroom.countPaused(q, 1)
	qs.limiter.noteQueued(q)
	qs.noteArrival(q)
}

// noteArrival updates a lane after a job has joined one of its queues.
func (qs *jobQueues) noteArrival(q *queue) {
	l := q.lane
	if l.overflow || !qs.headroomEnabled() {
		return
	}

	eligible := !q.paused && q.sets&qs.offers.live != 0
	if l.backlog.Deep() && qs.headroom.eligibleJobs(l) == 1 && eligible {
		qs.headroom.endBacklog(l) // its workers have left, which updates no lane
	}

	qs.headroom.renewReservation(l.owner.node)
	qs.limiter.noteLimitedArrival(q)
	if !q.bulk && qs.headroom.isBulk(l, l.waitingFor(q.operation)) {
		q.bulk = true
		qs.ranks.setRank(q, qs.ranks.classifyQueue(q))
	}
	qs.ranks.classifyTenant(l.owner)
}

// unqueue takes a job out of its lane.
func (qs *jobQueues) unqueue(j *job) {
	q := j.group.queue
	l := q.lane
	qs.headroom.countPaused(q, -1)
	qs.pull(j)
	qs.limiter.noteQueued(q)
	if q.size == 0 {
		qs.forgetQueue(q)
	}
	l.ready--
	if l.ready == 0 {
		qs.forgetLane(l)
	}
}

// removeWaiting removes a waiting job, whether it is queued or parked.
func (qs *jobQueues) removeWaiting(j *job) {
	qs.waiting--
	j.owner.waiting--
	qs.stats.releaseCheckpoint(j)
	if j.parked {
		j.parked = false
		return
	}
	qs.unqueue(j)
	t := j.owner
	qs.forgetJob(j)
	qs.forgetTenant(t)
}
