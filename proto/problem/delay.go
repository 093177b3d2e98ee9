package problem

import (
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// This file carries the account of a delay through the API. A cell of an earlier release sends only
// the cause and the neighbor, which still make an account.

// DelayTo converts an account for the API. Only an operator gets the names of neighbors.
func DelayTo(a cause.Account, operator bool) *pb.DelayAccount {
	if !operator {
		a = a.ForTenant()
	}
	return &pb.DelayAccount{
		Cause: a.Cause.String(), Limit: string(a.Limit), Operation: string(a.Operation),
		WorkerLabels: a.Labels, Neighbour: string(a.Neighbour),
		NeighbourCell: string(a.NeighbourCell),
	}
}

// Delay converts an account from the API.
func Delay(m *pb.DelayAccount) cause.Account {
	return cause.Account{
		Diagnosis: diagnosis(m.GetCause(), m.GetNeighbour()), Limit: cause.Restraint(m.GetLimit()),
		Operation: cell.Operation(m.GetOperation()), Labels: m.GetWorkerLabels(),
		NeighbourCell: cell.ID(m.GetNeighbourCell()),
	}
}

func diagnosis(name, neighbour string) cause.Diagnosis {
	return cause.Diagnosis{Cause: cause.Named(name), Neighbour: cell.TenantID(neighbour)}
}

// DelayOfLane returns the account of a lane's jobs that are late now.
func DelayOfLane(o *pb.ObjectiveStatus) cause.Account { return DelayOfPeriod(o, o.GetNow()) }

// DelayOfPeriod returns the account of one of a lane's periods. Only the present cause has details.
func DelayOfPeriod(o *pb.ObjectiveStatus, a *pb.Attainment) cause.Account {
	v := diagnosis(a.GetCause(), a.GetNeighbour())
	if now := Delay(o.GetDelay()); now.Diagnosis == v {
		return now
	}
	return cause.Account{Diagnosis: v}
}

// DelayOfParty returns the account of a lane in an overview.
func DelayOfParty(p *pb.Party) cause.Account {
	if p.GetDelay() != nil {
		return Delay(p.GetDelay())
	}
	d := cause.Details{Unoffered: cell.Operation(p.GetUnoffered())}
	return d.Account(diagnosis(p.GetCause(), ""))
}

// DelayOfIncident returns the account of an incident. The details are those of the most affected
// lane.
func DelayOfIncident(x *pb.Incident) cause.Account {
	a := cause.Account{
		Diagnosis:     diagnosis(x.GetCause(), x.GetNeighbour()),
		NeighbourCell: cell.ID(x.GetNeighbourCell()),
	}

	affected := func(p *pb.Party) bool { return p.GetRole() == pb.PartyRole_PARTY_ROLE_HARMED }
	if i := slices.IndexFunc(x.GetParties(), affected); i >= 0 && a.Cause == cause.NoWorker {
		worst := x.GetParties()[i]
		a.Operation = cell.Operation(worst.GetUnoffered())
		a.Labels = worst.GetDelay().GetWorkerLabels()
	}
	return a
}
