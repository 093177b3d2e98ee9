package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/atomicfile"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/agent"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// backupRestoreFlags are the flags of fairlead backup restore.
type backupRestoreFlags struct {
	location, dir, cell                       string
	tenants, into                             []string
	all, control, records, overwrite, foreign bool
	resume                                    bool
}

func backupRestoreCommand(a *cli.App) *cobra.Command {
	var f backupRestoreFlags
	cmd := a.Command(cli.Spec{
		Use: "restore [BACKUP]", Short: "Restore a server, a cluster, a cell or a tenant",
		Long: `Restore from a backup, by default the newest one that has the data. Choose what to restore:

  --dir      A single server, into an empty directory. No server needs to run.
  --all      Whatever a cluster has lost: a rebuilt control plane, and every
             cell whose agents run with empty state directories.
  --cell     One lost cell, onto its emptied agents or --into other cells.
  --tenant   Tenants, in their current cells.
  --control  Only the control plane, even if it is intact.
  --records  Only the cost and SLO records that a running server lacks.

With several --into cells, placement divides the tenants among them by their load and rules.

Every file is downloaded and verified before anything changes. Downloads go to TMPDIR, or to --dir.
Changes made after the backup are lost, and jobs that were waiting or running then run again. A
tenant that has jobs is rejected, with exit code 4, unless you add --overwrite.

API keys that were revoked after the backup stay revoked, and deleted tenants stay deleted.

` + restoreHoldHelp + `

Restoring a server or a control plane starts a new history of backups. If histories overlap, you must
name the backup.

If a restore is interrupted, repeat the command to continue it.`,
		Example: `  fairlead backup restore --target /mnt/backups --dir /var/lib/fairlead/server
  fairlead backup restore --all
  fairlead backup restore --cell cell-a --dry-run
  fairlead backup restore --cell cell-a --into cell-b --into cell-c
  fairlead backup restore 20260301T120000.000Z-5d41402abc4b --tenant acme --overwrite`,
		DryRun: "verify the backup and show the plan without changing anything", Yes: true,
		Check: func(cmd *cobra.Command, _ []string) error { return f.check(cmd) },
		RunE: func(cmd *cobra.Command, args []string) error {
			source, err := openBackups(a, cmd, f.location)
			if err != nil {
				return err
			}
			defer source.close()
			if err := source.narrow(strings.Join(args, "")); err != nil {
				return err
			}
			if f.dir != "" {
				return restoreServer(cmd.Context(), source, &f)
			}
			restore := &clusterRestore{
				backupRestoreFlags: &f, source: source, session: source.session,
			}
			if restore.session == nil {
				if restore.session, err = a.Connect(cmd, cli.RoleAdmin); err != nil {
					return err
				}
			}
			return restore.run(cmd.Context())
		},
	})
	f.add(cmd)
	return cmd
}

func (f *backupRestoreFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	targetFlag(cmd, &f.location)
	flags.StringVar(&f.dir, "dir", "", "restore a single server into this state `directory`")
	flags.BoolVar(&f.all, "all", false, "restore the lost control plane and every lost cell")
	flags.BoolVar(&f.control, "control", false, "restore only the control plane")
	flags.BoolVar(&f.records, "records", false, "restore only the missing cost and SLO records")
	cli.CellFlag(cmd, &f.cell, "restore this lost `cell`")
	flags.StringSliceVar(&f.into, "into", nil,
		"with --cell, a `cell` that takes over tenants before the lost cell is deleted; repeatable")
	flags.StringArrayVar(&f.tenants, "tenant", nil, "restore this `tenant`; repeatable")
	flags.BoolVar(&f.overwrite, "overwrite", false,
		"delete the tenants' current jobs and schedules instead of rejecting those tenants")
	flags.BoolVar(&f.foreign, "allow-foreign", false,
		"with --all or --control and --target, accept a backup of a cluster with another id")
	resumeFlag(cmd, &f.resume)
	cli.Must(cmd.MarkFlagDirname("dir"))
}

