package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// snapshotStallMax ends a save or a restore that transfers nothing. The whole transfer has no
// deadline, because it grows with the state.
const snapshotStallMax = time.Hour

// untilStalled returns a context that ends unless progress is called every snapshotStallMax.
func untilStalled(ctx context.Context) (_ context.Context, progress, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	watchdog := time.AfterFunc(snapshotStallMax, func() { cancel(context.DeadlineExceeded) })
	return ctx, func() { watchdog.Reset(snapshotStallMax) }, func() {
		watchdog.Stop()
		cancel(nil)
	}
}

// snapshotChunkBytes is the size of one stream message. It is far below the message limit, but
// keeps the number of messages low.
const snapshotChunkBytes = 256 << 10

func clusterSnapshotCommand(a *cli.App) *cobra.Command {
	return cli.Group("snapshot", "Back up and restore the control plane or a cell",
		`A snapshot is a backup of the control plane or of one cell, in a single file with a
checksum. A control plane snapshot contains tenants, API key hashes and cell assignments. A cell
snapshot contains jobs and their payloads. Protect both like the data in them.

To back up everything at once, on a schedule, use "fairlead backup".`,
		"  fairlead cluster snapshot save control.snap\n  fairlead cluster snapshot restore control.snap",
		snapshotSaveCommand(a), snapshotRestoreCommand(a))
}

func snapshotSaveCommand(a *cli.App) *cobra.Command {
	var force bool
	cmd := a.AdminCommand(cli.Spec{
		Use: "save FILE", Short: "Save a snapshot to a file",
		Long: `Save the current state of the control plane or of a cell to a file. The file
appears only when it is complete, and only its owner can read it. Use - as FILE for standard
output.`,
		Example: "  fairlead cluster snapshot save control.snap\n" +
			"  fairlead cluster snapshot save cell-a.snap --cell cell-a\n" +
			"  fairlead cluster snapshot save - > control.snap",
		Complete: cli.CompleteWordsAndFiles(),
		Cell:     "`cell` to back up (default: the control plane)",
		Check: func(cmd *cobra.Command, args []string) error {
			return cmp.Or(cli.CheckCell(cmd, args), cli.CheckNewFile(args[0], force))
		},
		Run: func(ctx context.Context, s *cli.Session) error {
			var n int64
			receive := func(ctx context.Context, to io.Writer) (err error) {
				n, err = receiveSnapshot(ctx, s, a.Cell, to)
				return err
			}
			if err := s.SaveFile(ctx, s.Arg, "the snapshot", force, receive); err != nil {
				return err
			}

			if s.Arg == "-" {
				s.Notef("Saved %s.", output.Bytes(n))
				return nil
			}

			s.Hintf("to restore it, run: %s",
				display.Command("cluster snapshot restore", s.Arg, display.Flag("cell", a.Cell)))
			return printSaved(s.Out, s.Arg, a.Cell, n)
		},
	})
	cmd.Flags().BoolVar(&force, "force", false, "overwrite an existing file")
	return cmd
}

func printSaved(p *output.Printer, file, cellName string, n int64) error {
	saved := struct {
		File  string `json:"file"`
		Cell  string `json:"cell,omitempty"`
		Bytes int64  `json:"bytes"`
	}{file, cellName, n}
	return p.Resultf(file, saved, "Saved %s to %s.", output.Bytes(n), file)
}

func receiveSnapshot(
	ctx context.Context, s *cli.Session, cellName string, to io.Writer,
) (int64, error) {
	doing := "save the state of " + cli.CellOrControl(cellName)
	ctx, progress, stop := untilStalled(ctx)
	defer stop()

	stream, err := s.Cluster.SaveSnapshot(ctx, &pb.SaveSnapshotRequest{Cell: cellName})
	if err != nil {
		return 0, s.CallError(doing, cli.InterruptOr(ctx, err))
	}
	defer stream.Close() //nolint:errcheck // what matters was received
	bar := s.NewProgress()
	defer bar.End()
	var n int64
	for stream.Receive() {
		if _, err := to.Write(stream.Msg().GetData()); err != nil {
			return n, fmt.Errorf("writing the snapshot: %w", err)
		}
		n += int64(len(stream.Msg().GetData()))
		progress()
		bar.Updatef("%s: %s", doing, output.Bytes(n))
	}
	if err := stream.Err(); err != nil {
		return n, s.CallError(doing, cli.InterruptOr(ctx, err))
	}
	if n == 0 {
		return 0, s.CallError(doing, errors.New("the response is empty"))
	}
	return n, nil
}

func snapshotRestoreCommand(a *cli.App) *cobra.Command {
	var into cellRestoreFlags
	return a.Command(cli.Spec{
		Use: "restore FILE", Short: "Restore from a snapshot",
		Long: "Replace the control plane's state with a snapshot. All changes made after the " +
			"snapshot are lost. Every epoch is raised, so nothing issued since then is treated as " +
			"current, and join tokens become invalid. API keys that were revoked since then stay " +
			"revoked if the running cluster or its backup target knows about it. The " +
			"command verifies the whole file and asks for confirmation before it changes " +
			"anything.\n\nThe control plane then asks every cell for its tenants, so tenants that moved " +
			"or were deleted since the snapshot stay that way. See \"fairlead cluster recovery\".\n\n" +
			cellRestoreHelp + "\n\n" + restoreHoldHelp,
		Example: "  fairlead cluster snapshot restore control.snap\n" +
			"  fairlead cluster snapshot restore control.snap --dry-run\n" +
			"  fairlead cluster snapshot restore control.snap --yes -o json" + cellRestoreExamples,
		Complete: cli.CompleteWordsAndFiles(),
		DryRun:   "check the snapshot and the target without changing anything", Yes: true,
		Cell:  "`cell` to restore a cell's snapshot into (default: restore the control plane)",
		Flags: into.add,
		Check: func(cmd *cobra.Command, args []string) error {
			return cmp.Or(cli.CheckCell(cmd, args), into.check(cmd, a.Cell))
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if a.Cell != "" {
				return restoreCell(a, cmd, &into, args[0])
			}
			return restoreSnapshot(a, cmd, args[0], into.resume)
		},
	})
}

