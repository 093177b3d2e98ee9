package statuscmd

import (
	"context"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// backupNotes mentions a server or cluster without a backup target. That is not a problem, because
// its operator may take backups in another way.
func backupNotes(ctx context.Context, s *cli.Session) []string {
	status, _ := s.Backups.GetBackupStatus(ctx, &pb.GetBackupStatusRequest{})
	if !status.GetTargetMissing() {
		return nil
	}
	return []string{
		"No backups are scheduled: set --backup-target on the server, or on every control plane agent.",
	}
}
