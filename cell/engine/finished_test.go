package engine_test

import (
	"encoding/binary"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// ends finishes jobs of the tenants, each with a payload of a kilobyte.
type ends struct {
	t     *testing.T
	state *engine.State
	index uint64
	ids   uint64
}

func (x *ends) apply(facts ...engine.Fact) {
	x.t.Helper()
	x.index++
	for _, r := range x.state.Apply(x.index, &engine.Entry{
		Time: 1_800_000_000e9, Facts: facts,
	}).Results {
		if r.Err != nil {
			x.t.Fatal(r.Err)
		}
	}
}

func (x *ends) end(tenant cell.TenantID, n int) {
	x.t.Helper()
	for range n {
		x.ids++
		var id cell.JobID
		binary.BigEndian.PutUint64(id[:], x.ids)
		x.apply(&engine.SubmitFact{
			ID: id, Tenant: tenant, Class: cell.ClassBatch, Spec: engine.Spec{
				Operation: "op", Retention: time.Hour, Content: engine.Parts{
					Payload: engine.Payload{Kind: engine.PayloadData, Data: make([]byte, 1024)},
				}.Pack(),
			},
		}, &engine.CancelFact{ID: id, Tenant: tenant})
	}
}

// Many tenants finish far more jobs than the cell keeps. A tenant with few keeps them all, and the
// cell stays within its limit.
func TestSmallTenantKeepsItsFinishedJobs(t *testing.T) {
	limits := currentLimits()
	limits.FinishedCellBytesMax = 1 << 20
	s, err := engine.New(limits)
	if err != nil {
		t.Fatal(err)
	}
	x := &ends{t: t, state: s}
	floods := []cell.TenantID{"f1", "f2", "f3", "f4", "f5"}
	for _, id := range append(floods, "modest") {
		x.apply(&engine.PolicyFact{
			Policy: tenancy.TenantPolicy{Tenant: id, Weight: 1000, Epoch: 1},
		})
	}
	x.end("modest", 20)
	for range 20 {
		for _, id := range floods {
			x.end(id, 100)
		}
	}
	var all int64
	for _, l := range s.Lanes() {
		_, bytes := l.Finished()
		all += bytes
	}
	if all > limits.FinishedCellBytesMax {
		t.Errorf("the cell keeps %d bytes, of at most %d", all, limits.FinishedCellBytesMax)
	}
	kept := 0
	for j := range s.Jobs {
		if j.Lane.ID.Tenant == "modest" && !j.Dropped {
			kept++
		}
	}
	if kept != 20 {
		t.Errorf("a small tenant keeps %d complete finished jobs, want 20", kept)
	}
}

// TestTenantLimitsOnFinishedJobs overrides the cell's per-lane limits with lower and higher limits
// for one tenant.
func TestTenantLimitsOnFinishedJobs(t *testing.T) {
	for name, c := range map[string]struct {
		term       tenancy.Term
		value      int64
		kept, full int64 // all jobs, and untrimmed jobs
	}{
		"none":       {0, 0, 10, 10},
		"fewer jobs": {tenancy.TermEndedJobsMax, 4, 4, 4},
		"more jobs":  {tenancy.TermEndedJobsMax, 15, 15, 15},
		"less bytes": {tenancy.TermEndedBytesMax, 8000, 10, 2},
	} {
		t.Run(name, func(t *testing.T) {
			limits := currentLimits()
			limits.FinishedJobsMax = 10
			s, err := engine.New(limits)
			if err != nil {
				t.Fatal(err)
			}
			x := &ends{t: t, state: s}
			p := tenancy.TenantPolicy{Tenant: "a", Weight: 1000, Epoch: 1}
			if c.term != 0 {
				p.Terms.Set(c.term, c.value)
			}
			x.apply(&engine.PolicyFact{Policy: p})
			x.end("a", 30)
			kept, bytes := s.Lane(cell.Lane{Tenant: "a", Class: cell.ClassBatch}).Finished()
			full := int64(0)
			for j := range s.Jobs {
				if !j.Dropped {
					full++
				}
			}
			if kept != c.kept || full != c.full {
				t.Errorf("%d finished jobs of %d bytes are kept, %d untrimmed; want %d and %d",
					kept, bytes, full, c.kept, c.full)
			}
		})
	}
}
