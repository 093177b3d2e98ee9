package cellserver

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// filter is what jobs have to match to be listed, counted or changed together.
type filter struct {
	states       []engine.JobState // any when there are none
	class        cell.Class        // 0 for both
	operation    cell.Operation    // any when it is empty
	labels       []engine.Label
	older, newer time.Duration // how long ago it was accepted, seen from at; 0 for any time
	at           cell.Instant
}

func (f *filter) matches(j *engine.Job) bool {
	age := f.at.Sub(j.Created)
	return (len(f.states) == 0 || slices.Contains(f.states, j.State)) && (f.class == 0 || f.class == j.Lane.ID.Class) &&
		(f.operation == "" || f.operation == j.Spec.Operation) && (f.older == 0 || age > f.older) && (f.newer == 0 || age < f.newer) && f.labelled(j)
}

func (f *filter) labelled(j *engine.Job) bool {
	for _, l := range f.labels {
		if !j.Spec.Content.HasLabel(l) {
			return false
		}
	}
	return true
}

// some reports whether any of the tenant's jobs may match, as far as they are counted.
func (f *filter) some(t *engine.Tenant) bool {
	if t == nil {
		return false
	}
	for _, c := range cell.Classes() {
		if (f.class == 0 || f.class == c) && f.someIn(t.Lane(c)) {
			return true
		}
	}
	return false
}

func (f *filter) someIn(l *engine.Lane) bool {
	return len(f.states) == 0 || slices.ContainsFunc(f.states, func(st engine.JobState) bool { return l.Count(st) > 0 })
}

// chooser is a message that says what jobs have to match.
type chooser interface {
	GetStates() []fairleadv1.JobState
	GetOperation() string
	GetClass() fairleadv1.Class
	GetLabels() map[string]string
	GetOlderThan() *durationpb.Duration
	GetNewerThan() *durationpb.Duration
}

// labelsMax bounds the labels of a filter: no job has more.
const labelsMax = 16

func filterOf(req chooser) (filter, error) {
	f := filter{operation: cell.Operation(req.GetOperation())}
	for i, st := range req.GetStates() {
		own := engine.JobState(st)
		if !own.Valid() || stateTo(own) != st { // what does not fit is found by the way back
			return f, &cell.FieldError{Field: fmt.Sprintf("states[%d]", i), Problem: fmt.Sprintf("is %d, which is no state", st), Remedy: "use a job's states"}
		}
		if !slices.Contains(f.states, own) {
			f.states = append(f.states, own)
		}
	}
	var err error
	if req.GetClass() != fairleadv1.Class_CLASS_UNSPECIFIED {
		if f.class, err = classOf("class", req.GetClass()); err != nil {
			return f, err
		}
	}
	if f.operation != "" {
		if err := cell.CheckID("operation", string(f.operation)); err != nil {
			return f, err
		}
	}
	if n := len(req.GetLabels()); n > labelsMax {
		return f, &cell.FieldError{Field: "labels", Problem: fmt.Sprintf("has %d, of at most %d", n, labelsMax), Remedy: "no job has more: leave some out"}
	}
	for name, value := range req.GetLabels() {
		f.labels = append(f.labels, engine.Label{Name: name, Value: value})
	}
	slices.SortFunc(f.labels, func(a, b engine.Label) int { return strings.Compare(a.Name, b.Name) })
	if f.older, err = durationOf("older_than", req.GetOlderThan()); err != nil {
		return f, err
	}
	f.newer, err = durationOf("newer_than", req.GetNewerThan())
	return f, err
}
