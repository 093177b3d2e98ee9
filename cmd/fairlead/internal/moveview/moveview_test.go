package moveview_test

import (
	"strings"
	"testing"
	"time"
	"unicode"
	"unicode/utf8"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"
	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/moveview"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

var now = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

// anyMigration draws a migration as a server might send it, a newer or a broken one included.
func anyMigration(t *rapid.T) *fairleadv1.Migration {
	text := rapid.StringN(0, 12, -1)
	m := &fairleadv1.Migration{
		Tenant: text.Draw(t, "tenant"), Source: text.Draw(t, "source"),
		Target: text.Draw(t, "target"), Held: text.Draw(t, "held"), NextStep: text.Draw(t, "next"),
		State:   fairleadv1.MigrationState(rapid.Int32Range(0, 16).Draw(t, "state")),
		Attempt: rapid.Uint32().Draw(t, "attempt"),
	}
	for range rapid.IntRange(0, 2).Draw(t, "lanes") {
		l := &fairleadv1.MigrationLane{
			Class: fairleadv1.Class(rapid.Int32Range(0, 3).Draw(t, "class")),
			Phase: fairleadv1.LanePhase(rapid.Int32Range(0, 9).Draw(t, "phase")),
			Owner: text.Draw(t, "owner"),
		}
		if rapid.Bool().Draw(t, "pause") {
			l.Pause = durationpb.New(time.Duration(rapid.Int64Range(0, 1e10).Draw(t, "d")))
		}
		m.Lanes = append(m.Lanes, l)
	}
	if rapid.Bool().Draw(t, "progress") {
		n := rapid.Int64Range(-10, 1e12)
		m.Progress = &fairleadv1.MigrationProgress{
			JobsTotal: n.Draw(t, "total"), JobsCopied: n.Draw(t, "copied"),
			BytesCopied: n.Draw(t, "bytes"), LagRecords: n.Draw(t, "lag"),
			BytesPerSecond: n.Draw(t, "rate"), LagTime: durationpb.New(time.Second),
			TimeLeft: durationpb.New(time.Minute),
		}
	}
	if rapid.Bool().Draw(t, "times") {
		m.EnterTime = timestamppb.New(now.Add(-time.Hour))
		m.Options = &fairleadv1.MigrationOptions{RollbackWindow: durationpb.New(24 * time.Hour)}
	}
	return m
}

// For any response, no line moves the cursor, and all bars have one width and show 0 to 100%.
func TestLinesAreSafe(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := anyMigration(t)
		steps := moveview.Steps(now, m)
		if len(steps) == 0 {
			t.Fatal("the migration has no steps")
		}
		for _, s := range steps {
			if s.Share < 0 || s.Share > 1 {
				t.Errorf("%s has progress %v", s.Name, s.Share)
			}
		}
		if done := moveview.Done(steps); done < 0 || done > 1 {
			t.Errorf("progress = %v, want 0 to 1", done)
		}
		for _, line := range append(moveview.Lines(now, m), moveview.Line(m)) {
			if strings.ContainsFunc(line, unicode.IsControl) || !utf8.ValidString(line) {
				t.Errorf("a line has a control character: %q", line)
			}
		}
	})
	width := utf8.RuneCountInString(moveview.Bar(0))
	for _, share := range []float64{0.001, 0.5, 0.999, 1} {
		if got := utf8.RuneCountInString(moveview.Bar(share)); got != width {
			t.Errorf("the bar of %v has %d columns, not %d", share, got, width)
		}
	}
}

// Progress never decreases and ends at 100%, for both a successful migration and a rollback.
func TestProgressRises(t *testing.T) {
	phases := func(there bool) []fairleadv1.LanePhase {
		if there {
			return []fairleadv1.LanePhase{
				fairleadv1.LanePhase_LANE_PHASE_AT_SOURCE, fairleadv1.LanePhase_LANE_PHASE_FENCING,
				fairleadv1.LanePhase_LANE_PHASE_COMMITTED,
				fairleadv1.LanePhase_LANE_PHASE_OBSERVING, fairleadv1.LanePhase_LANE_PHASE_MOVED,
			}
		}
		return []fairleadv1.LanePhase{
			fairleadv1.LanePhase_LANE_PHASE_MOVED, fairleadv1.LanePhase_LANE_PHASE_REVERSE_FENCING,
			fairleadv1.LanePhase_LANE_PHASE_REVERSE_COMMITTED,
			fairleadv1.LanePhase_LANE_PHASE_RETURNED,
		}
	}
	for name, tc := range map[string]struct {
		there bool
		way   []fairleadv1.MigrationState
	}{
		"migration": {true, []fairleadv1.MigrationState{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11}},
		"rollback": {false, []fairleadv1.MigrationState{
			fairleadv1.MigrationState_MIGRATION_STATE_REVERSING,
			fairleadv1.MigrationState_MIGRATION_STATE_ROLLED_BACK,
		}},
	} {
		t.Run(name, func(t *testing.T) {
			m := &fairleadv1.Migration{
				Source: "a", Target: "b",
				Progress: &fairleadv1.MigrationProgress{JobsTotal: 100, LagRecords: 10},
			}
			p := phases(tc.there)
			for range 2 {
				m.Lanes = append(m.Lanes, &fairleadv1.MigrationLane{
					Class: fairleadv1.Class_CLASS_BATCH, Phase: p[0],
				})
			}
			last := -1.0
			look := func() {
				t.Helper()
				done := moveview.Done(moveview.Steps(now, m))
				if done < last {
					t.Errorf("%v with %v: progress fell from %v to %v",
						m.GetState(), m.GetLanes(), last, done)
				}
				last = done
			}
			for _, m.State = range tc.way {
				for m.Progress.JobsCopied = 0; m.GetState() == fairleadv1.MigrationState_MIGRATION_STATE_SEEDING && m.GetProgress().GetJobsCopied() < 100; m.Progress.JobsCopied += 25 {
					look()
				}
				look()
				if m.GetState() == fairleadv1.MigrationState_MIGRATION_STATE_RAMPING ||
					m.GetState() == fairleadv1.MigrationState_MIGRATION_STATE_REVERSING {
					for _, l := range m.GetLanes() {
						for _, l.Phase = range p {
							look()
						}
					}
				}
			}
			if last != 1 {
				t.Errorf("final progress = %v, want 1", last)
			}
		})
	}
}

