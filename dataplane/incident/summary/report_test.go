package summary

import (
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/history/scene"
	"github.com/fairlead/fairlead/cell/sim/replay"
	"github.com/fairlead/fairlead/cell/tenancy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const began = cell.Instant(500_000 * time.Hour)

func TestMissingHistoryIsNotReportedAsHealthy(t *testing.T) {
	for _, c := range []struct {
		missing        time.Duration
		off, witnessed bool
		want           pb.VerdictState
	}{
		{want: Kept},
		{missing: 5 * time.Second, want: Kept},
		{missing: time.Hour, want: Unknown},
		{off: true, want: Unknown},
		{off: true, witnessed: true, want: Kept},
	} {
		o := &replay.Observed{From: began, To: began.Add(time.Hour), Missing: c.missing}
		none := NoIncident(&pb.GetOverviewResponse{}, o.From, o.To)
		f := &Findings{Observed: o, RecorderOff: c.off}
		f.Scene = &scene.Scene{Time: o.To}
		f.Qualify(none, c.witnessed)
		if none.Verdict.State != c.want || (len(none.Caveats) > 0) != (c.off || c.missing > 0) {
			t.Errorf("%+v: %v", c, none)
		}
	}
}

func TestTheLaneThatHeldTheSlotsIsListed(t *testing.T) {
	lane := func(tenant cell.TenantID, run time.Duration, held float32) *replay.Lane {
		return &replay.Lane{
			ID: cell.Lane{Tenant: tenant}, Run: run, Held: replay.Series{held},
			Objective: tenancy.Objective{Within: time.Minute}, Overdue: &replay.Series{1},
			FirstLate: began, LastLate: began,
		}
	}
	f := &Findings{Observed: &replay.Observed{Lanes: []*replay.Lane{
		lane("hooli", time.Second, 0.01), lane("hooli", time.Hour, 8),
	}}}
	f.Neighbour, f.Affected = "hooli", []*replay.Lane{lane("acme", time.Second, 0)}
	if x := f.Recorded(); len(x.Parties) != 2 || x.Parties[0].Run.AsDuration() != time.Hour {
		t.Error(x)
	}
}

func TestARecordedTenantCountsOnceForBothClasses(t *testing.T) {
	for want, tenants := range map[string][]cell.TenantID{
		"jobs of acme started":                     {"acme", "acme"},
		"jobs of acme and 1 other tenant started":  {"acme", "acme", "globex"},
		"jobs of acme and 2 other tenants started": {"acme", "globex", "globex", "initech"},
	} {
		f := &Findings{Observed: &replay.Observed{}}
		for i, tenant := range tenants {
			f.Affected = append(f.Affected, &replay.Lane{
				ID:   cell.Lane{Tenant: tenant, Class: cell.Classes()[i%2]},
				Late: 5, FirstLate: began, LastLate: began,
			})
		}
		if got := f.Recorded().Summary; !strings.Contains(got, want) {
			t.Errorf("%q lacks %q", got, want)
		}
	}
}

// A backlog can outlast its incident, as its tenant's own.
func TestAPastIncidentDoesNotSayThatItsBacklogIsGone(t *testing.T) {
	x := overload()
	x.EndTime, x.LateJobs = stamp(began.Add(25*time.Second)), 556
	describe(x)

	if !strings.HasSuffix(x.Summary, "started late or were overdue in cell-a, within 25 s.") ||
		strings.Contains(x.Events[1].Text, "last late job") {
		t.Error(x.Summary, x.Events)
	}
}
