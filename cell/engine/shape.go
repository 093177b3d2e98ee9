package engine

import (
	"time"

	"github.com/fairlead/fairlead/cell"
)

// JobSpec is the stored form of a Spec and has the same fields. Jobs with equal settings share
// them, which halves their memory. It must not be modified.
type JobSpec struct {
	*shape

	Content Content
	Key     string // idempotency key, empty for none
}

// shape is a Spec without its content and its key. It never changes: see JobSpec.edit.
type shape Spec

// Kept converts the spec to its stored form.
func (sp *Spec) Kept() JobSpec {
	own := shape(*sp)
	own.Content, own.Key = nil, ""
	return JobSpec{&own, sp.Content, sp.Key}
}

// Whole converts the spec back to its submitted form.
func (js *JobSpec) Whole() Spec {
	sp := Spec(*js.shape)
	sp.Content, sp.Key = js.Content, js.Key
	return sp
}

// edit gives the job a private copy of its shape and returns it for modification. Other jobs and
// any snapshot in progress keep the old one.
func (js *JobSpec) edit() *shape {
	js.shape = new(*js.shape)
	return js.shape
}

// shapes caches recently used shapes. It is not replicated.
type shapes struct {
	last  *shape
	name  shapeName // of last
	known map[shapeName][]*shape
}

// shapesMax limits the cache, which is cleared when full. Jobs keep their shapes.
const shapesMax = 1024

// shapeName has every field of a shape that may be shared, except the flags of its Scheduling.
type shapeName struct {
	operation                     cell.Operation
	budgets                       cell.Units
	keyWindow, timeout, retention time.Duration
	cost                          cell.Cost
	retry                         Retry
	priority                      int32
}

func (sp *shape) name() shapeName {
	return shapeName{
		sp.Operation, sp.Budgets, sp.KeyWindow, sp.ExecutionTimeout, sp.Retention, sp.Cost, sp.Retry,
		sp.Priority,
	}
}

// keep is like Spec.Kept but reuses an equal cached shape. A nil receiver shares nothing.
func (all *shapes) keep(sp *Spec) JobSpec {
	if all == nil || sp.NotBefore != 0 || sp.Deadline != 0 || sp.Keys != nil ||
		sp.Resources != nil || sp.Links != nil {
		return sp.Kept()
	}
	name := (*shape)(sp).name()
	if all.last == nil || name != all.name || !all.last.Equal(&sp.Scheduling) {
		all.last, all.name = all.find(name, sp), name
	}
	return JobSpec{all.last, sp.Content, sp.Key}
}

// find returns the cached shape for a spec, adding it if necessary.
func (all *shapes) find(name shapeName, sp *Spec) *shape {
	for _, known := range all.known[name] {
		if known.Equal(&sp.Scheduling) {
			return known
		}
	}
	if all.known == nil || len(all.known) >= shapesMax {
		all.known = map[shapeName][]*shape{}
	}
	made := sp.Kept().shape
	all.known[name] = append(all.known[name], made)
	return made
}