func (f *backupRestoreFlags) check(cmd *cobra.Command) error {
	f.into = slices.Compact(slices.Sorted(slices.Values(f.into)))
	err := cmp.Or(cli.CheckGiven(cmd, "cell", cli.CheckCellName),
		cli.CheckEach("--into", f.into, cli.CheckCellName),
		cli.Exclusive(cmd, "dir", "all", "control", "cell", "tenant", "records"),
		cli.Exclusive(cmd, "overwrite", "dir", "control", "into", "records"),
		cli.Exclusive(cmd, "resume", "records"),
		cli.Exclusive(cmd, "allow-foreign", "dir", "cell", "tenant", "records"))
	for i, name := range f.tenants {
		id, invalid := cell.ParseTenantID("--tenant", name)
		f.tenants[i], err = string(id), cmp.Or(err, invalid)
	}

	switch {
	case err != nil:
		return err
	case f.dir == "" && f.cell == "" && len(f.tenants) == 0 && !f.all && !f.control && !f.records:
		return failure.Usagef("add --dir for a single server, or --all, --cell, --tenant or --control",
			"nothing to restore was specified")
	case cmd.Flags().Changed("into") &&
		(f.cell == "" || len(f.into) == 0 || slices.Contains(f.into, f.cell)):
		return failure.Usagef("specify the lost cell with --cell, and another with --into",
			"--into needs two different cells")
	case f.dir != "" && !cmd.Flags().Changed("target"):
		return cli.MissingFlag("target", "specify the directory or bucket that has the backups")
	case f.dir != "":
		return agent.CheckRestorable(f.dir)
	default:
		return nil
	}
}

// restoreServer writes the state directory of a single server.
func restoreServer(ctx context.Context, source *backupSource, f *backupRestoreFlags) error {
	a := source.app
	if err := source.keepLatestHistory(); err != nil {
		return err
	}
	b := source.all[0]
	if !b.GetSingleServer() {
		return failure.New(failure.Refused,
			"backup "+b.GetId()+" is of a cluster, not of a single server").
			Fix("start and bootstrap its agents, then run: fairlead backup restore --all")
	}
	if err := partialProblem(b); err != nil {
		return damagedProblem(b, err)
	}
	if !a.DryRun {
		if _, err := os.Stat(f.dir); errors.Is(err, os.ErrNotExist) {
			defer os.Remove(f.dir) //nolint:errcheck // it succeeds only if the backup was rejected
		}
		source.tempDir = f.dir
		if err := atomicfile.MakeDir(f.dir); err != nil {
			// A systemd unit uses only this directory, so another one would not help.
			return failure.New(failure.Usage, "cannot create "+f.dir).Because(err.Error()).
				Fix("create the directory as root, give it to this user, and repeat the command")
		}
	}
	content, err := loadServer(ctx, source, b)
	if err != nil {
		return err
	}
	if a.DryRun {
		a.Notef("Dry run: this would restore the backup into %s. Nothing was changed.", f.dir)
		return printBackup(a, source.out, b)
	}

	hours, err := source.hoursOf(ctx, source.all)
	if err != nil {
		return err
	}
	content.Hours = func(add func(string, []byte) error) error { return hours.each(ctx, "restore", add) }

	shown := a.NewProgress()
	content.Cell = io.TeeReader(content.Cell, &progressWriter{stop: ctx.Err, report: func(n int64) {
		shown.Updatef("write the cell: %s of %s", output.Bytes(n), output.Bytes(content.CellInfo.Size))
	}})
	err = agent.Restore(ctx, f.dir, content, f.resume)
	shown.End()
	if err != nil {
		return cmp.Or[error](context.Cause(ctx),
			failure.New(failure.Failed, "the restore into "+f.dir+" did not finish").
				Because(err.Error()).Fix("fix the cause, and repeat the command"))
	}
	hours.warnAboutDamage(f)
	a.Notef("Restored %s into %s. Changes made after the backup are lost.",
		display.Count(int64(content.Control.View().TenantsLen()), "tenant", "tenants"), f.dir)
	a.Notef("A backup holds no flags. Start the server with its usual ones, such as --hosts.")
	if !f.resume {
		noteHold(a, "The server will start on hold.")
	}
	defer a.HintCommand("server", display.Flag("dir", f.dir),
		display.Flag("backup-target", f.location))
	return printBackup(a, source.out, b)
}

func loadServer(ctx context.Context, source *backupSource, b *pb.Backup) (agent.Backup, error) {
	content := agent.Backup{Started: b.GetStartTime().AsTime(), Files: map[string][]byte{}}
	for _, entry := range b.GetFiles() {
		switch f, err := source.load(ctx, b, entry.GetName()); {
		case err != nil:
			return content, err
		case f.control != nil:
			content.Control, content.ControlInfo = f.control, f.snapshot.info
		case f.cell != nil:
			content.Cell, content.CellInfo = f.snapshot.body(), f.snapshot.info
			content.CellIndex = f.cell
		default:
			content.Files[entry.GetName()] = f.data
		}
	}

	if content.Cell == nil {
		return content, damagedProblem(b, errors.New("it has no cell"))
	}
	return content, source.revokeInServer(ctx, b, content.Control)
}
