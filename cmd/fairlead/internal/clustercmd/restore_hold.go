package clustercmd

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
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

// noteHold tells the operator how to end the hold of a restore. what is its subject and verb.
func noteHold(a *cli.App, what string) {
	a.Notef("%s on hold. When you have checked the restored data, run: %s", what,
		a.Suggest("cluster resume"))
}

// resumeOne lifts the hold of a tenant's restore, and leaves the operator's pauses and hold.
func (r *cellRestore) resumeOne(ctx context.Context, row *restoreRow) error {
	_, err := restoreCall(ctx, r.session, "resume "+row.Tenant, r.session.Tenants.ResumeTenant,
		&pb.ResumeTenantRequest{Id: row.Tenant, HoldOnly: true})
	return err
}

// endHolds resumes the restored tenants if the operator asked for that, and otherwise says how to.
// It includes the tenants of an interrupted run.
func (r *cellRestore) endHolds(ctx context.Context) error {
	switch {
	case !r.holds:
	case r.resume:
		return r.each(ctx, "resumed", r.resumeOne, restoreDone, restoreEmptied, restoreBefore)
	case r.count(restoreDone)+r.count(restoreEmptied) > 0:
		noteHold(r.session.App, "The restored tenants are")
	}
	return nil
}
