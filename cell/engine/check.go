package engine

import (
	"errors"
	"fmt"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/internal/container"
)

// Check recomputes the state's counters and indexes and returns all inconsistencies. It walks the
// whole state at once, so it is meant for tests. A running cell uses an [Inspection].
func (s *State) Check() error {
	c := checker{
		state: s, lanes: map[*Lane]*laneSums{}, leased: map[*Tenant]int64{},
		keyed: map[*concurrency]keySums{},
	}
	for j := range s.Jobs {
		c.job(j)
	}

	var total laneSums
	var finished, pinned, keys int64
	open := 0
	for _, l := range s.Lanes() {
		c.lane(l)
		c.links(l)
		c.waits(l)
		c.operations(l)
		c.taskIndex(l)
		total.plus(l.laneSums)

		if l.isOpen() {
			finished += l.finishedBytes
			open++
		}

		pinned += l.PinnedBytes()
		keys += l.Keys()
	}

	if pinned != s.totals.pinnedBytes {
		c.fault("the cell counts %d pinned bytes, its lanes have %d", s.totals.pinnedBytes, pinned)
	}

	c.total(&total)
	if 2*len(s.directory.tenants) != len(s.directory.lanes) {
		c.fault("%d lanes of %d tenants", len(s.directory.lanes), len(s.directory.tenants))
	}

	c.tenants()
	c.organizations()
	c.footprints()
	if finished != s.totals.finishedBytes || len(s.retention.byBytes) != open {
		c.fault("the cell counts %d bytes of ended jobs in %d open lanes, its %d open lanes %d",
			s.totals.finishedBytes, len(s.retention.byBytes), open, finished)
	}
	if keys != s.totals.keyRecords {
		c.fault("the cell counts %d keys, its lanes have %d", s.totals.keyRecords, keys)
	}

	c.keys()
	c.lists()
	c.moves()
	return errors.Join(c.faults...)
}

type checker struct {
	state  *State
	lanes  map[*Lane]*laneSums
	leased map[*Tenant]int64 // leases
	keyed  map[*concurrency]keySums
	faults []error
}

// keySums holds the expected counts of a concurrency key, by class.
type keySums struct{ live, leased [2]int64 }

// laneSums are a lane's counters.
type laneSums struct {
	counts                       [jobStates]int64
	liveJobs, liveBytes          int64
	finishedJobs, finishedBytes  int64
	liveDetails, finishedDetails int64     // the parts of those bytes; see attempts.go
	spentBytes                   int64     // see Job.spentBytes
	backlog, retained            Footprint // of unfinished jobs, and of finished ones that are not pinned
	sidelined                    sidelined
	tiers                        [tiers]tierSums
}

func (c *checker) fault(format string, args ...any) {
	if len(c.faults) < 20 { // further faults add little
		c.faults = append(c.faults, fmt.Errorf(format, args...))
	}
}

func (c *checker) job(j *Job) {
	if !j.State.Valid() {
		c.fault("%v in %v", j.ID, j.State)
		return
	}
	sums := c.lanes[j.Lane]
	if sums == nil {
		sums = &laneSums{}
		c.lanes[j.Lane] = sums
	}
	sums.add(j, 1)
	c.concurrency(j)
	c.record(j)
}

// record checks the invariants of a job that do not depend on other jobs.
func (c *checker) record(j *Job) {
	s := c.state
	if !s.has(j) || j.gone {
		c.fault("%v is lost at position %d, gone %v", j.ID, j.position, j.gone)
	}
	if !j.Lane.timers.holds(j) {
		c.fault("%v, which is %v, has timer %d and is due at %d", j.ID, j.State, j.timer, j.timerAt())
	}
	if j.Progress == &s.empty.progress && !j.untried() {
		c.fault("%v, which is %v, shares its progress with other jobs", j.ID, j.State)
	}
	if j.State == Leased && j.Lease.Token.Attempt != j.Attempt {
		c.fault("%v is leased for attempt %d of %d", j.ID, j.Lease.Token.Attempt, j.Attempt)
	}
	if j.State.Ended() != (j.finishSeq != 0) {
		c.fault("%v, which is %v, ended as number %d", j.ID, j.State, j.finishSeq)
	}
	if j.Spec.Key != "" && !j.State.Ended() && !s.hasLiveKey(j) {
		c.fault("%v is live, but its key does not stand for it", j.ID)
	}
}

