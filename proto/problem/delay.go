package problem

import (
	"cmp"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// This file carries the account of a delay through the API.

// DelayTo converts an account for the API. Only an operator gets the names of neighbors.
func DelayTo(a cause.Account, operator bool) *pb.DelayAccount {
	if !operator {
		a = a.ForTenant()
	}

	m := &pb.DelayAccount{
		Cause: a.Cause.Category().String(), Reason: a.Cause.String(), OnHold: a.OnHold,
		Operation: string(a.Operation), WorkerLabels: a.Labels,
		Neighbour: string(a.Neighbour), NeighbourCell: string(a.NeighbourCell),
		Parts: PartsTo(a.Parts), Responsible: PartiesTo(a.Parties()),
	}
	if a.Cause.Category() == cause.OwnLimit && a.Cause != cause.OwnLimit {
		m.Limit = m.Reason
	}
	return m
}

// Delay converts an account from the API. It drops the causes that a cell of an earlier release
// has inferred.
func Delay(m *pb.DelayAccount) cause.Account {
	reason := cmp.Or(cause.Named(m.GetReason()), cause.Named(m.GetCause()))
	return cause.Account{
		Cause: reason.Measured(), Neighbour: cell.TenantID(m.GetNeighbour()),
		Operation: cell.Operation(m.GetOperation()), Labels: m.GetWorkerLabels(),
		NeighbourCell: cell.ID(m.GetNeighbourCell()), OnHold: m.GetOnHold(),
		Parts: Parts(m.GetParts()).Measured(), Sides: parties(m.GetResponsible()),
	}
}

// DivisionText says what a backlog's longest wait went to, as in "own jobs 62 s, silent workers 4 s".
// It is empty if that is unknown.
func DivisionText(m *pb.DelayAccount) string { return Delay(m).Parts.Text() }

// PartsTo converts a division for the API.
func PartsTo(parts cause.Parts) (all []*pb.DelayPart) {
	const secondsMax = 9e9 // of a time.Duration

	for _, p := range parts {
		took := time.Duration(min(p.Seconds, secondsMax) * float64(time.Second)).Round(time.Millisecond)
		all = append(all, &pb.DelayPart{Reason: p.Cause.String(), Duration: durationpb.New(took)})
	}
	return all
}

// Parts converts a division from the API.
func Parts(all []*pb.DelayPart) (parts cause.Parts) {
	for _, m := range all {
		p := cause.Part{Cause: cause.Named(m.GetReason()), Seconds: m.GetDuration().AsDuration().Seconds()}
		parts = parts.Plus(cause.Parts{p}, 1)
	}
	return parts
}

// PartiesTo converts responsible parties for the API.
func PartiesTo(all []cause.Party) (names []string) {
	for _, p := range all {
		names = append(names, p.Name())
	}
	return names
}

func parties(names []string) (all []cause.Party) {
	for _, name := range names {
		all = append(all, cause.PartyNamed(name))
	}
	return all
}

// Reason returns what one job waits for. e may be nil.
func Reason(e *pb.ExplainJobResponse) cause.Reason {
	if r := cause.Named(e.GetReasonName()); r != cause.Unknown {
		return r
	}
	// The cell may know a more specific reason than this program.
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
func DelayOfIncident(x *pb.Incident) cause.Account { return Delay(x.GetDelay()) }

// Overdue reports whether a lane's oldest wait is past its SLO's target. A cell reports the target
// itself if it counts overdue jobs, but its sample of a large backlog has missed them.
func Overdue(oldest, target time.Duration) bool { return oldest > 0 && oldest >= target }
