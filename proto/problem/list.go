package problem

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// Warnings returns an overview's health summary, or nil if its problems are only the notes of a
// green status.
func Warnings(o *pb.GetOverviewResponse) *pb.Health {
	if o.GetVerdict().GetState() == pb.VerdictState_VERDICT_STATE_KEPT {
		return nil
	}
	return o.GetHealth()
}

// Title returns a kind's name in tables, such as "failing jobs". It is empty for no kind.
func Title(k pb.ProblemKind) string {
	if k == pb.ProblemKind_PROBLEM_KIND_UNSPECIFIED {
		return ""
	}
	return strings.ReplaceAll(Label(k), "_", " ")
}

// Titles joins the titles of kinds.
func Titles(kinds []pb.ProblemKind) string {
	titles := make([]string, len(kinds))
	for i, k := range kinds {
		titles[i] = Title(k)
	}
	return strings.Join(titles, ", ")
}

// Labels returns the labels of all kinds, in the order of a list.
func Labels() []string {
	kinds := CellDown.Descriptor().Values()
	labels := make([]string, kinds.Len()-1)
	for i := range labels {
		labels[i] = Label(pb.ProblemKind(kinds.Get(i + 1).Number()))
	}
	return labels
}

// ParseKind returns the kind that has a label or a title, or zero if there is none.
func ParseKind(text string) pb.ProblemKind {
	label := strings.NewReplacer(" ", "_", "-", "_").Replace(text)
	return pb.ProblemKind(pb.ProblemKind_value["PROBLEM_KIND_"+strings.ToUpper(label)])
}

// Subject returns a problem's first subject, or an empty one.
func Subject(p *pb.Problem) *pb.ProblemSubject {
	if len(p.GetSubjects()) == 0 {
		return &pb.ProblemSubject{}
	}
	return p.Subjects[0]
}

// Abridged reports whether a problem's summary leaves some of its objects unnamed.
func Abridged(p *pb.Problem) bool {
	switch p.GetKind() { //nolint:exhaustive // the others name only their first subject
	case CellDown, Overload, DeadAgents, StuckOutbox, HeldMigrations, NoData, SharedMachine:
		return len(p.GetSubjects()) > namedMax
	case RejectedKeys, ExpiredCertificates:
		return false // their own commands list them
	case LateJobs:
		return p.GetTenants() > int64(len(p.GetSubjects()))
	case TenantsAffected:
		return p.GetName() == MostLate && p.GetTenants() > 1 // no list has the rejected ones
	default:
		return len(p.GetSubjects()) > 1
	}
}

// ListCommand returns the command that lists everything that a line of the summary counts.
func ListCommand(p *pb.Problem) string {
	if p.GetKind() == LateJobs {
		return display.Command("slo list --broken", display.Flag("cell", Subject(p).GetCell()))
	}
	if p.GetKind() == TenantsAffected {
		return display.Command("slo list --broken")
	}
	if p.GetName() == "" {
		return display.Command("problem list", display.Flag("kind", Label(p.GetKind())))
	}
	return display.Command("problem list", display.Flag("kind", Label(p.GetKind())),
		display.Flag("name", p.GetName()))
}

// Token returns a problem's position in a list. Positions sort as strings. They do not depend on
// counts, so a list that changes between two pages repeats and skips nothing that stays in it.
func Token(p *pb.Problem) string {
	s, head := Subject(p), ""
	if p.GetKind() == LateJobs || p.GetKind() == TenantsAffected { // their first tenant changes
		s = &pb.ProblemSubject{}
	} else if k := p.GetKind(); k == Deadlocks || k == StalledSequences || k == DamagedPayloads {
		// In other kinds, the job is only an example.
		head = s.JobId
	}
	return hex.EncodeToString([]byte(strings.Join([]string{
		fmt.Sprintf("%03d", p.GetKind()), p.GetName(), s.Tenant, s.Cell, s.Class.String(),
		s.ScheduleId, s.BatchId, s.Agent, s.MigrationId, s.Receiver, s.Outbox, head,
	}, "\x00")))
}

// ValidToken reports whether a page token is empty or could be the result of [Token].
func ValidToken(token string) bool {
	text, err := hex.DecodeString(token)
	return token == "" || (err == nil && slices.Contains(text, 0))
}

// Select returns the first n of the problems that a request asks for, in the order of a list.
func Select(problems []*pb.Problem, req *pb.ListProblemsRequest, n int) []*pb.Problem {
	type row struct {
		token   string
		problem *pb.Problem
	}
	var rows []row
	for _, p := range problems {
		if (req.GetKind() != 0 && p.Kind != req.GetKind()) ||
			(req.GetName() != "" && p.Name != req.GetName()) {
			continue
		}
		if token := Token(p); token > req.GetPageToken() {
			rows = append(rows, row{token, p})
		}
	}

	slices.SortStableFunc(rows, func(a, b row) int { return strings.Compare(a.token, b.token) })
	page := make([]*pb.Problem, min(n, len(rows)))
	for i := range page {
		page[i] = rows[i].problem
	}
	return page
}

// Page returns one page of the complete list, with the problems' texts. Each part of the cluster
// must contribute at least its first size+1 problems.
func Page(problems []*pb.Problem, req *pb.ListProblemsRequest, size int) *pb.ListProblemsResponse {
	page := &pb.ListProblemsResponse{Problems: Select(problems, req, size+1)}
	if len(page.Problems) > size {
		page.Problems, page.NextPageToken = page.Problems[:size], Token(page.Problems[size-1])
	}
	for _, p := range page.Problems {
		describe(p)
	}
	return page
}