// has reports whether the id index points to this record, or to the job that it copies.
func (s *State) has(j *Job) bool {
	position, found := s.store.positionOf(j.ID)
	return found && position == j.position && (j.inSlab() || j.is(*s.store.all.At(int(position))))
}

// hasLiveKey reports whether a live job's idempotency key points to the job.
func (s *State) hasLiveKey(j *Job) bool {
	if j.Lane.keys == nil {
		return false
	}
	its := func(ref keyRef) bool { return ref == liveKey(j) }
	_, found := j.Lane.keys.index.Find(tagOf(s.store.seed, hashKey(j.Spec.Key)), its)
	return found
}

// concurrency adds a job to the expected counts of its tenant and its concurrency keys.
func (c *checker) concurrency(j *Job) {
	t := j.Lane.Tenant
	if j.State.Ended() {
		return
	}

	var leased int64
	if j.State == Leased {
		leased = 1
	}
	if j.Lane.countsLeases() {
		c.leased[t] += leased
	}

	for _, k := range j.Spec.Keys {
		record := t.concurrency[k.Key]
		if record == nil {
			c.fault("%v is %v, and its concurrency key %q has no record", j.ID, j.State, k.Key)
			continue
		}
		sums := c.keyed[record]
		sums.live[j.Lane.ID.Class.Index()]++
		sums.leased[j.Lane.ID.Class.Index()] += leased
		c.keyed[record] = sums
	}
}

// tenants checks each tenant's own data, and that every leased count equals the number of live
// leases.
func (c *checker) tenants() {
	s := c.state
	keys := 0
	for _, t := range s.Tenants() {
		id := t.Policy.Tenant
		if t.Leased() != c.leased[t] {
			c.fault("tenant %q counts %d leases, and has %d", id, t.Leased(), c.leased[t])
		}
		if o := t.Policy.Organization; o != "" && s.directory.organizations[o] == nil {
			c.fault("tenant %q is of organization %q, which has no record", id, o)
		}

		n, kept := len(t.starts.at), s.startsKept(t)
		if n > kept || (n < kept && t.starts.first != 0) {
			c.fault("tenant %q remembers %d starts from %d on, of at most %d",
				id, n, t.starts.first, kept)
		}

		keys += len(t.concurrency)
		c.estimates(t)
	}

	if keys != len(s.directory.concurrency) {
		c.fault("%d concurrency keys in the walk, and tenants have %d",
			len(s.directory.concurrency), keys)
	}

	for i, k := range s.directory.concurrency {
		if sums := c.keyed[k]; k.position != i || k.tenant.concurrency[k.key] != k ||
			k.live != sums.live || k.leased != sums.leased ||
			k.live == [2]int64{} {
			c.fault("concurrency key %q of tenant %q counts %d live jobs and %d leases, and has %d and %d",
				k.key, k.tenant.Policy.Tenant, k.live,
				k.leased, sums.live, sums.leased)
		}
	}

	if len(s.directory.organizationList) != len(s.directory.organizations) {
		c.fault("%d organizations in the walk, %d by id",
			len(s.directory.organizationList), len(s.directory.organizations))
	}
}

// organizations checks each organization's counters against its tenants' lanes.
func (c *checker) organizations() {
	sums := map[*Organization]*Organization{}
	for _, o := range c.state.directory.organizations { // order-free: makes a map
		sums[o] = &Organization{}
	}

	for id, t := range c.state.directory.tenants { // order-free: sums
		if t.organization != c.state.organizationOf(t) {
			c.fault("tenant %q is counted for another organization than %q", id, t.Policy.Organization)
			continue
		}

		for _, l := range t.lanes {
			if o := sums[t.organization]; o != nil {
				o.add(l.liveJobs, l.liveBytes, l.Keys())
				o.held.Add(l.Held(), 1)
			}
		}
	}

	for o, want := range sums { // order-free: faults of each
		if o.liveJobs != want.liveJobs || o.liveBytes != want.liveBytes || o.keys != want.keys ||
			o.held != want.held {
			c.fault("an organization counts %+v, its lanes come to %+v", *o, *want)
		}
	}
}

