package problem

import (
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// causeWithin is how long a new leader may take to find the cause of a backlog that it inherited.
// Until then the backlog may turn out to be its tenant's own.
const causeWithin = time.Minute

// OfIncident returns an ongoing incident as a problem, with the incident's own figures and text.
// leading is how long the cell's leader has been in office.
func OfIncident(x *pb.Incident, leading time.Duration) *pb.Problem {
	class := strings.ToLower(strings.TrimPrefix(x.GetClass().String(), "CLASS_"))
	p := &pb.Problem{
		Kind: LateJobs, Severity: Critical, Name: x.GetCell() + "/" + class, Summary: x.GetSummary(),
		Count: x.GetLateJobs(), Tenants: x.GetTenantsHarmed(), StartTime: x.GetStartTime(),
		Command: display.Command("incident", display.Flag("cell", x.GetCell())),
	}
	if !DelayOfIncident(x).Cause.HasMitigations() {
		p.Command = display.Command("explain") // no simulated mitigation frees these slots
	}

	// The alert FairleadObjectiveBroken makes the same two exceptions.
	inherited := x.GetCause() == "unknown" && leading < causeWithin
	paced := x.GetClass() == pb.Class_CLASS_BATCH && cause.Named(x.GetCause()) == cause.Drained
	if inherited || paced {
		p.Severity = Warning
	}

	for _, party := range x.GetParties() {
		if party.GetRole() == pb.PartyRole_PARTY_ROLE_HARMED && len(p.Subjects) < SubjectsMax {
			p.Subjects = append(p.Subjects, &pb.ProblemSubject{
				Cell: x.GetCell(), Tenant: party.GetTenant(), Class: party.GetClass(),
				Count: party.GetLateJobs(),
			})
		}
	}
	return p
}

// HasMitigations reports whether a simulation can compare the mitigations of a present delay in a
// cell. It cannot if the slots are short beside a slow operation, whose jobs would fill new ones too.
func HasMitigations(o *pb.GetOverviewResponse, cell string, r cause.Reason) bool {
	inCell := func(s *pb.ProblemSubject) bool { return s.GetCell() == cell }
	slow := slices.ContainsFunc(o.GetConditions(), func(p *pb.Problem) bool {
		return p.GetKind() == OperationHangs && slices.ContainsFunc(p.GetSubjects(), inCell)
	})
	return r.HasMitigations() && (r != cause.TooFewWorkers || !slow)
}
