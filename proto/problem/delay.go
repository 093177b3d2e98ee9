package problem

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// This file carries the account of a delay through the API. A cell of an earlier release sends
// fewer fields, which still make an account.

// DelayTo converts an account for the API. Only an operator gets the names of neighbors.
func DelayTo(a cause.Account, operator bool) *pb.DelayAccount {
	if !operator {
		a = a.ForTenant()
	}

	m := &pb.DelayAccount{
		Cause: a.Cause.Category().String(), Reason: a.Cause.String(), Evidence: a.Evidence(),
		Operation: string(a.Operation), WorkerLabels: a.Labels,
		Neighbour: string(a.Neighbour), NeighbourCell: string(a.NeighbourCell),
		AdvisedSlots: a.Advised, NeighbourHangs: a.NeighbourHangs, Worker: a.Worker, Hangs: a.Hangs,
	}
	if a.Cause.Category() == cause.OwnLimit && a.Cause != cause.OwnLimit {
		m.Limit = m.Reason
	}
	return m
}

// Delay converts an account from the API. Of its facts, it only knows those that change the advice.
func Delay(m *pb.DelayAccount) cause.Account {
	reason := cmp.Or(cause.Named(m.GetReason()), cause.Named(m.GetLimit()), cause.Named(m.GetCause()))
	return cause.Account{
		Diagnosis: cause.Diagnosis{Cause: reason, Neighbour: cell.TenantID(m.GetNeighbour())},
		Operation: cell.Operation(m.GetOperation()), Labels: m.GetWorkerLabels(),
		NeighbourCell: cell.ID(m.GetNeighbourCell()),
		Advised:       m.GetAdvisedSlots(), NeighbourHangs: m.GetNeighbourHangs(),
		Worker: m.GetWorker(), Hangs: m.GetHangs(),
		Facts: cause.Facts{
			Ended:    slices.Contains(m.GetEvidence(), cause.EndedText),
			InBatch:  slices.Contains(m.GetEvidence(), cause.InBatchText),
			Succeeds: slices.Contains(m.GetEvidence(), cause.SucceedsText),
		},
	}
}

// Reason returns what one job waits for. e may be nil.
func Reason(e *pb.ExplainJobResponse) cause.Reason {
	if r := cause.Named(e.GetReasonName()); r != cause.Unknown {
		return r
	}
	if cause.Named(e.GetLimit()) == cause.Probation { // the API's reason is the same as for throttling
		return cause.Probation
	}
	return cause.Named(strings.ToLower(strings.TrimPrefix(e.GetReason().String(), "WAIT_REASON_")))
}

// DelayOfLane returns the account of a lane's jobs that are late now.
func DelayOfLane(o *pb.ObjectiveStatus) cause.Account { return DelayOfPeriod(o, o.GetNow()) }

// DelayOfPeriod returns the account of one of a lane's periods. Only the present cause has details.
func DelayOfPeriod(o *pb.ObjectiveStatus, a *pb.Attainment) cause.Account {
	if now := o.GetDelay(); now.GetCause() == a.GetCause() && now.GetNeighbour() == a.GetNeighbour() {
		return Delay(now)
	}
	return Delay(&pb.DelayAccount{Cause: a.GetCause(), Neighbour: a.GetNeighbour()})
}

// DelayOfParty returns the account of a lane in an overview.
func DelayOfParty(p *pb.Party) cause.Account {
	return Delay(cmp.Or(p.GetDelay(), &pb.DelayAccount{Cause: p.GetCause(), Operation: p.GetUnoffered()}))
}

// DelayOfIncident returns the account of an incident.
func DelayOfIncident(x *pb.Incident) cause.Account {
	if x.GetDelay() != nil {
		return Delay(x.GetDelay())
	}

	m := &pb.DelayAccount{
		Cause: x.GetCause(), Neighbour: x.GetNeighbour(), NeighbourCell: x.GetNeighbourCell(),
	}
	affected := func(p *pb.Party) bool { return p.GetRole() == pb.PartyRole_PARTY_ROLE_HARMED }
	if i := slices.IndexFunc(x.GetParties(), affected); i >= 0 {
		worst := x.GetParties()[i]
		m.Operation, m.WorkerLabels = worst.GetUnoffered(), worst.GetDelay().GetWorkerLabels()
	}
	return Delay(m)
}

// Overdue reports whether a lane's oldest wait is past its SLO's target. A cell reports the target
// itself if it counts overdue jobs, but its sample of a large backlog has missed them.
func Overdue(oldest, target time.Duration) bool { return oldest > 0 && oldest >= target }
