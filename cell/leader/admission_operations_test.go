package leader

import (
	"errors"
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// A lane accepts a job if and only if its live jobs then stay within the limit on distinct
// operations. This holds within and across entries, and for delayed and retried jobs.
func TestOperationsOfALane(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		o := operationsTrial{rt: rt, cell: newRoomCell(t, backlogLimits()), bound: 3}
		o.live, o.cell.lead.core.cfg.OperationsMax = map[cell.JobID]cell.Operation{}, int64(o.bound)
		p := tenancy.TenantPolicy{Tenant: "a", Weight: cell.WeightDefault, Epoch: 1}
		if own := rapid.IntRange(0, 5).Draw(rt, "own bound"); own > 0 {
			o.bound = own
			p.Terms.Set(tenancy.TermOperationsMax, int64(own))
		}
		o.cell.do(&Call{Policy: &Policy{Policies: []tenancy.TenantPolicy{p}}})
		for range 30 {
			if len(o.jobs) == 0 || rapid.Bool().Draw(rt, "submit") {
				o.submit()
			} else {
				o.cancelOrRetry(rapid.SampledFrom(o.jobs).Draw(rt, "job"))
			}
		}
		if err := o.cell.state.Check(); err != nil {
			rt.Fatal(err)
		}
	})
}

type operationsTrial struct {
	rt    *rapid.T
	cell  *backlogCell
	bound int
	jobs  []cell.JobID // all accepted jobs
	live  map[cell.JobID]cell.Operation
}

func (o *operationsTrial) submit() {
	lane := cell.Lane{Tenant: "a", Class: cell.ClassBatch}
	s := o.cell.submission(lane, rapid.IntRange(1, 4).Draw(o.rt, "jobs"), nil, false)
	for i := range s.Items {
		spec := &s.Items[i].Spec
		spec.Operation = cell.Operation(fmt.Sprint("op-",
			rapid.IntRange(0, 7).Draw(o.rt, "operation")))
		if rapid.Bool().Draw(o.rt, "delayed") {
			spec.NotBefore = o.cell.now + 1e12
		}
	}
	o.cell.do(&Call{Submit: s})
	for i, f := range s.Items {
		if o.judge(f.ID, f.Spec.Operation, s.Results[i].Err) {
			o.jobs = append(o.jobs, f.ID)
		}
	}
}

func (o *operationsTrial) cancelOrRetry(id cell.JobID) {
	if j := o.cell.state.Job(id); j.State == engine.Cancelled {
		retry := &Retry{Tenant: "a", JobID: id}
		o.cell.do(&Call{Retry: retry})
		o.judge(id, j.Spec.Operation, retry.Result.Err)
		return
	}
	o.cell.do(&Call{Cancel: &Cancel{Tenant: "a", JobID: id}})
	delete(o.live, id)
}

// judge checks the result of a submission, and reports whether the job was accepted.
func (o *operationsTrial) judge(id cell.JobID, op cell.Operation, err error) bool {
	with := map[cell.Operation]bool{op: true}
	for _, other := range o.live {
		with[other] = true
	}
	if len(with) <= o.bound {
		if err != nil {
			o.rt.Fatalf("adding %s to the operations %v: %v", op, o.live, err)
		}
		o.live[id] = op
		return true
	}
	limit, ok := errors.AsType[*cell.LimitError](err)
	if !ok || limit.Limit != "operations_max" || limit.Value != int64(len(with)) {
		o.rt.Fatalf("adding %s to the operations %v with a limit of %d: %v",
			op, o.live, o.bound, err)
	}
	return false
}
