package summary

import (
	"slices"
	"testing"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// changesBeside returns the changes of a cell's only condition.
func changesBeside(s situation, changes ...*pb.RecentChange) []string {
	o := Overview(noon, []*pb.GetSituationResponse{s.GetSituationResponse}, nil)
	AddRecentChanges(o, changes)
	return o.Conditions[0].Changes
}

func TestAChangeStandsBesideTheConditionsThatNameItsSubject(t *testing.T) {
	for _, c := range []struct {
		reason, awaited    string
		kind, tenant, name string
		want               bool
	}{
		{"budget", "mail", problem.BudgetChange, "", "mail", true},
		{"budget", "mail", problem.BudgetChange, "", "sms", false},
		{"slots", "mail", problem.BudgetChange, "", "mail", false},
		{"running_cap", "", problem.SettingChange, "in-a", "running_max", true},
		{"running_cap", "", problem.SettingChange, "", "running_max", true},
		{"running_cap", "", problem.SettingChange, "other", "running_max", false},
		{"running_cap", "", problem.SettingChange, "in-a", "weight", false},
		{"slots", "", problem.SettingChange, "in-a", "reservation.batch", true},
		{"slots", "", problem.SettingChange, "", "organization.weight", true},
		{"slots", "", problem.SettingChange, "", "organization.limit", false},
		{"paused", "", problem.PauseChange, "in-a", "", true},
		{"paused", "", problem.PauseChange, "other", "", false},
		{"operation_paused", "mail", problem.PauseChange, "", "mail", true},
		{"budget", "mail", problem.PauseChange, "", "mail", false},
		{"slots", "", problem.PauseChange, "", "mail", false},
		{"slots", "", problem.KeyChange, "in-a", "key_1", false},
		{"slots", "", problem.MoveChange, "in-a", "m_1", true},
		{"slots", "", problem.MoveChange, "other", "m_1", false},
	} {
		change := &pb.RecentChange{Time: secondsAgo(50), Kind: c.kind, Tenant: c.tenant, Name: c.name}
		got := changesBeside(sharingCell("a").late(problem.Note, c.reason, c.awaited), change)
		if (len(got) > 0) != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestALimitOnSubmissionsStandsBesideRejections(t *testing.T) {
	rejections := &pb.Problem{Kind: problem.Rejections}
	for name, want := range map[string]bool{"keys_max": true, "submit_burst": true, "weight": false} {
		if concerns(&pb.RecentChange{Kind: problem.SettingChange, Name: name}, rejections) != want {
			t.Errorf("%s: want %v", name, want)
		}
	}
}

func TestAConditionHasItsLatestChangesInOrder(t *testing.T) {
	change := func(seconds int, text string) *pb.RecentChange {
		return &pb.RecentChange{
			Time: secondsAgo(seconds), Kind: problem.BudgetChange, Name: "mail", Text: text,
		}
	}
	late := func() situation { return sharingCell("a").late(problem.Note, "budget", "mail") }

	got := changesBeside(late(), change(90, "first"), change(30, "second"), change(30, "third"))
	if want := []string{"At 11:59:30, second.", "At 11:59:30, third."}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := changesBeside(late(), change(901, "old")); got != nil {
		t.Errorf("a change of over 15 minutes ago is shown: %q", got)
	}
}

func TestANewLeaderStandsBesideTheConditionsThatBeganWithIt(t *testing.T) {
	for seconds, want := range map[int][]string{
		45: {"At 11:59:15, the cell a started or elected a leader."}, 600: nil,
	} {
		s := sharingCell("a").late(problem.Note, "slots", "")
		s.Cell.KnownSince = secondsAgo(seconds)
		if got := changesBeside(s); !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
