package engine

import (
	"errors"
	"fmt"

	"github.com/google/btree"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/internal/container"
)

// ObjectKind is the type of an [Object]. The numbers are part of the log's format.
type ObjectKind uint8

// The kinds of object.
const (
	ObjectSchedule ObjectKind = 1
	ObjectBatch    ObjectKind = 2
	ObjectBulk     ObjectKind = 3
	ObjectOrphans  ObjectKind = 4 // see children.go
)

// objectKinds bounds arrays that are indexed by kind.
const objectKinds = 5

func (k ObjectKind) valid() bool { return k >= ObjectSchedule && k < objectKinds }

func (k ObjectKind) String() string {
	if !k.valid() {
		return fmt.Sprintf("object(%d)", uint8(k))
	}
	return [...]string{"schedule", "batch", "bulk operation", "cancelled parent"}[k-1]
}

// ErrObjectChanged is returned when an object is not at the expected version.
var ErrObjectChanged = errors.New("it was changed concurrently: read it again")

// Object is a tenant's stored item other than a job. Snapshots, exports and digests include it, so
// it migrates with its lane. Only Apply changes its fields.
type Object struct {
	Lane *Lane
	Kind ObjectKind
	ID   string
	// Version increases with every change, even across a deletion, and is never 0.
	Version uint64
	// Due is when the object's owner should next process it, or 0. The state itself does nothing
	// then.
	Due cell.Instant
	// Data is defined by the owner. It is replaced and never modified.
	Data []byte

	seq         uint64 // position in walks
	due         int32  // index in its lane's dueQueue
	changeEntry *changeEntry
	written     uint64 // the last snapshot generation that has this record
}

// objectOverheadBytes approximates the memory of an object's record and indexes.
const objectOverheadBytes = 320

// ObjectBytes returns an object's backlog size.
func ObjectBytes(id string, data []byte) int64 {
	return int64(objectOverheadBytes + len(id) + len(data))
}

// objectHash identifies an object, also after it is deleted.
func objectHash(kind ObjectKind, id string) keyHash { return hashKey(string(rune(kind)) + id) }

// ObjectFact writes or deletes an object if its version is Was, where 0 means that it must not
// exist.
type ObjectFact struct {
	Lane   cell.Lane
	Epoch  cell.Epoch
	Kind   ObjectKind
	ID     string
	Was    uint64
	Due    cell.Instant
	Data   []byte
	Delete bool
}

func (*ObjectFact) kind() factKind { return kindObject }

func (f *ObjectFact) fields(w *wire) {
	w.lane(&f.Lane)
	unsigned(w, &f.Epoch)
	w.objectName(&f.Kind, &f.ID)
	unsigned(w, &f.Was)
	signed(w, &f.Due)
	w.bytes(&f.Data)
	w.bool(&f.Delete)
}

func (w *wire) objectName(kind *ObjectKind, id *string) {
	unsigned(w, kind)
	w.valid(kind.valid(), "an object of a kind that this version does not know")
	text(w, id)
}

// canonical encodes the fields that are the same in every cell.
func (o *Object) canonical(w *wire) {
	w.objectName(&o.Kind, &o.ID)
	unsigned(w, &o.Version)
	w.valid(o.Version != 0, "an object of no version")
	signed(w, &o.Due)
	w.bytes(&o.Data)
}

func (o *Object) fields(w *wire) {
	w.knownLane(&o.Lane)
	unsigned(w, &o.seq)
	o.canonical(w)
}

// laneObjects holds a lane's objects. It is nil in most lanes.
type laneObjects struct {
	byHash map[keyHash]*Object
	byID   objectTree
	list   container.Sorted[Object] // by seq
	due    [objectKinds]dueQueue
	counts [objectKinds]int
	bytes  int64
}

// objectTree is a [btree.BTreeG]. The interface keeps importers from compiling that type again.
type objectTree interface {
	Len() int
	Has(o *Object) bool
	ReplaceOrInsert(o *Object) (*Object, bool)
	Delete(o *Object) (*Object, bool)
	AscendRange(from, to *Object, yield btree.ItemIteratorG[*Object])
}

func newLaneObjects() *laneObjects {
	const degree = 16
	less := func(a, b *Object) bool { return a.Kind < b.Kind || (a.Kind == b.Kind && a.ID < b.ID) }
	return &laneObjects{
		byHash: map[keyHash]*Object{},
		// Most lanes have one object, and the default free list would cost each of them 256 bytes.
		byID: btree.NewWithFreeListG(degree, less, btree.NewFreeListG[*Object](0)),
	}
}

func (o *laneObjects) len() int {
	if o == nil {
		return 0
	}
	return o.list.Len()
}

func (o *laneObjects) size() int64 {
	if o == nil {
		return 0
	}
	return o.bytes
}

func (o *laneObjects) named(h keyHash) *Object {
	if o == nil {
		return nil
	}
	return o.byHash[h]
}

// after returns the first object after seq, or nil.
func (o *laneObjects) after(seq uint64) *Object {
	if o == nil {
		return nil
	}
	return o.list.After(seq)
}

// Object returns one of the lane's objects, and nil when there is none.
func (l *Lane) Object(kind ObjectKind, id string) *Object {
	if l.objects == nil {
		return nil
	}
	return l.objects.byHash[objectHash(kind, id)]
}

// Objects calls yield for the lane's objects of a kind by their ids, beginning with from, until it
// returns false.
func (l *Lane) Objects(kind ObjectKind, from string, yield func(*Object) bool) {
	if l.objects != nil {
		l.objects.byID.AscendRange(&Object{Kind: kind, ID: from}, &Object{Kind: kind + 1}, yield)
	}
}

