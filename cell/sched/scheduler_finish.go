package sched

import (
	"time"

	"github.com/fairlead/fairlead/cell"
)

// Attempt describes how an attempt of a leased job went.
type Attempt struct {
	Job  cell.JobID
	Cost cell.Cost // its total charge, which replaces the estimate
	Ran  time.Duration
	// Used is the reported usage, or nil. A zero in it is a report only for the Unused resources.
	Used   *cell.Resources
	Unused []cell.Resource
	// Completed is set if the handler ran to its end, so that the attempt predicts later ones.
	Completed bool
	Succeeded bool
	Retries   int32 // the job's earlier failures and rejections
}

// Receipt is the effect of an attempt on the budgets that are settled by use. The caller stores it.
type Receipt struct {
	Units   cell.Units      // the attempt's final units
	Learned *cell.Resources // the usage that was added to the tenant's means, or nil
}

// Finish accounts for an attempt: it updates the throttles, settles the charge and the budgets, and
// corrects the estimates. It does nothing if the job is not leased.
//
// The slot stays occupied until [Scheduler.Drop], because a handler can outlive its timeout.
func (s *Scheduler) Finish(a Attempt) Receipt {
	le := s.store.leaseOf(a.Job)
	if le == nil {
		return Receipt{}
	}

	if a.Succeeded {
		s.Throttles().succeeded(le, a.Retries)
	}
	if !le.private {
		s.leasing.settleLease(le, a.Cost)
	}

	stage := StageInterrupted
	if a.Completed {
		stage = StageFinished
	}
	units, learned := s.Budgets().Spend(a.Job, a.Used, stage, a.Unused...)

	// A tenant's own worker says nothing about how its jobs run on shared ones.
	if a.Completed && !le.private {
		s.Observe(le.job.owner.node.ID(), le.job.operation.name, a.Cost)
		s.leasing.learnRun(le, a.Ran, a.Succeeded)
	}
	return Receipt{Units: units, Learned: learned}
}