// estimates checks that a tenant's estimates are listed once each.
func (c *checker) estimates(t *Tenant) {
	for i, e := range t.estimates {
		if t.estimates.index(e.operation) != i {
			c.fault("tenant %q has two estimates of %q", t.Policy.Tenant, e.operation)
		}
	}
}

func (c *checker) lane(l *Lane) {
	want := c.lanes[l]
	if want == nil {
		want = &laneSums{}
	}

	c.sums(l, *want)
	c.place(l)
	c.objects(l)

	for i := 0; l.timers != nil && i < l.timers.Len(); i++ {
		if j := l.timers.At(i).job; int(j.timer) != i+1 || j.gone || j.Lane != l {
			c.fault("timer %d of %v is that of %v, which has timer %d", i+1, l.ID, j.ID, j.timer)
		}
	}

	var jobs int64
	var lists []*jobList
	for t := range l.finished {
		lists = append(lists, &l.finished[t].dropped, &l.finished[t].whole)
	}

	for _, list := range lists {
		var seq uint64
		var older *Job
		for j := list.oldest; j != nil; older, j = j, j.newer {
			if j.older != older || j.finishSeq <= seq || j.Lane != l || j.gone || j.finishedList() != list {
				c.fault("%v, ended as number %d, is out of place after number %d in %v", j.ID, j.finishSeq, seq, l.ID)
			}
			seq = j.finishSeq
			jobs++
		}

		if list.newest != older {
			c.fault("the ended jobs of %v have another newest than their last", l.ID)
		}
	}

	var details int64
	for _, j := range l.detailed.All {
		details += j.history().detailBytes()
	}

	if details != l.finishedDetails {
		c.fault("lane %v counts %d bytes of details, and lists %d", l.ID, l.finishedDetails, details)
	}
	if jobs != l.finishedJobs {
		c.fault("lane %v counts %d ended jobs, and lists %d", l.ID, l.finishedJobs, jobs)
	}
}

// keys checks that the idempotency keys of finished jobs are in order, and that every other key
// belongs to a live job.
func (c *checker) keys() {
	s := c.state
	var listed, live int64
	for _, l := range s.directory.lanes {
		if l.keys != nil {
			listed += c.keyRuns(l, &l.keys.long) + c.keyRuns(l, &l.keys.brief)
		}
	}

	for j := range s.Jobs {
		if j.Spec.Key != "" && !j.State.Ended() {
			live++
		}
	}

	if listed+live != s.totals.keyRecords {
		c.fault("%d keys are listed and %d are of live jobs, of %d",
			listed, live, s.totals.keyRecords)
	}
}

// keyRuns checks one list of finished jobs' keys and returns its length.
func (c *checker) keyRuns(l *Lane, runs *keyRuns) int64 {
	count, last := 0, uint64(0)
	for i, run := range runs.runs {
		for at := run.head; at < len(run.records); at++ {
			r := &run.records[at]
			if r.seq <= last || l.keys.runsOf(r) != runs {
				c.fault("the key of %v, end number %d, is out of order", r.job, r.seq)
			}
			c.key(l, r)
			count, last = count+1, r.seq
		}

		if run.head >= len(run.records) || run.last != last {
			c.fault("run %d of the keys of %v is empty, or does not end at %d", i, l.ID, run.last)
		}
	}

	if count != runs.count {
		c.fault("%v counts %d keys of ended jobs, and has %d", l.ID, runs.count, count)
	}
	return int64(count)
}

// key checks the key of an ended job.
func (c *checker) key(l *Lane, r *keyRecord) {
	if c.state.key(l, r.hash).ended != r {
		c.fault("the key of %v, end number %d, is out of place", r.job, r.seq)
	}
}

// checkOrder checks that a list is sorted and that its counts are correct.
func checkOrder[T any](c *checker, l *Lane, what string, sorted *container.Sorted[T]) {
	if err := sorted.Check(); err != nil {
		c.fault("the %s of %v: %v", what, l.ID, err)
	}
}

