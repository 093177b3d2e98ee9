package tenantcmd

import (
	"context"
	"fmt"
	"strings"
	"time"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const (
	// receiptPoll is the polling interval for a deletion.
	receiptPoll = 250 * time.Millisecond
	// offboardingOutageMax is how long export and delete wait for an unavailable server.
	offboardingOutageMax = 2 * time.Minute
)

func tenantDeleteCommand(a *cli.App) *cobra.Command {
	var noWait bool
	cmd := a.AdminCommand(cli.Spec{
		Use: "delete TENANT", Short: "Permanently delete a tenant and all of its data",
		Long: `Delete a tenant's settings, API keys, jobs, results and schedules from every cell
and replica. Running jobs are told to stop, and any migration of the tenant ends. This cannot be
undone, so run "fairlead tenant export" first.

The command waits until no log file or snapshot contains the tenant's data, and then prints a
receipt. The deletion continues if the command is interrupted or a server crashes. Repeating the
command waits for the same deletion.`,
		Example: `  fairlead tenant delete acme --dry-run
  fairlead tenant delete acme --yes -o json > acme-receipt.json`,
		DryRun: "show what would be deleted without deleting it", Yes: true,
		Check: cli.TenantArgument,
		Run: func(ctx context.Context, s *cli.Session) error {
			d, err := deleteTenant(ctx, s, s.Arg)
			if err != nil || d == nil {
				return err
			}
			return showReceipt(ctx, s, d, !noWait && !s.DryRun)
		},
	})
	cmd.Flags().BoolVar(&noWait, "no-wait", false, "return as soon as the deletion has started")
	return cmd
}

// deleteTenant asks for confirmation and starts the deletion, or finds one that was already
// started. It returns nil after a dry run.
func deleteTenant(ctx context.Context, s *cli.Session, id string) (*pb.Deletion, error) {
	doing := "delete the tenant " + id
	got, err := cli.Call(ctx, s, doing, s.Tenants.GetTenant, &pb.GetTenantRequest{Id: id})
	if connect.CodeOf(err) == connect.CodeNotFound {
		was, none := cli.Call(ctx, s, doing, s.Deletions.GetDeletion, &pb.GetDeletionRequest{Id: id})
		if none == nil {
			s.Notef("%s was already deleted.", output.Safe(id))
			return was.GetDeletion(), nil
		}
	}

	if err != nil {
		return nil, err
	}

	t := got.GetTenant()
	what := "the tenant " + t.GetId() + " with all of its API keys and jobs"
	if t.GetCell() != "" {
		what += " in " + t.GetCell()
	}

	if s.DryRun {
		s.Notef("This would delete %s. Nothing was deleted.", output.Safe(what))
		return nil, tenantView(s).Print(s.Out, t)
	}

	if err := s.Confirm(ctx, s.Yes, "Permanently delete "+what+"?"); err != nil {
		return nil, err
	}

	req := &pb.DeleteTenantRequest{Id: id, CreateTime: t.GetCreateTime()}
	resp, err := cli.CallWithRetry(ctx, s, offboardingOutageMax, true, doing,
		s.Deletions.DeleteTenant, req)
	return resp.GetDeletion(), err
}

func tenantReceiptCommand(a *cli.App) *cobra.Command {
	var wait bool
	cmd := a.AdminCommand(cli.Spec{
		Use: "receipt [TENANT]", Short: "Show a deletion receipt, or list all deletions",
		Long: `Show the progress of a tenant's deletion in the control plane and in each cell,
what it is waiting for, and what it does not remove. When the receipt says finished, no replica
has a file with the tenant's data.`,
		Example: "  fairlead tenant receipt\n  fairlead tenant receipt acme --wait",
		Limit:   true,
		Run: func(ctx context.Context, s *cli.Session) error {
			if len(s.Args) == 0 {
				return listDeletions(ctx, s)
			}
			req := &pb.GetDeletionRequest{Id: s.Arg}
			resp, err := cli.Call(ctx, s, "get the receipt of "+s.Arg, s.Deletions.GetDeletion, req)
			if err != nil {
				return err
			}
			return showReceipt(ctx, s, resp.GetDeletion(), wait)
		},
	})
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until the tenant's deletion has finished")
	return cmd
}

func listDeletions(ctx context.Context, s *cli.Session) error {
	name := (*pb.Deletion).GetTenant
	view := output.NewView(name, func(d *pb.Deletion, f *output.Fields) {
		f.Column("TENANT", d.GetTenant())
		f.Column("BEGUN", cli.StampText(d.GetBeginTime()))
		f.Column("FINISHED", cli.StampText(d.GetFinishTime()))
		f.Column("WAITING FOR", deletionWaits(d))
	})
	return cli.List(ctx, s, "list deletions", s.Deletions.ListDeletions, &pb.ListDeletionsRequest{},
		(*pb.ListDeletionsResponse).GetDeletions, view)
}

// showReceipt prints a receipt. If wait is set, it first waits for the deletion to finish.
func showReceipt(ctx context.Context, s *cli.Session, d *pb.Deletion, wait bool) error {
	if wait && d.GetFinishTime() == nil {
		bar := s.NewProgress()
		doing := "wait for the deletion of " + d.GetTenant() + ", which continues"
		req := &pb.GetDeletionRequest{Id: d.GetTenant()}
		err := cli.Poll{Interval: receiptPoll}.Until(ctx, func() (bool, error) {
			bar.Updatef("Deleting %s: %s", d.GetTenant(), deletionWaits(d))
			resp, err := cli.CallWithRetry(ctx, s, offboardingOutageMax, true, doing,
				s.Deletions.GetDeletion, req)
			d = resp.GetDeletion()
			return d.GetFinishTime() != nil, err
		})
		bar.End()
		if err != nil && ctx.Err() != nil {
			return s.CallError(doing, context.Cause(ctx))
		}
		if err != nil {
			return err
		}
	}

	if d.GetFinishTime() == nil {
		defer s.HintCommand("tenant receipt", d.GetTenant(), display.Switch("wait"))
	}
	return printReceipt(s.Out, d)
}

func printReceipt(p *output.Printer, d *pb.Deletion) error {
	finished := "not yet"
	if t := d.GetFinishTime(); t != nil {
		finished = cli.StampText(t)
	}

	var desc output.Fields
	desc.Line("Tenant", d.GetTenant())
	desc.Line("Deleted", cli.StampText(d.GetBeginTime()))
	desc.Line("Finished", finished)
	desc.Line("API keys removed", d.GetApiKeys())
	desc.Line("Migration ended", d.GetMigration())
	if n := d.GetCellsWithout(); n > 0 {
		desc.Line("Cells without its data", n)
	}

	places := output.NewTable("WHERE", "STAGE", "JOBS", "IDEMPOTENCY KEYS", "OBJECTS", "SIZE",
		"LAST FILE REMOVED", "REPLICAS")
	desc.Append(places)

	for _, place := range d.GetPlaces() {
		where := cli.CellOrControl(place.GetCell())
		places.Add(placeRow(place)...)
		if place.GetWaiting() != "" {
			desc.Line("Waiting for", where+": "+place.GetWaiting())
		}
		if place.GetStage() == pb.DeletionStage_DELETION_STAGE_ABANDONED {
			desc.Line("NOT purged", "the disks of "+where+", which was deleted earlier: wipe them")
		}

		for _, name := range place.GetFormerReplicas() {
			desc.Line("NOT purged", "the disk of "+name+", a former replica of "+where+": wipe it")
		}
	}

	desc.Line("Last backup expires", cli.StampText(d.GetBackupExpireTime()))
	for _, what := range d.GetRemains() {
		desc.Line("Remains", what)
	}
	return p.Result(d.GetTenant(), d, desc)
}

func placeRow(p *pb.DeletionPlace) []any {
	counts := []any{"", "", "", ""}
	if r := p.GetRecords(); r != nil {
		counts = []any{
			r.GetJobs(), r.GetIdempotencyKeys(), r.GetObjects(), output.Bytes(r.GetBytes()),
		}
	}
	row := append([]any{cli.CellOrControl(p.GetCell()), stageText(p)}, counts...)
	return append(row, cli.StampText(p.GetPurgeTime()), strings.Join(p.GetReplicas(), ","))
}

func stageText(p *pb.DeletionPlace) string {
	return output.Enum(p.GetStage(), "DELETION_STAGE_")
}

// deletionWaits summarizes the unfinished parts of a deletion in one line.
func deletionWaits(d *pb.Deletion) string {
	var open []string
	for _, p := range d.GetPlaces() {
		if p.GetStage() < pb.DeletionStage_DELETION_STAGE_PURGED {
			text := cli.CellOrControl(p.GetCell()) + " is " + stageText(p)
			if p.GetWaiting() != "" {
				text += ", waiting for " + p.GetWaiting()
			}
			open = append(open, text)
		}
	}

	switch len(open) {
	case 0:
		return output.None
	case 1:
		return open[0]
	default:
		return fmt.Sprintf("%s; %d more", open[len(open)-1], len(open)-1)
	}
}
