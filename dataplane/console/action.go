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
	return map[string]action{
		"cancel-job":    cancelJob,
		"retry-job":     retryJob,
		"cancel-jobs":   cancelJobs,
		"retry-jobs":    retryJobs,
		"update":        updateTenants,
		"pause":         pauseTenant,
		"resume":        resumeTenant,
		"move":          migrateTenant,
		"pause-move":    controlMigration("Pause", pb.MigrationAction_MIGRATION_ACTION_PAUSE),
		"resume-move":   controlMigration("Resume", pb.MigrationAction_MIGRATION_ACTION_RESUME),
		"switch-move":   controlMigration("Switch", pb.MigrationAction_MIGRATION_ACTION_SWITCH),
		"abort-move":    controlMigration("Abort", pb.MigrationAction_MIGRATION_ACTION_ABORT),
		"reverse-move":  controlMigration("Reverse", pb.MigrationAction_MIGRATION_ACTION_REVERSE),
		"complete-move": controlMigration("Complete", pb.MigrationAction_MIGRATION_ACTION_COMPLETE),
		"cordon":        cordonCell(false),
		"uncordon":      cordonCell(true),
		"evacuate":      evacuateCell,
		"rebalance":     rebalance,
	}
}

// A proposal describes a change for the user to confirm.
type proposal struct {
	Question string
	Effects  []string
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
	return &page{
		template: "confirm", Title: p.Question, Data: confirmView{p, v.Token},
		summary: summary{Mark: "Nothing has changed yet", Headline: p.Question, Lead: p.Blocked},
	}, nil
}

func (a action) carryOut(ctx context.Context, v *visit) (*page, error) {
	p, err := a(ctx, v)
	if err != nil {
		return nil, err
	}
	if p.Blocked != "" {
		return nil, reject(connect.CodeFailedPrecondition, p.Blocked)
	}
	done, err := p.do(ctx)
	if err == nil {
		return &page{redirect: p.Back, notice: done}, nil
	}
	failed := problemPage(err)
	if failed.Live { // a transient error may have come after the change
		failed.Notes = []string{"The change may have been applied in part or in full. Check " +
			"before you try again."}
	}
	failed.Live, failed.Buttons = false, []link{{"Go back", p.Back}}
	return failed, nil
}