// openSnapshot opens a snapshot file and returns its size.
func openSnapshot(path string) (*os.File, int64, error) {
	const remedy = "specify a file that fairlead cluster snapshot save wrote"
	f, err := os.Open(path)
	if err != nil {
		return nil, 0, failure.Usagef(remedy, "cannot read the snapshot: %v", err)
	}
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() || info.Size() == 0 {
		_ = f.Close()
		return nil, 0, failure.Usagef(remedy, "%s is empty or is not a regular file", path)
	}
	return f, info.Size(), nil
}

func restoreSnapshot(a *cli.App, cmd *cobra.Command, path string, resume bool) error {
	f, size, err := openSnapshot(path)
	if err != nil {
		return err
	}
	defer f.Close() //nolint:errcheck // only read

	s, err := a.Connect(cmd, cli.RoleAdmin)
	if err != nil {
		return err
	}

	ctx := cmd.Context()
	c, err := cli.Call(ctx, s, "get the cluster", s.Cluster.GetCluster, &pb.GetClusterRequest{})
	if err != nil {
		return err
	}

	if _, err := checkHolds(ctx, s, resume); err != nil {
		return err
	}
	defer noteRemainingHold(ctx, s)

	upload, err := prepareSnapshot(ctx, s, &snapshotFile{File: f, size: size})
	if err != nil {
		return err
	}

	what := fmt.Sprintf("the state of control in cluster %s (%d tenants, %d cells) with %s of %s",
		output.Safe(c.GetClusterId()), c.GetTenants(),
		c.GetCells(), output.Bytes(size), path)
	if a.DryRun {
		if err := checkControlSnapshot(ctx, a, f, size); err != nil {
			return err
		}
		a.Notef("Dry run: this would replace %s. Nothing was changed.", what)
		return nil
	}

	if err := a.Confirm(ctx, a.Yes,
		"Replace "+what+"? All changes made after the snapshot will be lost."); err != nil {
		return err
	}

	resp, err := upload.send(ctx, s, resume)
	if err != nil {
		return err
	}
	return reportControlRestore(a, s.Out, resp)
}

// noteUnknownKeys warns about API keys that may have been revoked, and reports whether any exist.
func noteUnknownKeys(a *cli.App, resp *pb.RestoreSnapshotResponse) bool {
	n := resp.GetKeysUnknown()
	if n > 0 {
		a.Notef("The restore activated %d API keys that this cluster did not know. They may have been "+
			"revoked after the snapshot was saved: review them and revoke any that should not be active.",
			n)
		a.Hintf("fairlead key list")
	}
	return n > 0
}

func reportControlRestore(a *cli.App, p *output.Printer, resp *pb.RestoreSnapshotResponse) error {
	if !p.Human() {
		return p.Object(cli.CellOrControl(""), resp)
	}
	if unfinished := reportRecovery(a, resp.GetRecovery()); !noteUnknownKeys(a, resp) && !unfinished {
		a.Hintf("fairlead placement check")
	}

	var desc output.Fields
	desc.Line("Restored", cli.CellOrControl(""))
	desc.Line("Saved", a.TimeWithAge(resp.GetSavedTime()))
	desc.Line("Entry", resp.GetIndex())
	desc.Line("Total restores", resp.GetRestores())
	desc.Line("Keys kept revoked", resp.GetKeysKeptRevoked())
	desc.Line("Admin keys kept", resp.GetAdminKeysKept())
	return p.Print(desc)
}

// sendSnapshot streams a file to the server. An interrupted stream changes nothing, because the
// server verifies the whole file before using it.
func sendSnapshot(
	ctx context.Context, s *cli.Session, from io.Reader, size int64, resume bool,
) (*pb.RestoreSnapshotResponse, error) {
	const doing = "restore the state of control"
	ctx, progress, stop := untilStalled(ctx)
	defer stop()

	stream, err := s.Cluster.RestoreSnapshot(ctx)
	if err != nil {
		return nil, s.CallError(doing, cli.InterruptOr(ctx, err))
	}
	bar := s.NewProgress()
	defer bar.End()
	buf := make([]byte, snapshotChunkBytes)
	for sent := int64(0); sent < size; {
		n, err := io.ReadFull(from, buf[:min(size-sent, snapshotChunkBytes)])
		if err != nil { // canceling the context closes the stream
			return nil, fmt.Errorf("reading the snapshot: %w", err)
		}
		// Send encodes the message before it returns, so the buffer can be reused.
		err = stream.Send(&pb.RestoreSnapshotRequest{Data: buf[:n], Resume: resume})
		if errors.Is(err, io.EOF) {
			break // the server responded early; CloseAndReceive has the reason
		}
		if err != nil {
			return nil, s.CallError(doing, cli.InterruptOr(ctx, err))
		}
		sent += int64(n)
		progress()
		bar.Updatef("%s: %s of %s", doing, output.Bytes(sent), output.Bytes(size))
	}
	resp, err := stream.CloseAndReceive()
	if err != nil {
		return nil, s.CallError(doing, cli.InterruptOr(ctx, err))
	}
	return resp, nil
}
