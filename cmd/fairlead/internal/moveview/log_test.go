package moveview_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/moveview"
	"github.com/fairlead/fairlead/migrate"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/movestep"
)

// moveIn returns a migration whose classes are in the given phases.
func moveIn(state migrate.State, batch, interactive migrate.Phase) *pb.Migration {
	return &pb.Migration{
		Source: "a", Target: "b", Reason: migrate.ReasonOperator, State: pb.MigrationState(state),
		Lanes: []*pb.MigrationLane{
			{Class: pb.Class_CLASS_BATCH, Phase: pb.LanePhase(batch), Owner: "b"},
			{Class: pb.Class_CLASS_INTERACTIVE, Phase: pb.LanePhase(interactive), Owner: "b"},
		},
	}
}

// A small tenant passes several steps between two polls.
func TestLogSkipsNoStep(t *testing.T) {
	first := moveIn(migrate.Declared, migrate.AtSource, migrate.AtSource)
	last := moveIn(migrate.CutOver, migrate.Moved, migrate.Moved)

	var got []string
	for _, e := range append(moveview.Log(now, first, first), moveview.Log(now, first, last)...) {
		got = append(got, e.Line)
	}
	want := []string{
		"1/6 Checking the capacity and workers of b",
		"2/6 Copied the jobs",
		"3/6 Shadowed a to compare both copies",
		"4/6 Fenced, drained and cut over batch jobs",
		"5/6 Fenced, drained and cut over interactive jobs",
		"6/6 Keeping a copy in a for rollback: can be reversed",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestLogReportsACutoverOnceWhicheverPollsSeeIt(t *testing.T) {
	phases := []migrate.Phase{migrate.Fencing, migrate.Committed, migrate.Observing, migrate.Moved}
	for _, canary := range []time.Duration{0, time.Minute} {
		for skipped := range 1 << (len(phases) - 1) {
			before, log := moveIn(migrate.Ready, migrate.AtSource, migrate.AtSource), ""
			for i, phase := range phases {
				if skipped&(1<<i) != 0 {
					continue
				}
				m := moveIn(migrate.Ramping, phase, migrate.AtSource)
				m.Options = &pb.MigrationOptions{CanaryTime: durationpb.New(canary)}
				for _, e := range moveview.Log(now, before, m) {
					log += e.Line + "\n"
				}
				before = m
			}

			if n := strings.Count(log, "cut over batch jobs"); n != 1 {
				t.Errorf("the cutover is reported %d times:\n%s", n, log)
			}
		}
	}
}

func TestStepsSayWhenClassesAreMonitored(t *testing.T) {
	for _, reason := range []string{"operator", "whale", "evacuate", "rebalance", "return"} {
		for _, manual := range []bool{false, true} {
			m := moveIn(migrate.Ramping, migrate.Moved, migrate.Observing)
			m.Reason, m.Options = reason, &pb.MigrationOptions{Manual: manual}

			m.Options.CanaryTime = durationpb.New(30 * time.Second)
			split := moveIn(migrate.Ramping, migrate.Observing, migrate.AtSource)
			split.Reason, split.Options = reason, m.GetOptions()
			first := moveview.Log(now, split, split)[0].Line
			hasCanary := reason == "operator" || reason == "whale"
			if strings.HasSuffix(first, "for up to 30s") != (!manual && hasCanary) {
				t.Errorf("reason %s, manual %t: got %q", reason, manual, first)
			}

			line := moveview.Log(now, m, m)[0].Line
			if strings.Contains(line, "Monitoring both classes") == manual {
				t.Errorf("reason %s, manual %t: got %q", reason, manual, line)
			}
		}
	}
}

// withGates returns a migration with the real gates for two healthy cells that have done no work and
// seen no traffic yet.
func withGates(t *testing.T, state migrate.State, batch migrate.Phase, change func(*migrate.Observed)) *pb.Migration {
	t.Helper()
	at := cell.InstantOf(now)
	r, err := migrate.New(migrate.Declaration{
		ID: "m", Tenant: "acme", Source: "a", Target: "b", Reason: migrate.ReasonOperator, Actor: "key",
		Options: migrate.DefaultOptions(), Epochs: [2]cell.Epoch{1, 1}, Now: at,
	})
	if err != nil {
		t.Fatal(err)
	}
	r.State = state
	if batch == migrate.Observing {
		lane := &r.Lanes[cell.ClassBatch.Index()]
		lane.Phase, lane.Owner, lane.ActivatedAt = batch, r.Target, at
	}

	serving := migrate.LaneSeen{Known: true, Mode: cell.ModeOpen}
	o := migrate.Observed{
		Source: migrate.CellSeen{Reachable: true, At: at, Lanes: [2]migrate.LaneSeen{serving, serving}},
		Target: migrate.CellSeen{Reachable: true, At: at},
	}
	change(&o)

	m := moveIn(state, batch, migrate.AtSource)
	for _, g := range migrate.Gates(r, o, migrate.Config{}) {
		m.Gates = append(m.Gates, &pb.Gate{
			Name: g.Name, Verdict: pb.GateVerdict(g.Verdict), Evidence: g.Evidence,
		})
	}
	return m
}

// The real gates are used, because Pending depends on their names and wording.
func TestOnlyRealProblemsAreShownAsProblems(t *testing.T) {
	for state, batch := range map[migrate.State]migrate.Phase{
		migrate.Provisioned: migrate.AtSource, migrate.Seeding: migrate.AtSource,
		migrate.CatchingUp: migrate.AtSource, migrate.Shadowing: migrate.AtSource,
		migrate.Ready: migrate.AtSource, migrate.Ramping: migrate.Observing,
	} {
		t.Run(state.String(), func(t *testing.T) {
			m := withGates(t, state, batch, func(*migrate.Observed) {})
			for _, g := range m.GetGates() {
				if g.GetVerdict() != pb.GateVerdict_GATE_VERDICT_PASS && !movestep.Pending(m, g) {
					t.Errorf("a healthy migration has the problem %v", g)
				}
			}

			m.Held = "gate: it has failed for 5m"
			if text, _ := moveview.Blocked(m); text == "" {
				t.Errorf("no gate of a held migration fails: %v", m.GetGates())
			}

			for evidence, fault := range map[string]func(*migrate.Observed){
				"b has not responded for": func(o *migrate.Observed) { o.Target.Reachable = false },
				"the disk is full":        func(o *migrate.Observed) { o.FailingStep = "copy: the disk is full" },
			} {
				m := withGates(t, state, batch, fault)
				line := moveview.Log(now, m, m)[0].Line
				if !strings.Contains(line, "failing check") || !strings.Contains(line, evidence) {
					t.Errorf("got %q, want a failing check with %q", line, evidence)
				}
			}
		})
	}
}

func TestTheLastCanarySaysThatItWaitsForJobs(t *testing.T) {
	for jobs, want := range map[int64]string{
		0:   "for at least 30s",
		100: "for at least 30s, and if busy until 100 interactive jobs start",
	} {
		m := moveIn(migrate.Ramping, migrate.Moved, migrate.Observing)
		m.Options = &pb.MigrationOptions{CanaryJobs: &jobs}
		m.Options.CanaryTime = durationpb.New(30 * time.Second)
		if line := moveview.Log(now, m, m)[0].Line; !strings.HasSuffix(line, want) {
			t.Errorf("got %q, want it to end with %q", line, want)
		}
	}
}