// ObjectCount returns how many objects of a kind the lane has.
func (l *Lane) ObjectCount(kind ObjectKind) int {
	if l.objects == nil {
		return 0
	}
	return l.objects.counts[kind]
}

// PrecheckObject returns the error that Apply would reject the fact with, or nil.
func (s *State) PrecheckObject(f *ObjectFact) error {
	l := s.Lane(f.Lane)
	if l == nil {
		return ErrTenantUnknown
	}
	if err := l.CheckLane(f.Epoch); err != nil {
		return err
	}

	var version uint64
	if o := l.Object(f.Kind, f.ID); o != nil {
		version = o.Version
	}
	if version != f.Was {
		return fmt.Errorf("%v %q: %w", f.Kind, f.ID, ErrObjectChanged)
	}
	return nil
}

func (s *State) applyObject(f *ObjectFact) Result {
	if err := s.PrecheckObject(f); err != nil {
		return Result{Err: err}
	}
	l := s.Lane(f.Lane)
	if !f.Delete {
		s.putObject(l, f.Kind, f.ID, f.Due, f.Data)
	} else if o := l.Object(f.Kind, f.ID); o != nil {
		s.deleteObject(o)
	}
	return Result{Index: s.index}
}

// putObject creates or updates an object. It retains data.
func (s *State) putObject(l *Lane, kind ObjectKind, id string, due cell.Instant, data []byte) {
	// Versions derive from the log's time, so that a recreated object does not repeat one.
	version := uint64(max(s.time, 1))
	if o := l.Object(kind, id); o != nil {
		version = max(version, o.Version+1)
	}
	s.setObject(&Object{Lane: l, Kind: kind, ID: id, Version: version, Due: due, Data: data})
}

// setObject creates or updates the lane's object to match as.
func (s *State) setObject(as *Object) {
	o := as.Lane.Object(as.Kind, as.ID)
	if o == nil {
		as.seq, as.written = s.number(), s.snapshots.generation
		s.insertObject(as)
		s.touchObject(as)
		return
	}
	s.touchObject(o)
	s.countObject(o, -1)
	o.Version, o.Due, o.Data = as.Version, as.Due, as.Data
	s.countObject(o, 1)
	s.placeDue(o, o.Due != 0)
}

func (s *State) insertObject(o *Object) {
	l := o.Lane
	if l.objects == nil {
		l.objects = newLaneObjects()
	}
	l.objects.byHash[objectHash(o.Kind, o.ID)] = o
	l.objects.byID.ReplaceOrInsert(o)
	l.objects.list.Put(o.seq, o)
	s.countObject(o, 1)
	s.placeDue(o, o.Due != 0)
}

func (s *State) deleteObject(o *Object) {
	s.touchObject(o)
	objects := o.Lane.objects
	s.placeDue(o, false)
	s.countObject(o, -1)
	objects.list.Take(o.seq)
	objects.byID.Delete(o)
	delete(objects.byHash, objectHash(o.Kind, o.ID))
	if objects.len() == 0 {
		o.Lane.objects = nil
	}
}

// countObject adds n, 1 or -1, to every counter that the object is counted in.
func (s *State) countObject(o *Object, n int) {
	l, bytes := o.Lane, int64(n)*ObjectBytes(o.ID, o.Data)
	s.totals.addHeld(l, l.objectsFootprint(), -1)
	l.objects.counts[o.Kind] += n
	l.objects.bytes += bytes
	s.totals.addHeld(l, l.objectsFootprint(), 1)
	s.ownContents(l)
	l.liveBytes += bytes
	s.totals.liveBytes += bytes
	if parent := l.Tenant.organization; parent != nil {
		parent.add(0, bytes, 0)
	}
	if s.inspections.current != nil && l.inspected == s.inspections.current.number {
		s.inspections.current.total.liveBytes += bytes
	}
}

// touchObject must be called before an object changes.
func (s *State) touchObject(o *Object) {
	s.setObjectAside(o)
	if o.Lane.watched() {
		s.markDirty(s.changeEntryOf(walked{object: o}))
	}
}

// objects checks a lane's objects against their indexes.
func (c *checker) objects(l *Lane) {
	objects := l.objects
	if objects == nil {
		return
	}

	checkOrder(c, l, "objects", &objects.list)
	var counts [objectKinds]int
	var bytes int64
	for seq, o := range objects.list.All {
		counts[o.Kind]++
		bytes += ObjectBytes(o.ID, o.Data)
		if o.seq != seq || o.Lane != l || l.Object(o.Kind, o.ID) != o || !objects.byID.Has(o) ||
			!placed(objects.due[o.dueKind()].objects, o, o.Due != 0) {
			c.fault("%v %q of %v is out of place", o.Kind, o.ID, l.ID)
		}
	}

	if n := objects.len(); counts != objects.counts || bytes != objects.bytes ||
		n != len(objects.byHash) || n != objects.byID.Len() {
		c.fault("lane %v counts %v objects of %d bytes, and has %v of %d",
			l.ID, objects.counts, objects.bytes, counts, bytes)
	}

	for kind := range objects.due {
		q := &objects.due[kind]
		if !placed(c.state.agenda.objects[kind], q, l.isOnAgenda(ObjectKind(kind)) && len(q.objects) > 0) {
			c.fault("lane %v is out of place among those with a %v that is due", l.ID, ObjectKind(kind))
		}
	}
}
