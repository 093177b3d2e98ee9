package clustercmd

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

const restoreHoldHelp = `Restored tenants are on hold: they accept jobs, but no job starts or expires, no webhook is posted
and no schedule fires. A restored server or control plane writes nothing to the backup target. Run
"fairlead cluster resume" when you have checked the data, or add --resume. Either way, at-most-once
jobs that may have run since the backup fail, and you can retry them.`

func resumeFlag(cmd *cobra.Command, resume *bool) {
	cmd.Flags().BoolVar(resume, "resume", false, "resume the restored work at once instead of holding it")
}

// checkHolds reports whether the cluster puts restored work on hold. If it cannot, the operator must
// accept that with --resume.
func checkHolds(ctx context.Context, s *cli.Session, resume bool) (holds bool, err error) {
	c, err := restoreCall(ctx, s, "get the cluster", s.Cluster.GetCluster, &pb.GetClusterRequest{})
	if err != nil {
		return false, err
	}

	// Below the minimum level, the server rejects the restore and says why.
	holds = c.GetFeatureLevel() >= cell.Level16
	if holds || resume || c.GetFeatureLevel() < cell.LevelMin {
		return holds, nil
	}
	return false, failure.Newf(failure.Refused,
		"a restore cannot start on hold at feature level %d; nothing was changed", c.GetFeatureLevel()).
		Because("restored jobs would start or expire at once, and at-most-once jobs could run again").
		Fix("run fairlead cluster upgrade first, or accept that with --resume")
}

// noteHold tells the operator what is on hold, and how to end that.
func noteHold(a *cli.App, what string) {
	a.Notef("%s When you have checked the restored data, run: %s", what, a.Suggest("cluster resume"))
}

// noteRemainingHold names whatever is on hold after a restore into a running cluster. That may be
// more than this run has restored, even with --resume.
func noteRemainingHold(ctx context.Context, s *cli.Session) {
	if s.DryRun {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, cli.CellTimeout)
	defer cancel()
	health, _ := s.Cluster.GetClusterHealth(ctx, &pb.GetClusterHealthRequest{}) // status has it too
	for _, p := range health.GetProblems() {
		if p.GetKind() == problem.OnHold {
			noteHold(s.App, output.Safe(p.GetSummary()))
		}
	}
}

// resumeOne lifts the hold of a tenant's restore, and leaves the operator's pauses and hold.
func (r *cellRestore) resumeOne(ctx context.Context, row *restoreRow) error {
	_, err := restoreCall(ctx, r.session, "resume "+row.Tenant, r.session.Tenants.ResumeTenant,
		&pb.ResumeTenantRequest{Id: row.Tenant, HoldOnly: true})
	return err
}

// endHolds resumes the restored tenants if the operator asked for that, including those of an
// interrupted run.
func (r *cellRestore) endHolds(ctx context.Context) error {
	if !r.holds || !r.resume {
		return nil
	}
	return r.each(ctx, "resumed", r.resumeOne, restoreDone, restoreEmptied, restoreBefore)
}
