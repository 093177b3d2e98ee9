package engine

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// This file relates a job to the children that it waits for.
//
// The children of job 17 are in batches with IDs such as "wait:job_17:pages". The ID is the only
// link, and it exists before the wait does. A cancellation therefore also reaches the children of a
// handler that is still submitting them, and a handler that crashes there finds its batch again.
//
// Only the leader can stop a running job. Cancelling a parent therefore stores an object of kind
// ObjectOrphans, and the leader cancels the children over as many entries as that takes.

// ErrBatchOrphaned rejects a batch of children, or a job for one, that has no parent to wait for it.
var ErrBatchOrphaned = errors.New("its ID names a parent job that has finished or is not in this " +
	"class: submit children before the parent ends, and give them the parent's class")

const childrenPrefix = "wait:"

// ParentOfBatch returns the job whose children a batch holds, or false for any other batch.
func ParentOfBatch(id string) (cell.JobID, bool) {
	rest, isWait := strings.CutPrefix(id, childrenPrefix)
	if !isWait {
		return cell.JobID{}, false
	}

	name, _, _ := strings.Cut(rest, ":")
	parent, err := cell.ParseJobID("", name)
	return parent, err == nil
}

func (j *Job) ownsBatch(id string) bool {
	parent, ok := ParentOfBatch(id)
	return ok && parent == j.ID
}

// parentOf returns the parent of a batch of children, or nil if the lane does not have it. It
// returns false for any other batch.
func (s *State) parentOf(l *Lane, batch string) (*Job, bool) {
	id, ok := ParentOfBatch(batch)
	if !ok || !s.limits.Children {
		return nil, false
	}

	if j := s.Job(id); j != nil && j.Lane == l {
		return j, true
	}
	return nil, true
}

// checkParent returns a *BatchError for a batch of children whose parent is not unfinished.
func (s *State) checkParent(l *Lane, batch string) error {
	if parent, ok := s.parentOf(l, batch); ok && (parent == nil || parent.State.Ended()) {
		return &BatchError{batch, ErrBatchOrphaned}
	}
	return nil
}

// closeChildren closes those of a wait's batches that hold the job's own children.
func (s *State) closeChildren(j *Job, awaited []Dependency, a *Applied) {
	for _, d := range awaited {
		if b, ok := j.Lane.Batch(d.Batch); ok && b.Closed == 0 && j.ownsBatch(b.ID) {
			b.Closed = max(s.time, 1)
			s.finishBatch(j.Lane, &b, a)
		}
	}
}

// childrenRenewal is how long a batch of children is kept before its parent is looked at again.
const childrenRenewal = time.Hour

// keptForParent reports whether a batch outlives its retention, because its parent may run again.
func (s *State) keptForParent(l *Lane, b *Batch) bool {
	switch parent, _ := s.parentOf(l, b.ID); {
	case parent == nil || parent.State == Succeeded || parent.Superseded():
		return false
	case parent.State.Ended():
		return l.ObjectCount(ObjectBatch) <= keptBatchesMax
	default:
		return true
	}
}

// orphanChildren asks the leader to cancel the unfinished children of a job that was cancelled.
func (s *State) orphanChildren(j *Job) {
	// A job may also wait for jobs that others have submitted, and that others need.
	var named []byte
	last, _ := j.LastWait()
	for _, d := range last.Awaited {
		child := s.Job(d.Job)
		if child != nil && child.Spec.keyParent() == s.KeyParent(j.Lane.ID.Tenant, j.ID) {
			named = append(named, d.Job[:]...)
		}
	}

	if l := j.Lane; len(named) > 0 || (l.links != nil && l.links.children[j.ID] != nil) {
		s.putObject(l, ObjectOrphans, j.ID.String(), max(s.time, 1), named)
	}
}

// adoptOrphans stops the cancellation of the children of a job that is being retried.
func (s *State) adoptOrphans(j *Job) {
	if j.Lane.ObjectCount(ObjectOrphans) == 0 {
		return
	}
	if o := j.Lane.Object(ObjectOrphans, j.ID.String()); o != nil {
		s.deleteObject(o)
	}
}

// Orphans returns the parent that an object of kind ObjectOrphans stands for, and up to limit of
// its unfinished children.
func (s *State) Orphans(o *Object, limit int) (parent cell.JobID, children []cell.JobID) {
	parent, _ = cell.ParseJobID("", o.ID)

	for name := range slices.Chunk(o.Data, len(parent)) {
		var id cell.JobID
		copy(id[:], name)
		if j := s.Job(id); j != nil && j.Lane == o.Lane && !j.State.Ended() && len(children) < limit {
			children = append(children, id)
		}
	}

	if links := o.Lane.links; links != nil && links.children[parent] != nil {
		for _, j := range links.children[parent].All {
			if len(children) == limit {
				break
			}
			children = append(children, j.ID)
		}
	}
	return parent, children
}
