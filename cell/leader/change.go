package leader

import (
	"errors"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/shed"
)

// ErrObjectsNeedLevel is returned when a lane's object is to be written below cell.Level4.
var ErrObjectsNeedLevel = errors.New("this needs feature level 4: run fairlead cluster upgrade")

// Change asks for one of a lane's objects to be written. A job may be accepted and others cancelled
// in the same entry: all of it happens, or nothing. That holds only for kinds of object which Apply
// does not change by itself.
type Change struct {
	Object engine.ObjectFact
	// Job is the same tenant's, and passes the door like any other. A key that it repeats is no refusal.
	Job *engine.SubmitFact
	// Rank is the job's, 0 for that of its class.
	Rank shed.Rank
	// Cancels that have ended or are gone are passed by.
	Cancels []cell.JobID

	// Err says why nothing was done. If that is the job's refusal, JobResult has it too.
	Err       error
	JobResult engine.Result
	// Version is the object's after the entry.
	Version uint64
}

// The items of a change's facts.
const (
	changeObject = iota
	changeJob
	changeCancel
)

// objectGrowthFree is how much an object may grow without a look at its lane's room. A schedule has
// to be able to note that its lane was full.
const objectGrowthFree = 1 << 10

// laneObject names an object.
type laneObject struct {
	lane cell.Lane
	kind engine.ObjectKind
	id   string
}

func (l *Leader) sealChange(c *Call, x *Change) verdict {
	d, f := &l.draft, &x.Object
	name := laneObject{f.Lane, f.Kind, f.ID}
	if _, taken := d.objects[name]; taken || slices.ContainsFunc(x.Cancels, d.busy) {
		return deferred
	}
	more, err := l.checkObject(f)
	if x.Err = err; err != nil {
		d.bytes += refusalBytes
		return l.finishIdle(c)
	}
	if x.Job != nil {
		s := &Submit{}
		if x.Rank != 0 {
			s.Ranks = map[cell.JobID]shed.Rank{x.Job.ID: x.Rank}
		}
		s.Epochs[f.Lane.Class.Index()] = f.Epoch
		if l.submit(s, x.Job, &x.JobResult, ref{call: c, item: changeJob}) == deferred {
			return deferred
		}
		if x.Err = x.JobResult.Err; x.Err != nil {
			return l.finishIdle(c)
		}
	}
	for _, id := range x.Cancels {
		l.cancel(&Cancel{Tenant: f.Lane.Tenant, JobID: id}, ref{call: c, item: changeCancel})
	}
	d.objects[name] = struct{}{}
	d.grow(l.book(f.Lane), l.organizationOf(f.Lane.Tenant), more)
	d.add(f, factBytes+len(f.Data), ref{call: c, item: changeObject})
	return sealed
}

// checkObject returns what a fact adds to its lane, or why it is refused.
func (l *Leader) checkObject(f *engine.ObjectFact) (growth, error) {
	if l.Level() < cell.Level4 {
		return growth{}, ErrObjectsNeedLevel
	}
	if err := l.state.PrecheckObject(f); err != nil || f.Delete {
		return growth{}, err
	}
	more := growth{bytes: engine.ObjectBytes(f.ID, f.Data)}
	if o := l.state.Lane(f.Lane).Object(f.Kind, f.ID); o != nil {
		more.bytes = max(0, more.bytes-engine.ObjectBytes(o.ID, o.Data))
		if more.bytes <= objectGrowthFree {
			return more, nil
		}
	}
	return more, l.checkRoom(l.book(f.Lane), more)
}

// settleChange is settleFact for a change.
func (l *Leader) settleChange(c *Call, item int, result *engine.Result) (unexpected error) {
	x := c.Change
	switch item {
	case changeJob:
		x.JobResult = *result
		unexpected = l.submitted(result)
	case changeObject:
		f := &x.Object
		if x.Err = result.Err; x.Err == nil {
			if o := l.state.Lane(f.Lane).Object(f.Kind, f.ID); o != nil {
				x.Version = o.Version
			}
		}
	}
	if c.pending == 0 {
		l.finish(c)
	}
	return unexpected
}
