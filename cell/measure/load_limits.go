package measure

import (
	"slices"

	"github.com/fairlead/fairlead/cell/usable"
)

// This file lowers the wanted slots to those that the jobs can use. Package usable has the rule.

// queueNeed is the need of some of a lane's jobs that have the same operation and limits. Its Slots
// are those in use, plus those that would start the ready jobs in time.
type queueNeed struct {
	usable.Demand

	lane             *laneData
	load             *OperationLoad
	ready, startable float64
	counted          float64 // the part of Slots that justifies workers
}

// collectLimits copies the limits that the scheduler's queues do not report.
func (round *classRound) collectLimits(data *laneData, s *LaneSample) {
	if rate := s.Policy.Starts; rate.Jobs > 0 {
		data.startRate = float32(float64(rate.Jobs) / rate.Per.Seconds())
		data.startsLeft = int16(s.StartsLeft)
	}
	if o := s.Organization; o != nil && o.Limit > 0 {
		limit, _ := o.Enforced()
		round.organizationLimits[data.claim.Organization] = float64(limit) / round.slotCost
	}
}

// limitsOf returns the limits that all of a lane's jobs have. Their names cannot be a budget's.
func (round *classRound) limitsOf(data *laneData) (limits []usable.Limit) {
	add := func(owner, name string, l usable.Limit) {
		if l.AtOnce+l.PerSecond > 0 {
			l.ID = usable.ID{Owner: owner, Name: name}
			limits = append(limits, l)
		}
	}

	tenant, organization := data.claim.Name, data.claim.Organization
	add(tenant, "running cap", usable.Limit{AtOnce: data.slotsMax})
	add(tenant, "start rate",
		usable.Limit{PerSecond: float64(data.startRate), Burst: float64(data.startsLeft)})
	add(organization, "organization limit",
		usable.Limit{AtOnce: round.organizationLimits[organization]})
	return limits
}

// appendNeeds appends the needs of a flow's queues, as if no others shared their limits.
func (data *laneData) appendNeeds(
	needs []queueNeed, t loadTable, offers uint64, limits []usable.Limit,
) []queueNeed {
	for _, s := range data.samples {
		if s.Offers != offers {
			continue
		}

		queues, jobs := s.Queues, int64(0)
		if len(queues) == 0 {
			queues = []usable.Queue{{Jobs: s.Ready, Startable: float64(s.Ready)}}
		}
		for _, q := range queues {
			jobs += q.Jobs
		}

		// The running jobs are taken to be like the waiting ones.
		for _, q := range queues {
			part := float64(max(1, q.Jobs)) / float64(max(1, jobs))
			n := queueNeed{lane: data, load: t.of(s.Operation), startable: q.Startable}
			n.Running, n.Run = part*float64(s.Running), n.load.runSeconds()
			n.Limits = slices.Concat(q.Limits, limits)
			if !s.Limited {
				n.ready = part * float64(s.Ready)
			}

			n.Slots = n.Running + min(n.startable, n.ready*min(1, n.Run/data.within.Seconds()))
			n.Slots = n.Alone()
			needs = append(needs, n)
		}
	}
	return needs
}

// fitToLimits divides the limits that several queues share. Each figure is fitted by itself, or a
// flood would take the part of a limit that justifies workers for the other tenants.
func fitToLimits(needs []queueNeed) {
	var limited []*queueNeed
	for i := range needs {
		if n := &needs[i]; len(n.Limits) > 0 || n.startable < n.ready {
			limited = append(limited, n)
		}
	}

	demands := make([]usable.Demand, len(limited))
	fit := func(slots func(i int, n *queueNeed) float64) {
		for i, n := range limited {
			demands[i] = n.Demand
			demands[i].Slots = slots(i, n)
		}
		usable.Fit(demands)
	}

	fit(func(_ int, n *queueNeed) float64 { return n.counted })
	for i, n := range limited {
		n.counted = demands[i].Slots
	}

	fit(func(_ int, n *queueNeed) float64 { return n.Slots })
	for i, n := range limited {
		n.Slots = demands[i].Slots
	}

	// The needs of whole lanes make up the wanted slots of a class, and of the fleet.
	further := make([]float64, len(limited))
	fit(func(i int, n *queueNeed) float64 {
		further[i] = n.lane.furtherNeed() * min(1, n.ready/float64(max(1, n.lane.ready)))
		return n.Running + min(n.startable, further[i])
	})
	for i, n := range limited {
		n.lane.need -= n.Running + further[i] - demands[i].Slots
	}
}

// furtherNeed returns the part of a lane's need that is for its backlog.
func (data *laneData) furtherNeed() float64 { return max(0, data.need-max(data.used, data.slots)) }
