package leader

import (
	"errors"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
)

// This file checks an outcome with which a handler begins a wait. engine/wait.go describes waits.
//
// A worker discards a rejected outcome, and the job would run again and ask for the same wait. A
// wait that is not allowed therefore becomes a failure, whose error the job shows.

// waitBytesFree is how large a job's waits may grow in a full backlog, which is about ten fan-outs.
// A parent whose children or their results have filled the backlog must still give up its slot.
const waitBytesFree = 4 << 10

// waitDepends reports whether the check of an outcome's wait depends on a fact in the draft.
func (oc *outcomes) waitDepends(o *Outcome) bool {
	d := &oc.core.draft
	j := oc.core.state.Job(o.JobID)
	if j == nil || j.State != engine.Leased {
		return false
	}

	changes := func(awaited engine.Dependency) bool {
		_, taken := d.objects[laneObject{j.Lane.ID, engine.ObjectBatch, awaited.Batch}]
		return taken
	}
	if slices.ContainsFunc(o.Wait.For, changes) {
		return true
	}

	// Two waits of one entry could close a cycle that neither check sees.
	if len(o.Wait.For) > 0 && len(d.awaited) > 0 {
		for awaited := range oc.core.state.Awaiting(j) {
			if _, taken := d.awaited[awaited]; taken {
				return true
			}
		}
	}
	return false
}

// admitWait adds an outcome's wait to its fact, or else turns both into a failure.
func (oc *outcomes) admitWait(le *lease, j *engine.Job, o *Outcome, f *engine.OutcomeFact) {
	if err := oc.checkWait(le, j, o.Wait); err != nil {
		o.Kind = engine.OutcomeFailure
		if errors.As(err, new(*cell.FieldError)) {
			o.Kind = engine.OutcomeFatal
		}
		o.Delay = 0
		f.Kind, f.Error = o.Kind, "the job cannot wait: "+err.Error()
		return
	}

	d := &oc.core.draft
	f.Wait = &engine.Wait{Name: o.Wait.Name, For: o.Wait.For}
	if o.Delay > 0 {
		f.Wait.Until = d.entry.Time.Add(o.Delay)
	}

	oc.core.grow(le.laneState, dataGrowth(f.Wait.Bytes()))
	d.bytes += int(f.Wait.Bytes())
	for _, awaited := range f.Wait.For {
		d.awaited[awaited] = struct{}{}
	}
	if !j.Superseded() {
		d.takeUnique(le.laneState, j.Spec.Operation, j.Spec.Links, false)
	}
}

func (oc *outcomes) checkWait(le *lease, j *engine.Job, w *engine.Wait) error {
	// A rule that the state has proves the level, even if this leader has not heard of it yet.
	if !oc.core.state.Limits().Children {
		return &cell.LevelError{Feature: "a wait", Level: cell.Level16}
	}
	if err := oc.core.state.CheckWait(j, w); err != nil {
		return err
	}

	total, more := w.Bytes(), w.Bytes()
	for _, old := range j.Waits() {
		if old.Name == w.Name {
			more -= old.Bytes()
		} else {
			total += old.Bytes()
		}
	}

	if total <= waitBytesFree || more <= 0 {
		return nil
	}
	return oc.admission.checkCheckpointShare(j.Lane, le.laneState, more)
}
