package leader

import (
	"errors"
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// An object, its new job and the end of its old one are logged together, or none of them is.
func TestChangeIsAllOrNothing(t *testing.T) {
	limits := engine.DefaultLimits()
	c := newRoomCell(t, limits)
	c.tenant("a", "", cell.WeightDefault)
	lane := cell.Lane{Tenant: "a", Class: cell.ClassBatch}
	change := func(was uint64, payloadBytes int, cancels ...cell.JobID) *Change {
		x := &Change{
			Object:  engine.ObjectFact{Lane: lane, Kind: engine.ObjectSchedule, ID: "s", Was: was},
			Job:     &c.submission(lane, 1, make([]byte, payloadBytes), false).Items[0],
			Cancels: cancels,
		}
		c.lead.Enqueue(&Call{Change: x})
		return x
	}
	ready := func() int64 { return c.state.Count(engine.Ready) }

	first, rival := change(0, 1), change(0, 1)
	c.entry()
	c.entry()
	if first.Err != nil || !errors.Is(rival.Err, engine.ErrObjectChanged) || ready() != 1 {
		t.Fatalf("two for one version: %v and %v, %d jobs", first.Err, rival.Err, ready())
	}

	version := func() uint64 {
		return c.state.Lane(lane).Object(engine.ObjectSchedule, "s").Version
	}
	firstVersion := version()
	policy := c.state.Tenant("a").Policy
	policy.BacklogBytesMax = 10_000
	c.lead.Enqueue(&Call{Policy: &Policy{Policies: []tenancy.TenantPolicy{policy}}})
	c.entry()
	refused := change(firstVersion, 20_000, first.Job.ID)
	c.entry()
	if !errors.As(refused.Err, new(*cell.LimitError)) || version() != firstVersion || ready() != 1 {
		t.Fatalf("with a rejected job: %v, version %d, %d jobs", refused.Err, version(), ready())
	}

	next := change(firstVersion, 1, first.Job.ID)
	c.entry()
	if next.Err != nil || version() <= firstVersion || ready() != 1 ||
		c.state.Job(first.Job.ID).State != engine.Cancelled {
		t.Fatalf("replacing the job: %+v, %d jobs", next, ready())
	}
}
