package clustercmd

import (
	"cmp"
	"context"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	"github.com/fairlead/fairlead/control/backup"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// BackupCommand returns fairlead backup.
func BackupCommand(a *cli.App) *cobra.Command {
	return cli.Group("backup", "Back up and restore a server or a cluster",
		`A backup holds the control plane, every cell, and the cost and SLO records, with their checksums.
A server that is started with --backup-target takes one every 15 minutes.

These commands use the server's target. With --target they use a directory or a bucket directly:

  s3://BUCKET/PREFIX?endpoint=https://HOST&region=REGION

A bucket's credentials come from AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN.
Backups contain payloads and a single server's CA key, so restrict access to the target.`,
		`  fairlead backup create
  fairlead backup list
  fairlead backup restore --target /mnt/backups --dir /var/lib/fairlead/server`,
		backupCreateCommand(a), backupListCommand(a), backupVerifyCommand(a), backupRestoreCommand(a))
}

func targetFlag(cmd *cobra.Command, location *string) {
	cmd.Flags().StringVar(location, "target", "",
		"`directory` or s3:// URL of the backups (default: the server's backup target)")
	cli.Must(cmd.MarkFlagDirname("target"))
}

func backupView(a *cli.App) output.View[*pb.Backup] {
	return output.NewView((*pb.Backup).GetId, func(b *pb.Backup, f *output.Fields) {
		var cells, size int64
		for _, f := range b.GetFiles() {
			size += f.GetBytes()
			if f.GetCell() != "" {
				cells++
			}
		}

		status := "complete"
		if backup.Unreadable(b) {
			status = "unreadable: " + b.GetDamage()
		} else if b.GetDamage() != "" {
			status = "damaged: " + b.GetDamage()
		} else if !backup.Complete(b) {
			status = "partial: " + backup.DescribeGaps(b)
		} else if b.GetHoursError() != "" {
			status = "complete, but lacks cost and SLO records: " + b.GetHoursError()
		}

		f.Column("ID", b.GetId())
		f.Column("AGE", a.Age(b.GetStartTime()))
		f.Column("CLUSTER", b.GetClusterId())
		f.Column("CELLS", cells)
		f.Column("SIZE", output.Bytes(size))
		f.Column("EXPIRES", cli.StampText(b.GetExpireTime()))
		f.Column("STATUS", status)
		f.Column("[HISTORY]", historyText(b))
	})
}

func printBackup(a *cli.App, p *output.Printer, b *pb.Backup) error {
	var desc output.Fields
	desc.Line("Backup", b.GetId())
	desc.Line("Cluster", b.GetClusterId())
	desc.Line("History", historyText(b))
	desc.Line("Taken", a.TimeWithAge(b.GetStartTime()))
	desc.Line("Expires", cli.StampText(b.GetExpireTime()))
	if b.GetHours() > 0 {
		desc.Linef("Cost and SLO records", "%s, in %s", display.Number(b.GetHours()),
			output.Safe(backup.HoursDir(b.GetId())))
	}

	files := output.NewTable("FILE", "SIZE", "LOG INDEX")
	desc.Append(files)
	for _, f := range b.GetFiles() {
		index := output.None
		if f.GetLogIndex() > 0 {
			index = strconv.FormatUint(f.GetLogIndex(), 10)
		}
		files.Add(f.GetName(), output.Bytes(f.GetBytes()), index)
	}
	return p.Result(b.GetId(), b, desc)
}

// partialProblem returns an error if a backup lacks some of a cell's data.
func partialProblem(b *pb.Backup) error {
	if backup.Complete(b) {
		return nil
	}
	return failure.New(failure.Failed, "backup "+output.Safe(b.GetId())+" is partial").
		Because(output.Safe(backup.DescribeGaps(b))).
		Fix("its other cells can be restored; check the cells with: fairlead cell list")
}

func backupListCommand(a *cli.App) *cobra.Command {
	var location string
	cmd := a.Command(cli.Spec{
		Use: "list", Short: "List backups",
		Long: `List the backups in a target, newest first. With --target no server is needed, and
expiry times are not shown.`,
		Example: "  fairlead backup list\n  fairlead backup list --target /mnt/backups -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			source, err := openBackups(a, cmd, location)
			if err != nil {
				return err
			}

			if s := source.session; s != nil {
				noteBackupError(cmd.Context(), s)
			} else if len(source.all)+len(source.unfinished) == 0 {
				a.Notef("The target has no backups: %s.", emptyTargetRemedy)
			}

			for _, b := range source.unfinished {
				a.Notef("Backup %s is unfinished: it is running or was interrupted. Its files take "+
					"space, but cannot be restored.", output.Safe(b.GetId()))
			}

			noteBackupSize(a, source.all)
			return output.WriteList(source.out, backupView(a), source.all)
		},
	})
	targetFlag(cmd, &location)
	return cmd
}

// noteBackupSize tells the operator when backups take much space, as those of a large backlog do.
func noteBackupSize(a *cli.App, all []*pb.Backup) {
	const notableBytes = 1 << 30
	var total int64
	for _, b := range all {
		for _, f := range b.GetFiles() {
			total += f.GetBytes()
		}
	}
	if total >= notableBytes {
		a.Notef("The backups take %s in all. Each is a full copy of all retained jobs and payloads.",
			output.Bytes(total))
	}
}

func noteBackupError(ctx context.Context, s *cli.Session) {
	status, err := cli.Call(ctx, s, "get the backup status", s.Backups.GetBackupStatus,
		&pb.GetBackupStatusRequest{})
	if err == nil && status.GetLastError() != "" {
		s.Notef("Warning: the latest attempt failed at %s: %s",
			s.TimeWithAge(status.GetLastErrorTime()), output.Safe(status.GetLastError()))
	}
}

func backupVerifyCommand(a *cli.App) *cobra.Command {
	var location string
	cmd := a.Command(cli.Spec{
		Use: "verify [BACKUP]", Short: "Check that a backup can be restored",
		Long: `Read every file of a backup, compare it with the manifest, and decode its records. The
default is the newest backup. The exit code is 4 if the backup is damaged, and 1 if it lacks a cell
or some cost and SLO records. With --target no server is needed.`,
		Example: "  fairlead backup verify\n  fairlead backup verify --target /mnt/backups",
		RunE: func(cmd *cobra.Command, args []string) error {
			source, err := openBackups(a, cmd, location)
			if err != nil {
				return err
			}
			defer source.close()

			if err := source.narrow(strings.Join(args, "")); err != nil {
				return err
			}

			if source.session != nil {
				running, err := runningHistory(cmd.Context(), source.session)
				if err != nil {
					return err
				}
				if err := source.keepHistory(running); err != nil {
					return err
				}
			}

			b, err := source.newest()
			if err != nil {
				return err
			}

			for _, f := range b.GetFiles() {
				if _, err := source.load(cmd.Context(), b, f.GetName()); err != nil {
					return err
				}
				source.close() // so that only one file takes space at a time
			}

			hoursErr := source.verifyHours(cmd.Context(), b)
			if err := context.Cause(cmd.Context()); err != nil {
				return err
			}

			a.Notef("Verified %s.", display.Count(int64(len(b.GetFiles())), "file", "files"))
			return cmp.Or(printBackup(a, source.out, b), partialProblem(b), hoursErr)
		},
	})
	targetFlag(cmd, &location)
	return cmd
}
