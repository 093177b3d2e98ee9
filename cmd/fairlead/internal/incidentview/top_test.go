package incidentview

import (
	"errors"
	"strings"
	"testing"
	"time"

	tea "charm.land/bubbletea/v2"
	"charm.land/lipgloss/v2"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

func TestTop(t *testing.T) {
	nearest := func(names ...string) *pb.GetOverviewResponse {
		o := &pb.GetOverviewResponse{}
		for _, name := range names {
			o.Nearest = append(o.Nearest, &pb.Party{Tenant: name})
		}
		return o
	}
	var failure error
	m := &top{overview: nearest("a\x1b[2J", "b"), source: Source{
		Overview: func() (*pb.GetOverviewResponse, error) { return nearest("b", "a"), failure },
		Tenant:   func(id string) (string, error) { return "about " + id, nil },
		Incident: func(string) (*pb.GetIncidentResponse, error) {
			return &pb.GetIncidentResponse{Verdict: &pb.Verdict{Headline: "Do this."}}, nil
		},
	}}
	after := func(msg tea.Msg, want string) {
		t.Helper()
		if _, cmd := m.Update(msg); cmd != nil {
			m.Update(cmd())
		}
		got := m.View().Content
		if w, h := lipgloss.Size(got); w > 40 || h != 6 || strings.Contains(got, "\x1b") ||
			!strings.Contains(got, want) {
			t.Fatalf("after %v, want %q in 40 by 6:\n%s", msg, want, got)
		}
	}
	key := func(r rune) tea.Msg { return tea.KeyPressMsg{Code: r, Text: string(r)} }
	enter, esc := tea.KeyPressMsg{Code: tea.KeyEnter}, tea.KeyPressMsg{Code: tea.KeyEscape}
	after(tea.WindowSizeMsg{Width: 40, Height: 6}, "> a")
	after(key('j'), "> b")
	after(m.Init()(), "> b") // the rows change places
	after(enter, "about b")
	after(key('i'), "Do this.")
	after(key('/'), "Tenant:")
	after(key('q'), "Tenant: q")
	after(enter, "about q")
	after(esc, "> b")
	failure = errors.New("gone")
	after(m.Init()(), "Not updated since")
}

func TestTablesFitTheScreen(t *testing.T) {
	party := &pb.Party{Tenant: strings.Repeat("a", 36), LateJobs: 593, Jobs: 600}
	o := &pb.GetOverviewResponse{Backlogs: []*pb.Party{party}}
	for width := 70; width < 120; width++ {
		got := Style{Width: width}.Overview(o)
		if lipgloss.Width(got) > width || !strings.Contains(got, "OLDEST") {
			t.Fatalf("in %d columns:\n%s", width, got)
		}
	}
}

func TestWhatHelpsMayFollowDoingNothing(t *testing.T) {
	got := Style{}.Incident(time.Time{}, &pb.GetIncidentResponse{
		Incident: &pb.Incident{},
		Remedies: []*pb.Remedy{
			{Kind: "nothing"}, {Title: "Workers", Helps: true}, {Title: "Weight"},
		},
	})
	if !strings.Contains(got, "Ineffective or harmful in the simulation\n  Weight") {
		t.Error(got)
	}
}

func TestCellsAndTenantsShowTheirProblems(t *testing.T) {
	got := Style{}.Overview(&pb.GetOverviewResponse{
		Cells: []*pb.CellOverview{
			{Cell: "a", Problems: []pb.ProblemKind{problem.NoWorker}}, {Cell: "b"},
		},
		Nearest: []*pb.Party{{Tenant: "acme", Problem: problem.FailingJobs}},
	})
	if !strings.Contains(got, "! no worker") || strings.Count(got, "✓ no problem") != 1 ||
		!strings.Contains(got, "failing jobs") {
		t.Error(got)
	}
}

func TestOnlyAnOperatorsSummaryPointsToTheList(t *testing.T) {
	h := &pb.Health{Omitted: 2, Problems: []*pb.Problem{{
		Kind: problem.FailingJobs, Severity: problem.Warning, Name: "op",
		Subjects: []*pb.ProblemSubject{{}, {}},
	}}}
	const want = "  List: fairlead problem list --kind failing_jobs --name op\n" +
		"2 smaller problems are not shown.\n  List: fairlead problem list\n"
	o := &pb.GetOverviewResponse{Conditions: h.Problems, ConditionsOmitted: h.Omitted}
	if got := (Style{}).Health(o); !strings.HasSuffix(got, want) {
		t.Error(got)
	}
	got := Style{}.TenantHealth(&pb.GetTenantHealthResponse{Health: h})
	if strings.Contains(got, "problem list") {
		t.Error(got)
	}
}
