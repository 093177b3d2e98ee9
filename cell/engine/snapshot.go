package engine

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
)

// The kinds of record in a snapshot. Numbers are never reused.
const (
	recordHeader       = 1
	recordLane         = 2
	recordJob          = 3
	recordKey          = 4
	recordEnd          = 5
	recordTenant       = 6 // tenant state outside its lanes
	recordOrganization = 7
	recordConcurrency  = 8
	recordMove         = 9  // migration state; follows the lane's record
	recordChange       = 10 // the number of the last change of a job or key of a tracked lane
	recordPackedJob    = 11 // see SubmitFact.Packed
	recordObject       = 12
	recordBudgets      = 24
	recordEvictions    = 25 // follows the lane's record
)

// ErrSnapshot is wrapped by errors about a truncated, corrupt or inconsistent snapshot. Nothing was
// restored.
var ErrSnapshot = errors.New("snapshot damaged")

// Snapshot streams the state as of BeginSnapshot while Apply continues. It is copy-on-write: Apply
// sets aside a copy of each unwritten record before its first change, and has no other cost.
type Snapshot struct {
	state   *State
	header  *headerRecord  // nil once written
	budgets *budgetsRecord // written with the header; nil for none
	// aside holds the copies that are not yet written.
	aside aside
	// These fields are the positions of the walks. Records below an index in the list of the same
	// name are written or set aside. keys, objects and gone select a lane or tracker, and key,
	// object and change are the positions within it.
	organization, lane, tenant, concurrency, job int
	shelves, keys, objects, gone                 int
	slabs                                        Walk
	key, object, change                          uint64
	trackers                                     []*tracker
	// These fields end the walks. Records added after BeginSnapshot are excluded.
	organizationsEnd, lanesEnd int
	keysEnd, acceptedEnd       uint64

	chunkBytes, chunkSteps int // see the constants of these names
	crc                    uint32
	records                uint64
	done                   bool
}

// aside holds the original values of records that changed after BeginSnapshot.
type aside struct {
	organizations []Organization
	lanes         []laneRecord
	tenants       []tenantRecord
	concurrency   []concurrency
	jobs          []asideJob
	keys          []asideKey
	objects       []asideObject
	changes       []changeRecord // deletions
}

// asideJob is a job and the number of its last change, 0 for none.
type asideJob struct {
	job    *Job
	number uint64
}

type asideObject struct {
	object Object
	number uint64
}

type asideKey struct {
	key    laneKey
	number uint64
}

// BeginSnapshot starts a snapshot in a time that is independent of the state's size. It returns an
// error until the previous snapshot has been read to its end or closed.
func (s *State) BeginSnapshot() (*Snapshot, error) {
	if s.snapshots.current != nil {
		return nil, errors.New("a snapshot is already in progress")
	}
	s.snapshots.generation++
	header := s.header()
	s.snapshots.current = &Snapshot{
		state: s, header: &header, trackers: s.trackers(),
		organizationsEnd: len(s.directory.organizationList),
		lanesEnd:         len(s.directory.lanes), keysEnd: s.serials.ended,
		chunkBytes: snapshotChunkBytes, chunkSteps: snapshotChunkSteps, budgets: s.budgets.record(),
		acceptedEnd: s.serials.accepted,
	}
	return s.snapshots.current, nil
}

// trackers returns the trackers of all tracked lanes.
func (s *State) trackers() []*tracker {
	all := make([]*tracker, len(s.tracking.lanes))
	for i, l := range s.tracking.lanes {
		all[i] = l.tracker
	}
	return all
}

// numberOf returns a record's change number as of BeginSnapshot. The record must not have changed
// since.
func (n *Snapshot) numberOf(t *changeEntry) uint64 {
	if t == nil {
		return 0
	}
	for _, k := range n.trackers { // few lanes move at a time
		if k.number == t.tracking {
			return t.number
		}
	}
	return 0
}

// touch must be called before a job's record changes. Each new call of it, or of the methods below,
// needs a test that fails without it: see touch_cases_test.go.
func (s *State) touch(j *Job) {
	s.unshelve(j)
	s.mark(j)
	s.setAside(j)
}

// setAside copies the job for a snapshot in progress, if necessary.
func (s *State) setAside(j *Job) {
	if s.snapshots.current == nil || j.written == uint32(s.snapshots.generation) {
		return
	}
	j.written = uint32(s.snapshots.generation)
	was := *j
	if j.Progress != &s.empty.progress && !j.frozen() {
		was.Progress = new(*j.Progress)
	}
	n := s.snapshots.current
	n.aside.jobs = append(n.aside.jobs, asideJob{&was, n.numberOf(j.changeEntry)})
}

