package console

import (
	"cmp"
	"context"

	"connectrpc.com/connect"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// An action reads its URL and proposes a change. It changes nothing itself.
type action func(context.Context, *visit) (*proposal, error)

// actions lists what can be done, by its path below do/.
func actions() map[string]action {
	all := map[string]action{
		"cancel-job":      changeJob("cancel"),
		"retry-job":       changeJob("retry"),
		"run-now-job":     changeJob("run-now"),
		"jobs":            changeJobs,
		"stop-bulk":       stopBulk,
		"pause-schedule":  pauseSchedule(false),
		"resume-schedule": pauseSchedule(true),
		"run-schedule":    runSchedule,
		"cancel-batch":    cancelBatch,
		"delete-batch":    deleteBatch,
	}
	for name, a := range operatorActions() {
		all[name] = func(ctx context.Context, v *visit) (*proposal, error) {
			if !v.Operator() {
				return nil, errOperatorsOnly()
			}
			return a(ctx, v)
		}
	}
	return all
}

func operatorActions() map[string]action {
	return map[string]action{
		"pause-operation":  pauseOperation,
		"resume-operation": resumeOperation,
		"update":           updateTenants,
		"pause":            pauseTenant,
		"resume":           resumeTenant,
		"move":             migrateTenant,
		"pause-move":       controlMigration("Pause", pb.MigrationAction_MIGRATION_ACTION_PAUSE),
		"resume-move":      controlMigration("Resume", pb.MigrationAction_MIGRATION_ACTION_RESUME),
		"switch-move":      controlMigration("Switch", pb.MigrationAction_MIGRATION_ACTION_SWITCH),
		"abort-move":       controlMigration("Abort", pb.MigrationAction_MIGRATION_ACTION_ABORT),
		"reverse-move":     controlMigration("Reverse", pb.MigrationAction_MIGRATION_ACTION_REVERSE),
		"complete-move":    controlMigration("Complete", pb.MigrationAction_MIGRATION_ACTION_COMPLETE),
		"cordon":           cordonCell(false),
		"uncordon":         cordonCell(true),
		"evacuate":         evacuateCell,
		"rebalance":        rebalance,
	}
}

// A proposal describes a change for the user to confirm.
type proposal struct {
	Question string
	Effects  []string
	Facts    facts    // the filter that selects the affected jobs
	Commands []string // equivalent CLI commands
	Undo     []string // CLI commands that undo it
	Button   string
	// Blocked says why it cannot be done. There is no button then.
	Blocked string
	// Back is the page to return to after confirming or cancelling.
	Back string
	// Post is the page's URL plus any choices that the server made, so that the confirmed change is
	// the one that was shown. It is empty if the URL is enough.
	Post string
	// next replaces Back after a successful change. do may set it.
	next string
	// gaps are the parts of the cluster that the description does not cover.
	gaps []*pb.SearchGap
	// do makes the change and describes the result.
	do func(context.Context) (string, error)
}

type confirmView struct {
	*proposal
	Token string
}

func (a action) show(ctx context.Context, v *visit) (*page, error) {
	p, err := a(ctx, v)
	if err != nil {
		return nil, err
	}
	p.Post = cmp.Or(p.Post, v.path+"?"+v.query.Encode())
	if v.customer() {
		p.Commands, p.Undo = nil, nil
	}
	shown := &page{template: "confirm", Title: p.Question, Data: confirmView{p, v.Token}}
	shown.summary = summary{Mark: "Nothing has changed yet", Lead: p.Blocked}
	shown.addGaps(p.gaps)
	return shown, nil
}

func (a action) carryOut(ctx context.Context, v *visit) (*page, error) {
	v.confirmed = true
	p, err := a(ctx, v)
	if err != nil {
		return nil, err
	}
	if p.Blocked != "" {
		return nil, reject(connect.CodeFailedPrecondition, p.Blocked)
	}

	done, err := p.do(ctx)
	if err == nil {
		return &page{redirect: cmp.Or(p.next, p.Back), notice: done}, nil
	}

	failed := errorPage(err)
	if failed.Live { // a transient error may have come after the change
		failed.Notes = []string{"The change may have been applied in part or in full. Check " +
			"before you try again."}
	}

	failed.Live, failed.Buttons = false, []link{{"Go back", p.Back}}
	return failed, nil
}
