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

// Observe records the actual cost of a tenant's job. It returns false if the tenant is unknown.
func (s *Scheduler) Observe(id cell.TenantID, op cell.Operation, cost cell.Cost) bool {
	t := s.tenant(id)
	if t == nil {
		return false
	}
	s.learn(t, op, t.estimate(op).Observe(cost))
	s.headroom.recount(t.node)
	return true
}

// AttemptsPerRound limits the attempts per round of a tenant of weight 1. Otherwise handlers that
// return or fail instantly would cost nothing, and their tenant's turn would never end.
const AttemptsPerRound = 25

// AttemptCost returns the charge for an attempt whose handler returned with the given cost.
func (s *Scheduler) AttemptCost(cost cell.Cost) cell.Cost { return s.attemptCost(cost) }

// Settle sets the total charge of a job's lease, on the accounts that it was granted from. The
// total is clamped to the valid range. Settle does nothing if the job is not leased or the lease is
// private.
func (s *Scheduler) Settle(id cell.JobID, total cell.Cost) {
	if le := s.store.leaseOf(id); le != nil && !le.private {
		s.leasing.settleLease(le, total)
	}
}

// Overrun is an attempt that has run longer than its charge covers.
type Overrun struct {
	Job   cell.JobID
	Total cell.Cost // its new total charge
}

// Overruns finds attempts whose run time exceeds both their charge and Config.OverrunMin, and
// doubles each charge until it covers the run time. It returns up to most of them, longest overdue
// first.
func (s *Scheduler) Overruns(now cell.Instant, most int) []Overrun {
	s.Advance(now)
	var over []Overrun
	for len(over) < most && len(s.leases.due) > 0 {
		le := s.leases.due.First()
		if le.due > s.now {
			break
		}

		total, ran := max(1, le.charged), cell.Cost(s.now.Sub(le.granted).Microseconds())
		if s.leasing.turnsInSlotTime() {
			turn := s.leasing.resourceUse.turnOf(2 * s.now.Sub(le.granted).Seconds())
			s.leasing.settleTurn(le, turn)
			s.leasing.scheduleOverrun(le)
			continue
		}

		if le.overstays {
			s.leasing.settleOverstay(le, 2*s.now.Sub(le.granted))
			s.leasing.scheduleOverrun(le)
			continue
		}

		for total <= ran && total < cell.CostMax {
			total = min(2*total, cell.CostMax)
		}

		s.leasing.settleLease(le, total)
		over = append(over, Overrun{Job: le.job.ID, Total: total})
	}
	return over
}