// touchLane must be called before a lane's record, or its tenant's policy, changes.
func (s *State) touchLane(l *Lane) {
	if s.snapshots.current == nil || l.written == s.snapshots.generation {
		return
	}
	l.written = s.snapshots.generation
	s.snapshots.current.aside.lanes = append(s.snapshots.current.aside.lanes, l.record())
}

// touchTenant must be called before tenant state other than its policy and lanes changes.
func (s *State) touchTenant(t *Tenant) {
	if s.snapshots.current == nil || t.written == s.snapshots.generation {
		return
	}
	t.written = s.snapshots.generation
	if r := t.record(); !r.empty() {
		s.snapshots.current.aside.tenants = append(s.snapshots.current.aside.tenants, r)
	}
}

// touchOrganization must be called before an organization's record changes.
func (s *State) touchOrganization(o *Organization) {
	if s.snapshots.current == nil || o.written == s.snapshots.generation {
		return
	}
	o.written = s.snapshots.generation
	s.snapshots.current.aside.organizations = append(s.snapshots.current.aside.organizations, *o)
}

// touchConcurrency must be called before a concurrency key's bound changes, or its last live job
// ends.
func (s *State) touchConcurrency(c *concurrency) {
	if s.snapshots.current == nil || c.written == s.snapshots.generation {
		return
	}
	c.written = s.snapshots.generation
	s.snapshots.current.aside.concurrency = append(s.snapshots.current.aside.concurrency, *c)
}

// touchKey must be called before a finished job's key is removed, or outlives its job in a tracked
// lane.
func (s *State) touchKey(l *Lane, r *keyRecord) {
	n := s.snapshots.current
	if n == nil || r.written == uint32(s.snapshots.generation) {
		return
	}
	r.written = uint32(s.snapshots.generation)
	n.aside.keys = append(n.aside.keys, asideKey{laneKey{*r, l}, n.numberOf(l.keys.changeEntry(r.seq))})
}

// setObjectAside copies the object for a snapshot in progress, if necessary.
func (s *State) setObjectAside(o *Object) {
	if n := s.snapshots.current; n != nil && o.written != s.snapshots.generation {
		o.written = s.snapshots.generation
		n.aside.objects = append(n.aside.objects, asideObject{*o, n.numberOf(o.changeEntry)})
	}
}

// touchGone must be called before a tracked lane discards a deletion.
func (s *State) touchGone(t *changeEntry) {
	if s.snapshots.current == nil || t.written == s.snapshots.generation {
		return
	}
	t.written = s.snapshots.generation
	if s.snapshots.current.numberOf(t) != 0 {
		s.snapshots.current.aside.changes = append(s.snapshots.current.aside.changes, t.record())
	}
}

// moving must be called before the last job of state.store.all takes the place of another, which
// the walk may have passed.
func (n *Snapshot) moving(last *Job, to int) {
	if to < n.job && int(last.position) >= n.job {
		n.state.setAside(last)
	}
}

// movingConcurrency is moving for State.directory.concurrency.
func (n *Snapshot) movingConcurrency(last *concurrency, to int) {
	if to < n.concurrency && last.position >= n.concurrency {
		n.state.touchConcurrency(last)
	}
}

const (
	// snapshotChunkBytes is the approximate size of a chunk. It keeps the time for which Encode needs
	// the state's lock well under a millisecond.
	snapshotChunkBytes = 32 << 10
	// snapshotChunkSteps limits the records that Encode examines, since many in a row may already
	// have been set aside.
	snapshotChunkSteps = 512
)

// Encode appends the next chunk to dst, and reports whether it is the last. A chunk exceeds 32 KiB
// by at most one record and may be empty. The caller must hold the state's lock, and the snapshot
// must not be closed.
func (n *Snapshot) Encode(dst []byte) (c Chunk, last bool) {
	w := wire{b: dst}
	for steps := 0; !last && steps < n.chunkSteps && len(w.b)-len(dst) < n.chunkBytes; steps++ {
		last = !n.step(&w)
	}
	return w.chunk(), last
}

