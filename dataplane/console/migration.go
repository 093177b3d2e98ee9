package console

import (
	"fmt"
	"slices"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/movestep"
)

type migrationView struct {
	*pb.Migration
	Steps []migrationStep
}

// Alarm returns the words that mark a check as a problem, if it is one.
func (v *migrationView) Alarm(g *pb.Gate) string {
	switch {
	case movestep.Failing(v.Migration, g):
		return "Blocks the migration:"
	case g.GetVerdict() == pb.GateVerdict_GATE_VERDICT_WARN && !v.Pending(g):
		return "Warning:"
	default:
		return ""
	}
}

// Pending reports whether a check awaits traffic or the migration's own work.
func (v *migrationView) Pending(g *pb.Gate) bool { return movestep.Pending(v.Migration, g) }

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
	undone := m.GetSource() + ": its migration to " + m.GetTarget()

	switch s := m.GetState(); {
	case s == pb.MigrationState_MIGRATION_STATE_ABORTING:
		return "stays in " + undone + " is being aborted"
	case s == pb.MigrationState_MIGRATION_STATE_ABORTED:
		return "stays in " + undone + " was aborted"
	case s == pb.MigrationState_MIGRATION_STATE_REVERSING:
		return "is moving back from " + m.GetTarget() + " to " + m.GetSource()
	case s == pb.MigrationState_MIGRATION_STATE_ROLLED_BACK:
		return "returned to " + undone + " was rolled back"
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

	v.Lead = "The tenant keeps working during the migration. Next step: " +
		m.GetNextStep() + "."
	if m.GetState() == pb.MigrationState_MIGRATION_STATE_DRAINING && m.GetHeld() == "" {
		v.Lead = "The next step is automatic: " + m.GetNextStep() + "."
	}
	v.Notes = []string{sentence(m.GetUndo())}

	for _, g := range m.GetGates() {
		if movestep.Failing(m, g) {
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
func migrationSteps(m *pb.Migration) (steps []migrationStep) {
	g := m.GetProgress()
	for _, s := range movestep.Steps(m) {
		step := migrationStep{Text: s.Text, Done: s.Done, Current: s.Current}
		switch {
		case s.Kind == movestep.Copy && !s.Done && g.GetJobsTotal() > 0:
			step.Bar = new(useBar(g.GetJobsCopied(), g.GetJobsTotal()))
			step.Note = copyNote(m)
		case s.Kind == movestep.Switch && s.Lane.GetPause().AsDuration() > 0:
			step.Note = "new jobs were held back for " + duration(s.Lane.GetPause())
		case s.Kind == movestep.Keep && !s.Done: // an operator may have ended the window early
			step.Text += ", for up to " + duration(m.GetOptions().GetRollbackWindow())
		}
		if s.Canary != "" {
			step.Text += ". " + s.Canary
		}
		steps = append(steps, step)
	}
	return steps
}

func copyNote(m *pb.Migration) string {
	g := m.GetProgress()
	note := fmt.Sprintf("%s of %s, at %s/s", display.Number(g.GetJobsCopied()),
		display.Number(g.GetJobsTotal()), size(g.GetBytesPerSecond()))
	if g.GetTimeLeft() != nil {
		note += ", about " + duration(g.GetTimeLeft()) + " left"
	}
	if g.GetThrottled() {
		note += ", throttled to protect " + m.GetSource()
	}
	return note
}