// lists checks that the lanes' lists have every job once, in order.
func (c *checker) lists() {
	s := c.state
	listed := 0
	for _, l := range s.directory.lanes {
		checkOrder(c, l, "jobs", &l.list)
		listed += c.slabs(l)
		for number, j := range l.list.All {
			listed++
			if j.Seq != number || j.Lane != l || !s.has(j) {
				c.fault("lane %v lists %v, which is not its", l.ID, j.ID)
			}
		}
	}

	if listed != s.store.byID.Len() {
		c.fault("the lanes list %d jobs of %d", listed, s.store.byID.Len())
	}
}

// slabs checks a lane's slabs and returns the number of jobs in them.
func (c *checker) slabs(l *Lane) (jobs int) {
	checkOrder(c, l, "slabs", &l.slabStore)
	var last uint64
	for first, slab := range l.slabStore.All {
		live, bytes := 0, 0
		for at, r := range slab.jobs {
			if r.seq <= last || (!r.taken && (at < slab.head || l.list.At(r.seq) != nil)) {
				c.fault("shelved job %v is out of order in %v", r.id, l.ID)
			}
			last = r.seq
			if !r.taken {
				live, bytes = live+1, bytes+int(r.content+r.key)
			}
		}

		if own, _ := c.state.store.slabs.At(slab.first); own != slab || slab.lane != l ||
			first != slab.firstSeq() || live != slab.live || bytes != slab.liveBytes ||
			live == 0 || slab.jobs[slab.head].taken {
			c.fault("the slab of %v from %d is lost, or miscounts its %d jobs", l.ID, first, live)
		}
		jobs += live
	}

	if jobs != l.shelved {
		c.fault("lane %v counts %d shelved jobs, and has %d", l.ID, l.shelved, jobs)
	}
	return jobs
}

// moves checks that every change in a tracked lane is numbered once and refers to a valid record.
func (c *checker) moves() {
	if n := len(c.state.tracking.dirty); n > 0 {
		c.fault("%d changes have no numbers", n)
	}

	tracked := 0
	for _, l := range c.state.directory.lanes {
		if l.tracker != nil {
			tracked++
			c.tracker(l, l.tracker)
		}
	}

	if n := len(c.state.tracking.lanes); n != tracked {
		c.fault("%d lanes are listed as tracked, %d are", n, tracked)
	}
}

// contradicts describes an inconsistency between a lane's mode and its migration state, or returns
// "" if there is none.
func (l *Lane) contradicts() string {
	k := l.tracker
	filled := l.Mode == cell.ModeStaged || l.Mode == cell.ModeStandby
	switch {
	case !l.Mode.Valid() || ((l.Mode == cell.ModeFenced) != (l.Fence != 0) &&
		(l.Mode == cell.ModeFenced || l.isOpen())):
		return fmt.Sprintf("is %v, fenced at %d", l.Mode, l.Fence)
	case l.Tracked != (k != nil) || (k != nil && (!l.countsLeases() || k.since > l.Change)):
		return fmt.Sprintf("is %v, tracked %v, at change %d", l.Mode, l.Tracked, l.Change)
	case !filled && (l.Cursor != Cursor{} || l.inherited != nil), filled && l.Cursor.Change != l.Change:
		return fmt.Sprintf("is %v, filled up to %v, at change %d", l.Mode, l.Cursor, l.Change)
	case l.Mode != cell.ModeFenced && l.atFence != cell.TenantAccount{}, l.wiping && l.Mode != cell.ModeStaged:
		return fmt.Sprintf("is %v, with an account of its fence, or half wiped", l.Mode)
	default:
		return ""
	}
}

func (c *checker) tracker(l *Lane, k *tracker) {
	checkOrder(c, l, "changes", &k.changes)
	gone := 0
	for number, entry := range k.changes.All {
		switch {
		case entry.number != number || entry.tracking != k.number || entry.lane != l ||
			entry.number <= k.since || entry.number > l.Change:
			c.fault("change %d of %v is out of place", number, l.ID)
		case entry.gone():
			gone++
		case entry.job != nil &&
			(entry.job.changeEntry != entry || entry.job.gone || entry.job.Lane != l),
			entry.key.lane != nil &&
				(l.keys.changeEntry(entry.key.seq) != entry || entry.key.record() == nil):
			c.fault("change %d of %v is of what is not there", number, l.ID)
		}
	}

	if gone != k.gone {
		c.fault("lane %v counts %d records that are gone, and has %d", l.ID, k.gone, gone)
	}
}