// Seal adds the bytes of a filled chunk to the snapshot's checksum. It returns them, followed by
// the snapshot's end if the chunk is the last. It needs no lock.
func (n *Snapshot) Seal(chunk []byte, last bool) []byte {
	n.crc = crc32.Update(n.crc, crc32.MakeTable(crc32.Castagnoli), chunk)
	if !last {
		return chunk
	}
	w := wire{b: chunk}
	at := w.begin(recordEnd)
	unsigned(&w, &n.records)
	w.b = binary.LittleEndian.AppendUint32(w.b, n.crc)
	w.end(at)
	return w.b
}

// Next is Encode and Seal for a state whose payloads are all in memory. With the last chunk it
// closes the snapshot and returns io.EOF.
func (n *Snapshot) Next(dst []byte) ([]byte, error) {
	if n.done {
		return dst, io.EOF
	}
	c, last := n.Encode(dst)
	b := c.Whole()
	b = append(b[:len(dst)], n.Seal(b[len(dst):], last)...)
	if !last {
		return b, nil
	}
	n.Close()
	return b, io.EOF
}

// step advances the walk and returns false at the end. Organizations precede their tenants' lanes,
// and lanes precede the records that refer to them.
func (n *Snapshot) step(w *wire) bool {
	if n.header != nil {
		n.put(w, recordHeader, n.header)
		if n.budgets != nil {
			n.put(w, recordBudgets, n.budgets)
		}
		n.header = nil
		return true
	}
	return n.stepParents(w) || n.stepTenants(w) || n.stepJobs(w) || n.stepKeys(w) ||
		n.stepObjects(w) || n.stepGone(w)
}

// stepParents takes the next step among the organizations and the lanes.
func (n *Snapshot) stepParents(w *wire) bool {
	s := n.state
	switch {
	case len(n.aside.organizations) > 0:
		o := takeLast(&n.aside.organizations)
		n.put(w, recordOrganization, &o)
	case n.organization < n.organizationsEnd:
		o := s.directory.organizationList[n.organization]
		n.organization++
		if o.written != s.snapshots.generation {
			o.written = s.snapshots.generation
			n.put(w, recordOrganization, o)
		}
	case len(n.aside.lanes) > 0:
		n.writeLane(w, takeLast(&n.aside.lanes))
	case n.lane < n.lanesEnd:
		l := s.directory.lanes[n.lane]
		n.lane++
		if l.written != s.snapshots.generation {
			l.written = s.snapshots.generation
			n.writeLane(w, l.record())
		}
	default:
		return false
	}
	return true
}

// stepTenants takes the next step among the tenants and their concurrency keys.
func (n *Snapshot) stepTenants(w *wire) bool {
	s := n.state
	switch {
	case len(n.aside.tenants) > 0:
		t := takeLast(&n.aside.tenants)
		n.put(w, recordTenant, &t)
	case n.tenant < n.lanesEnd:
		t := s.directory.lanes[n.tenant].Tenant
		n.tenant += classes
		if t.written != s.snapshots.generation {
			t.written = s.snapshots.generation
			if r := t.record(); !r.empty() {
				n.put(w, recordTenant, &r)
			}
		}
	case len(n.aside.concurrency) > 0:
		c := takeLast(&n.aside.concurrency)
		n.put(w, recordConcurrency, &c)
	case n.concurrency < len(s.directory.concurrency):
		c := s.directory.concurrency[n.concurrency]
		n.concurrency++
		if c.written != s.snapshots.generation {
			c.written = s.snapshots.generation
			n.put(w, recordConcurrency, c)
		}
	default:
		return false
	}
	return true
}

// stepJobs takes the next step among the jobs.
func (n *Snapshot) stepJobs(w *wire) bool {
	s := n.state
	switch {
	case len(n.aside.jobs) > 0:
		j := takeLast(&n.aside.jobs)
		n.writeJob(w, j.job.thaw(), j.number)
	case n.shelves < n.lanesEnd: // first, because an unshelved job joins State.store.all
		n.stepSlabs(w)
	case n.job < s.store.all.Len():
		j := *s.store.all.At(n.job)
		n.job++
		if j.written != uint32(s.snapshots.generation) {
			j.written = uint32(s.snapshots.generation)
			n.writeJob(w, j.thaw(), n.numberOf(j.changeEntry))
		}
	default:
		return false
	}
	return true
}

// stepSlabs takes the next step among a lane's shelved jobs.
func (n *Snapshot) stepSlabs(w *wire) {
	s, walk := n.state, &n.slabs
	p := s.directory.lanes[n.shelves].shelvedAfter(walk.seq, walk.last)
	if p.slab == nil || p.record().seq > n.acceptedEnd {
		n.shelves++
		*walk = Walk{}
		return
	}
	walk.seq, walk.last = p.record().seq, p
	if p.record().written == uint32(s.snapshots.generation) {
		return // it was imported after the mark, with the number that it had in its source
	}
	p.record().written = uint32(s.snapshots.generation)
	n.writeJob(w, p.read(&walk.copy), 0)
}