// After a migration settles, one of its cells serves the tenant.
func TestEnds(t *testing.T) {
	for n := range fairleadv1.MigrationState_name {
		m := &fairleadv1.Migration{State: fairleadv1.MigrationState(n)}
		text := moveview.State(m.GetState())
		ended := text == "released" || text == "aborted" || text == "rolled-back"
		served := text == "cut-over" || text == "draining" || text == "released"
		if moveview.Ended(m) != ended || moveview.Served(m) != served {
			t.Errorf("%s: ended %v, served %v", text, moveview.Ended(m), moveview.Served(m))
		}
	}
}

func TestBlocked(t *testing.T) {
	gate := func(name string, v fairleadv1.GateVerdict, evidence string) *fairleadv1.Gate {
		return &fairleadv1.Gate{Name: name, Verdict: v, Evidence: evidence}
	}
	pass := fairleadv1.GateVerdict_GATE_VERDICT_PASS
	warn := fairleadv1.GateVerdict_GATE_VERDICT_WARN
	fail := fairleadv1.GateVerdict_GATE_VERDICT_FAIL
	m := &fairleadv1.Migration{
		Gates: []*fairleadv1.Gate{gate("open", pass, "it is"), gate("source", warn, "it is slow")},
	}
	if text, names := moveview.Blocked(m); text != "" || names != "" {
		t.Errorf("%q, %q", text, names)
	}
	m.Gates = append(m.Gates, gate("capacity", fail, "87 %\x1b[2J"), gate("workers", fail, "none"))
	text, names := moveview.Blocked(m)
	if !strings.HasPrefix(text, "capacity: 87 %") || !strings.HasSuffix(text, "; workers: none") ||
		names != "capacity workers" ||
		strings.ContainsRune(text, '\x1b') {
		t.Errorf("%q, %q", text, names)
	}
	for _, text := range []string{moveview.Waiting(m), strings.Join(moveview.Lines(now, m), "\n")} {
		if !strings.Contains(text, "failing check capacity: 87 %") {
			t.Errorf("%q does not name the failing check", text)
		}
	}
}

func TestAWaitIsExplained(t *testing.T) {
	m := &fairleadv1.Migration{
		State: fairleadv1.MigrationState_MIGRATION_STATE_RAMPING, NextStep: "monitor batch for 30s",
		Lanes: []*fairleadv1.MigrationLane{{Phase: fairleadv1.LanePhase_LANE_PHASE_OBSERVING}},
		Gates: []*fairleadv1.Gate{{Name: "grants", Evidence: "batch was granted 7 times"}},
	}
	for _, text := range []string{moveview.Waiting(m), strings.Join(moveview.Lines(now, m), "\n")} {
		if !strings.Contains(text, "monitor batch for 30s; batch was granted 7 times") {
			t.Errorf("the wait is not explained: %s", text)
		}
	}
}

func TestNoGatePassesWhileACellIsUnreachable(t *testing.T) {
	m := &fairleadv1.Migration{Gates: []*fairleadv1.Gate{
		{Name: "target", Verdict: fairleadv1.GateVerdict_GATE_VERDICT_PASS},
		{Name: "lag", Verdict: fairleadv1.GateVerdict_GATE_VERDICT_FAIL},
	}}
	if got := moveview.Gates(m); len(got) != 2 {
		t.Errorf("without a hold, the gates are %v, want both", got)
	}
	m.Held = "unreachable: cell-b has not responded for 30s"
	if got := moveview.Gates(m); len(got) != 1 || got[0].GetName() != "lag" {
		t.Errorf("during the hold, the gates are %v, want only lag", got)
	}
}
