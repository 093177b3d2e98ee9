package migrate

import (
	"fmt"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// ReasonOperator is the default reason for a migration that an operator starts.
const ReasonOperator = "operator"

// Declaration holds the parameters of a new migration.
type Declaration struct {
	ID             cell.MigrationID
	Tenant         cell.TenantID
	Source, Target cell.ID
	Reason, Actor  string // Reason is operator, whale, evacuate, return or rebalance
	Why            string // for people; may be empty
	Options        Options
	// Order is the order in which the classes switch. Zero means DefaultOrder.
	Order [2]cell.Class
	// Epochs holds the assignments' epochs, by Class.Index.
	Epochs [2]cell.Epoch
	Now    cell.Instant
}

// DefaultOrder switches the batch class first, because its users are the least affected by a
// problem.
func DefaultOrder() [2]cell.Class { return [2]cell.Class{cell.ClassBatch, cell.ClassInteractive} }

// New returns the record of a newly declared migration, or a *cell.FieldError. It applies no
// defaults: the proposer does, so that all replicas of the control plane use the same options.
func New(d Declaration) (Record, error) {
	if err := d.validate(); err != nil {
		return Record{}, err
	}
	r := Record{
		ID: d.ID, Tenant: d.Tenant, Source: d.Source, Target: d.Target, Reason: d.Reason,
		Actor: d.Actor, Options: d.Options,
		State: Declared, Attempt: 1, Generation: 1, Order: d.Order, Created: d.Now, Entered: d.Now,
	}
	if r.Order == ([2]cell.Class{}) {
		r.Order = DefaultOrder()
	}
	for i := range r.Lanes {
		r.Lanes[i] = Lane{Phase: AtSource, Owner: d.Source, Epoch: d.Epochs[i]}
	}
	r.note(Note{
		At: d.Now, Actor: d.Actor,
		What: fmt.Sprintf("declared: %s from %s to %s", d.Tenant, d.Source, d.Target), Why: d.Why,
	})
	return r, nil
}

func (d *Declaration) validate() error {
	for _, f := range []struct{ field, value string }{
		{"id", string(d.ID)}, {"source", string(d.Source)}, {"target", string(d.Target)},
	} {
		if err := cell.CheckID(f.field, f.value); err != nil {
			return err
		}
	}
	if err := cell.CheckTenantID("tenant", string(d.Tenant)); err != nil {
		return err
	}
	if d.Source == d.Target {
		return cell.Invalidf("target", "name another cell",
			"is %s, where the tenant already is", d.Target)
	}
	ordered := d.Order[0].Valid() && d.Order[1].Valid() && d.Order[0] != d.Order[1]
	if d.Order != ([2]cell.Class{}) && !ordered {
		return cell.Invalidf("order", "name each class once", "is %s, %s", d.Order[0], d.Order[1])
	}
	return d.Options.Validate()
}

// Defaults and bounds of options.
const (
	defaultPauseMax       = 2 * time.Second
	defaultCanaryJobs     = 100
	defaultCanaryTime     = 30 * time.Second
	defaultRollbackWindow = 24 * time.Hour
	defaultBytesPerSecond = 16 << 20

	// Clients would notice a pause longer than the 5 s for which a gateway holds a call.
	PauseMaxMin       = 10 * time.Millisecond
	PauseMaxMax       = 5 * time.Second
	CanaryJobsMax     = 1_000_000
	CanaryTimeMax     = 24 * time.Hour
	RollbackWindowMax = 30 * 24 * time.Hour
	BytesPerSecondMin = 64 << 10
	BytesPerSecondMax = 1 << 30
	PriorityMax       = 1000
)

// DefaultOptions returns the default options.
func DefaultOptions() Options {
	return Options{
		PauseMax: defaultPauseMax, CanaryJobs: defaultCanaryJobs, CanaryTime: defaultCanaryTime,
		RollbackWindow: defaultRollbackWindow, BytesPerSecond: defaultBytesPerSecond,
	}
}

// WithDefaults replaces zero fields with their defaults. To disable the canary or the rollback
// window, set it to zero afterwards.
func (o Options) WithDefaults() Options {
	d := DefaultOptions()
	if o.PauseMax == 0 {
		o.PauseMax = d.PauseMax
	}
	if o.CanaryJobs == 0 {
		o.CanaryJobs = d.CanaryJobs
	}
	if o.CanaryTime == 0 {
		o.CanaryTime = d.CanaryTime
	}
	if o.RollbackWindow == 0 {
		o.RollbackWindow = d.RollbackWindow
	}
	if o.BytesPerSecond == 0 {
		o.BytesPerSecond = d.BytesPerSecond
	}
	return o
}

// Validate returns a *cell.FieldError for the first option that is out of bounds.
func (o Options) Validate() error {
	for _, f := range []struct {
		field             string
		value, least, max int64
		show              func(int64) string
	}{
		{"options.pause_max", int64(o.PauseMax), int64(PauseMaxMin), int64(PauseMaxMax), duration},
		{"options.canary_jobs", o.CanaryJobs, 0, CanaryJobsMax, number},
		{"options.canary_time", int64(o.CanaryTime), 0, int64(CanaryTimeMax), duration},
		{"options.rollback_window", int64(o.RollbackWindow), 0, int64(RollbackWindowMax), duration},
		{"options.bytes_per_second", o.BytesPerSecond, BytesPerSecondMin, BytesPerSecondMax, number},
		{"options.priority", int64(o.Priority), -PriorityMax, PriorityMax, number},
	} {
		if f.value < f.least || f.value > f.max {
			return &cell.FieldError{
				Field: f.field, Problem: "is " + f.show(f.value),
				Remedy: fmt.Sprintf("use %s to %s", f.show(f.least), f.show(f.max)),
			}
		}
	}
	return nil
}

func duration(n int64) string { return time.Duration(n).String() }

func number(n int64) string { return fmt.Sprintf("%d", n) }