// stepKeys takes the next step among the idempotency keys of ended jobs.
func (n *Snapshot) stepKeys(w *wire) bool {
	s := n.state
	switch {
	case len(n.aside.keys) > 0:
		k := takeLast(&n.aside.keys)
		n.writeKey(w, &k.key, k.number)
	case n.keys < n.lanesEnd:
		l := s.directory.lanes[n.keys]
		r := l.keys.after(n.key)
		if r == nil || r.seq > n.keysEnd {
			n.keys++
			n.key = 0
			break
		}
		n.key = r.seq
		if r.written != uint32(s.snapshots.generation) {
			r.written = uint32(s.snapshots.generation)
			n.writeKey(w, &laneKey{*r, l}, n.numberOf(l.keys.changeEntry(r.seq)))
		}
	default:
		return false
	}
	return true
}

// stepObjects takes the next step among the objects of lanes.
func (n *Snapshot) stepObjects(w *wire) bool {
	s := n.state
	switch {
	case len(n.aside.objects) > 0:
		o := takeLast(&n.aside.objects)
		n.writeObject(w, &o.object, o.number)
	case n.objects < n.lanesEnd:
		o := s.directory.lanes[n.objects].objects.after(n.object)
		if o == nil || o.seq > n.keysEnd {
			n.objects++
			n.object = 0
			break
		}
		n.object = o.seq
		if o.written != s.snapshots.generation {
			o.written = s.snapshots.generation
			n.writeObject(w, o, n.numberOf(o.changeEntry))
		}
	default:
		return false
	}
	return true
}

// stepGone takes the next step among the deletions in tracked lanes.
func (n *Snapshot) stepGone(w *wire) bool {
	switch {
	case len(n.aside.changes) > 0:
		c := takeLast(&n.aside.changes)
		n.put(w, recordChange, &c)
	case n.gone < len(n.trackers):
		number, t := n.trackers[n.gone].changes.Next(n.change)
		n.change = number
		if t == nil {
			n.gone++
			break
		}
		// A deletion's entry is never reused, even by a later tracker
		if t.gone() && t.written != n.state.snapshots.generation {
			t.written = n.state.snapshots.generation
			c := t.record()
			n.put(w, recordChange, &c)
		}
	default:
		return false
	}
	return true
}

// takeLast pops the last item and clears its slot.
func takeLast[T any](list *[]T) T {
	var none T
	end := len(*list) - 1
	last := (*list)[end]
	(*list)[end] = none
	*list = (*list)[:end]
	return last
}

func (n *Snapshot) put(w *wire, kind byte, r record) {
	n.records++
	w.put(kind, r)
}

func (n *Snapshot) writeLane(w *wire, l laneRecord) {
	n.put(w, recordLane, &l)
	if l.move != (laneMove{}) {
		n.put(w, recordMove, &moveRecord{l.lane, l.move})
	}
	if n.state.storesEvictions(l.evictions) {
		n.put(w, recordEvictions, &evictionsRecord{l.lane, l.evictions})
	}
}

func (n *Snapshot) writeJob(w *wire, j *Job, number uint64) {
	kind := byte(recordJob)
	if j.packed {
		kind = recordPackedJob
	}
	n.put(w, kind, j)
	if number != 0 {
		n.put(w, recordChange, &changeRecord{lane: j.Lane, id: j.ID, number: number})
	}
}

func (n *Snapshot) writeKey(w *wire, k *laneKey, number uint64) {
	n.records++
	at := w.begin(recordKey) // put would move each key to the heap
	k.fields(w)
	w.end(at)
	if number != 0 {
		n.put(w, recordChange, &changeRecord{lane: k.lane, isKey: true, id: k.job, hash: k.hash, number: number})
	}
}

func (n *Snapshot) writeObject(w *wire, o *Object, number uint64) {
	n.put(w, recordObject, o)
	if number != 0 {
		hash := objectHash(o.Kind, o.ID)
		n.put(w, recordChange, &changeRecord{lane: o.Lane, isObject: true, hash: hash, number: number})
	}
}

// Close ends the snapshot, complete or not. It is idempotent.
func (n *Snapshot) Close() {
	if n.done {
		return
	}
	n.state.snapshots.current = nil
	*n = Snapshot{done: true} // release the copies
}
