package clustercmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	"github.com/fairlead/fairlead/control/backup"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// runningHistory returns the history to which the server adds its backups.
func runningHistory(ctx context.Context, s *cli.Session) (backup.History, error) {
	c, err := cli.Call(ctx, s, "get the cluster", s.Cluster.GetCluster, &fairleadv1.GetClusterRequest{})
	return backup.HistoryOf(&fairleadv1.Backup{
		ClusterId: c.GetClusterId(), ClusterCreateTime: c.GetCreateTime(), RestoreTime: c.GetRestoreTime(),
	}), err
}

// keepLatestHistory narrows the source for an installation that was lost, and so cannot tell which
// history is its own. It returns an error if the newest backup may be of a rehearsal, or of a
// server that was started empty after the loss.
func (x *backupSource) keepLatestHistory() error {
	candidates := backup.Candidates(x.all)
	if len(candidates) > 1 {
		return ambiguousProblem(candidates)
	}
	newest, err := x.newest()
	if err != nil {
		return err
	}
	h := backup.HistoryOf(newest)
	if b := h.Doubtful(x.all); b != nil {
		return &failure.Problem{
			Code: failure.Usage, What: "the newest backup may be of a rehearsal",
			Why: output.Safe(fmt.Sprintf("%s follows a restore, and the damaged backup %s may "+
				"belong to another history", newest.GetId(), b.GetId())),
			Remedy: "name the backup to use, as in: fairlead backup restore BACKUP",
		}
	}
	return x.keepHistory(h)
}

// keepHistory narrows the source to a history and its predecessors, unless a backup was named.
func (x *backupSource) keepHistory(h backup.History) error {
	if x.named {
		return nil
	}
	lineage, ambiguous := h.Lineage(x.all)
	if len(ambiguous) > 0 && !slices.ContainsFunc(lineage, backup.Complete) {
		return ambiguousProblem(ambiguous)
	}
	if len(lineage) == 0 {
		return &failure.Problem{
			Code: failure.NotFound, What: "the target has no backups of this installation's history",
			Remedy: "check the target, or name a backup; fairlead backup list shows them",
		}
	}
	x.all = lineage
	return nil
}

func ambiguousProblem(candidates []*fairleadv1.Backup) error {
	what, first := "overlapping histories", backup.HistoryOf(candidates[0])
	var newest []string
	for _, b := range candidates {
		if !first.SameOrigin(backup.HistoryOf(b)) {
			what = "several installations"
		}
		newest = append(newest, fmt.Sprintf("%s (cluster %s, %s)", b.GetId(), b.GetClusterId(), historyText(b)))
	}
	return &failure.Problem{
		Code: failure.Usage, What: "the target has backups of " + what,
		Why:    "the newest of each: " + output.Safe(strings.Join(newest, ", ")),
		Remedy: "name the backup to use, as in: fairlead backup restore BACKUP",
	}
}

// historyText names a backup's history by the event that began it.
func historyText(b *fairleadv1.Backup) string {
	switch {
	case b.GetDamage() != "":
		return output.None
	case b.GetRestoreTime() != nil:
		return "restored " + cli.StampText(b.GetRestoreTime())
	default:
		return "created " + cli.StampText(b.GetClusterCreateTime())
	}
}
