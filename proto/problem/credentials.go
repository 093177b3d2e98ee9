package problem

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// Short names for the kinds that concern API keys and certificates.
const (
	RejectedKeys        = pb.ProblemKind_PROBLEM_KIND_REJECTED_KEYS
	ExpiringKeys        = pb.ProblemKind_PROBLEM_KIND_EXPIRING_KEYS
	ExpiredCertificates = pb.ProblemKind_PROBLEM_KIND_EXPIRED_CERTIFICATES
)

// TenantKeys is the name of the RejectedKeys problem of tenants' and organizations' API keys.
const TenantKeys = "tenants"

// credentialText describes those kinds. The control plane normally sends its own text for a platform
// key, whose description and scopes only it knows.
func credentialText(p *pb.Problem, s *pb.ProblemSubject) (summary, command string) {
	switch {
	case p.Kind == ExpiredCertificates:
		return fmt.Sprintf("The %s of %s %s expired.", Verb(p.Count, "certificate", "certificates"),
			names(p, (*pb.ProblemSubject).GetAgent), Verb(p.Count, "has", "have")), ListCommand(p)
	case p.Kind == ExpiringKeys:
		summary = "API key " + s.KeyId + " expires soon."
	case p.Name == TenantKeys:
		summary = fmt.Sprintf("%s of %s active tenants cannot submit, because their API keys are "+
			"rejected.", display.Number(p.Count), display.Number(p.Total))
	default:
		summary = "API key " + s.KeyId + " is rejected."
	}
	return summary, display.Command("key list")
}

// SettleWorkersKeys decides about the rejected API keys of workers that others may have replaced. Such
// a key stays a problem only while a known operation has no worker. The arguments are not modified.
func SettleWorkersKeys(all []*pb.Problem) (settled []*pb.Problem) {
	unserved := slices.ContainsFunc(all, lostItsWorkers)
	for _, p := range all {
		if !Subject(p).StopsWorkers || p.Severity == Critical {
			settled = append(settled, p)
		} else if unserved || p.Severity != Note {
			p = proto.CloneOf(p)
			p.Severity, p.Subjects[0].StopsWorkers = Warning, unserved
			settled = append(settled, p)
		}
	}
	return settled
}

// lostItsWorkers reports whether a problem is about an operation that has no worker, and that is
// unlikely to be a misspelling.
func lostItsWorkers(p *pb.Problem) bool {
	known := func(s *pb.ProblemSubject) bool { return !s.GetUnknownOperation() }
	return p.Kind == NoWorker && slices.ContainsFunc(p.Subjects, known)
}

// KeyOfMissingWorkers returns the problem of the rejected API key that may have left an operation
// without workers, or nil.
func KeyOfMissingWorkers(h *pb.Health, p *pb.Problem) *pb.Problem {
	key := WorkersKey(h)
	if p.Kind == NoWorker && (key.GetSeverity() == Critical || lostItsWorkers(p)) {
		return key
	}
	return nil
}

// WorkersKey returns the problem of a rejected API key that has stopped workers, or nil. New
// workers would be rejected too, so its advice replaces that to start some.
func WorkersKey(h *pb.Health) *pb.Problem {
	for _, p := range h.GetProblems() {
		if Subject(p).GetStopsWorkers() {
			return p
		}
	}
	return nil
}

// adviseOnWorkersKey gives that advice for the operations that have no worker.
func adviseOnWorkersKey(h *pb.Health) {
	for _, p := range h.Problems {
		if key := KeyOfMissingWorkers(h, p); key != nil {
			p.Command = key.Command
		}
	}
}
