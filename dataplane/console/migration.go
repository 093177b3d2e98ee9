package console

import (
	"fmt"
	"slices"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

type migrationView struct {
	*pb.Migration
	Steps []migrationStep
}

type migrationStep struct {
	Text, Note    string
	Done, Current bool
	Bar           *bar
}

// A migrationProgress is a migration on the overview.
type migrationProgress struct {
	link
	Step string
	Bar  bar
}

func progressOf(m *pb.Migration) migrationProgress {
	p := migrationProgress{
		link: link{m.GetTenant() + " " + migrationStatus(m), href("cells", "move", m.GetId())},
	}
	steps := migrationSteps(m)
	if i := slices.IndexFunc(steps, func(s migrationStep) bool { return s.Current }); i >= 0 {
		p.Step = fmt.Sprintf("Step %d of %d: %s", i+1, len(steps), steps[i].Text)
		p.Bar = useBar(int64(i), int64(len(steps)))
	}
	if m.GetHeld() != "" {
		p.Step += " (held)"
	}
	return p
}

// migrationStatus describes a migration's status, as the rest of a sentence about the tenant.
func migrationStatus(m *pb.Migration) string {
	way := "from " + m.GetSource() + " to " + m.GetTarget()
	switch s := m.GetState(); {
	case s >= pb.MigrationState_MIGRATION_STATE_ABORTING && m.GetEndTime() != nil:
		return "stays in " + m.GetSource() + ": its migration to " + m.GetTarget() + " was rolled back"
	case s >= pb.MigrationState_MIGRATION_STATE_ABORTING:
		return "stays in " + m.GetSource() + ": its migration to " + m.GetTarget() +
			" is being rolled back"
	case s >= pb.MigrationState_MIGRATION_STATE_CUT_OVER:
		return "has moved " + way
	case s == pb.MigrationState_MIGRATION_STATE_SEEDING:
		g := m.GetProgress()
		return "is moving " + way + ": " + percent(g.GetJobsCopied(), g.GetJobsTotal()) + " copied"
	default:
		return "is moving " + way
	}
}

func migrationSummary(m *pb.Migration) summary {
	v := summary{
		Mark:     "Started " + date(m.GetCreateTime()),
		Headline: m.GetTenant() + " " + migrationStatus(m) + ".",
	}
	if m.GetEndTime() != nil {
		v.Mark = "Finished " + date(m.GetEndTime())
		return v
	}
	v.Lead = "The tenant keeps working during the migration. The next step is to " +
		m.GetNextStep() + "."
	v.Notes = []string{sentence(m.GetUndo())}
	for _, g := range m.GetGates() {
		if g.GetVerdict() == pb.GateVerdict_GATE_VERDICT_FAIL {
			v.Gaps = append(v.Gaps, "Blocked: "+g.GetEvidence()+".")
		}
	}
	offer := func(verb string) {
		v.offer(verb+" the migration…", href("do/"+words(verb)+"-move", "id", m.GetId()))
	}
	switch s := m.GetState(); {
	case s > pb.MigrationState_MIGRATION_STATE_CUT_OVER:
		return v
	case m.GetHeld() != "":
		v.Mark = "Held: " + m.GetHeld()
		offer("Resume")
	case s == pb.MigrationState_MIGRATION_STATE_CUT_OVER:
		v.Lead = "The migration completes by itself when its rollback window ends."
		v.offer("End the rollback window early…", href("do/complete-move", "id", m.GetId()))
	case s >= pb.MigrationState_MIGRATION_STATE_READY && m.GetOptions().GetManual():
		offer("Switch")
	default:
		offer("Pause")
	}
	if slices.ContainsFunc(m.GetLanes(), func(l *pb.MigrationLane) bool {
		return l.GetPhase() >= pb.LanePhase_LANE_PHASE_COMMITTED
	}) {
		offer("Reverse")
	} else {
		offer("Abort")
	}
	return v
}

// migrationSteps returns nil for a rollback, whose events show how far it got.
func migrationSteps(m *pb.Migration) []migrationStep {
	s, g := m.GetState(), m.GetProgress()
	if s >= pb.MigrationState_MIGRATION_STATE_ABORTING {
		return nil
	}
	copying := migrationStep{
		Text: "Copy the jobs", Done: s >= pb.MigrationState_MIGRATION_STATE_SHADOWING,
	}
	if !copying.Done && g.GetJobsTotal() > 0 {
		copying.Bar = new(useBar(g.GetJobsCopied(), g.GetJobsTotal()))
		copying.Note = fmt.Sprintf("%s of %s, at %s/s", display.Number(g.GetJobsCopied()),
			display.Number(g.GetJobsTotal()), size(g.GetBytesPerSecond()))
		if g.GetTimeLeft() != nil {
			copying.Note += ", about " + duration(g.GetTimeLeft()) + " left"
		}
		if g.GetThrottled() {
			copying.Note += ", throttled to protect " + m.GetSource()
		}
	}
	steps := []migrationStep{
		{
			Text: "Check the capacity and workers of " + m.GetTarget(),
			Done: s >= pb.MigrationState_MIGRATION_STATE_SEEDING,
		},
		copying,
		{Text: "Compare both copies", Done: s >= pb.MigrationState_MIGRATION_STATE_READY},
	}
	for _, l := range m.GetLanes() {
		step := migrationStep{
			Text: "Switch the " + className(l.GetClass()) + " jobs and monitor them",
			Done: l.GetPhase() == pb.LanePhase_LANE_PHASE_MOVED,
		}
		if l.GetPause().AsDuration() > 0 {
			step.Note = "new jobs were held back for " + duration(l.GetPause())
		}
		steps = append(steps, step)
	}
	steps = append(steps, migrationStep{
		Text: m.GetSource() + " keeps a copy for rollback for " +
			duration(m.GetOptions().GetRollbackWindow()),
		Done: s > pb.MigrationState_MIGRATION_STATE_CUT_OVER,
	})
	if i := slices.IndexFunc(steps, func(s migrationStep) bool { return !s.Done }); i >= 0 {
		steps[i].Current = true
	}
	return steps
}
