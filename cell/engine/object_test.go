package engine_test

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
)

// ledgerObject records the responses about an object of the migrating tenant. Its id names its
// kind.
type ledgerObject struct {
	kind    engine.ObjectKind
	version uint64
	due     cell.Instant
	data    string
}

// object writes or deletes an object in either cell, sometimes with a stale version.
func (r *moveRun) object(d *randomSource) {
	c, class := int(d.n(2)), int(d.n(2))
	l := r.cells[c].a.Lane(laneOf(class))
	if l == nil {
		return
	}
	f := &engine.ObjectFact{
		Lane: l.ID, Kind: engine.ObjectSchedule + engine.ObjectKind(d.n(2))*2, Delete: d.one(3),
		Due: cell.Instant(d.n(5)), Data: bytes.Repeat([]byte{byte(d.n(9))}, int(d.n(40))),
	}
	f.ID = fmt.Sprint(f.Kind, d.n(5))
	was := r.objects[class][f.ID].version
	f.Was = was
	if d.one(6) {
		f.Was++
	}
	res := r.do(c, f)
	switch {
	case r.checkResult(c, class, 0, res):
	case errors.Is(res.Err, engine.ErrObjectChanged) != (f.Was != was):
		r.t.Fatalf("%s at version %d, written for %d: %v", f.ID, was, f.Was, res.Err)
	case res.Err != nil:
	case f.Delete:
		delete(r.objects[class], f.ID)
	default:
		version := l.Object(f.Kind, f.ID).Version
		if version <= was {
			r.t.Fatalf("%s went from version %d to %d", f.ID, was, version)
		}
		r.objects[class][f.ID] = ledgerObject{f.Kind, version, f.Due, string(f.Data)}
	}
}

func objectsOf(l *engine.Lane) map[string]ledgerObject {
	all := map[string]ledgerObject{}
	for _, kind := range []engine.ObjectKind{engine.ObjectSchedule, engine.ObjectBulk} {
		l.Objects(kind, "", func(o *engine.Object) bool {
			all[o.ID] = ledgerObject{kind, o.Version, o.Due, string(o.Data)}
			return true
		})
	}
	return all
}

// checkObjects compares the owners' objects with the ledger. Only open lanes have due objects.
func (r *moveRun) checkObjects() {
	const until = 3
	var want [2][]string
	for class, v := range r.lanes {
		l := r.cells[v.home].a.Lane(laneOf(class))
		if got := objectsOf(l); !maps.Equal(got, r.objects[class]) {
			r.t.Fatalf("objects of class %d: %v, by the ledger %v", class, got, r.objects[class])
		}
		for id, o := range r.objects[class] {
			if l.Mode == cell.ModeOpen && o.kind == engine.ObjectSchedule &&
				0 < o.due && o.due <= until {
				want[v.home] = append(want[v.home], fmt.Sprint(l.ID.Class, "/", id))
			}
		}
	}
	for c, x := range r.cells {
		var got []string
		x.a.DueLanes(engine.ObjectSchedule, until, func(l *engine.Lane) bool {
			l.DueObjects(engine.ObjectSchedule, until, func(o *engine.Object) bool {
				got = append(got, l.ID.Class.String()+"/"+o.ID)
				return true
			})
			return true
		})
		slices.Sort(got)
		slices.Sort(want[c])
		if !slices.Equal(got, want[c]) {
			r.t.Fatalf("due in cell %d: %v, by the ledger %v", c, got, want[c])
		}
	}
}
