package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func clusterRecoveryCommand(a *cli.App) *cobra.Command {
	return cli.Group("recovery", "Finish a restore of the control plane",
		`After a restore, the control plane asks every cell which tenants it has and adopts the
newest placement. It holds a tenant when only you can decide:

  unknown    A cell has the tenant, but the snapshot does not. Adopt or delete it.
  stranded   The tenant moved to a cell that is gone. Adopt what is left, restore
             that cell's snapshot, or delete the tenant.
  duplicate  Two cells served the tenant. Delete the older copy.`,
		`  fairlead cluster recovery status
  fairlead cluster recovery adopt acme
  fairlead cluster recovery delete acme --dry-run`,
		recoveryStatusCommand(a), recoveryAdoptCommand(a), recoveryDeleteCommand(a))
}

func recoveryStatusCommand(a *cli.App) *cobra.Command {
	return a.AdminCommand(cli.Spec{
		Use: "status", Short: "List held tenants and the cells that a restore waits for",
		Long: `List the tenants that are held after a restore of the control plane. While a cell has not
reported its tenants, the command names it and exits with status 1.`,
		Example: "  fairlead cluster recovery status\n  fairlead cluster recovery status -o name",
		Limit:   true,
		Run: func(ctx context.Context, s *cli.Session) error {
			var recovery *pb.Recovery
			tenants := func(page *pb.GetRecoveryResponse) []*pb.HeldTenant {
				recovery = page.GetRecovery()
				return page.GetTenants()
			}
			err := cli.List(ctx, s, "get the recovery", s.Cluster.GetRecovery,
				&pb.GetRecoveryRequest{},
				tenants, heldTenantView())
			if err != nil {
				return err
			}

			switch {
			case recovery.GetActive():
				return recoveryProblem(recovery)
			case recovery.GetError() != "":
				s.Notef("Warning: %s", output.Safe(recovery.GetError()))
			case recovery.GetHeldTenants() > 0:
				s.Hintf("fairlead cluster recovery adopt TENANT, or fairlead cluster recovery " +
					"delete TENANT")
			}
			return nil
		},
	})
}

func heldTenantView() output.View[*pb.HeldTenant] {
	return output.NewView((*pb.HeldTenant).GetId, func(h *pb.HeldTenant, f *output.Fields) {
		status := "held"
		if h.GetResolving() {
			status = "resolving"
		}

		f.Column("TENANT", h.GetId())
		f.Column("REASON", strings.ToLower(strings.TrimPrefix(h.GetReason().String(),
			"HOLD_REASON_")))
		f.Column("CELLS", heldCells(h))
		f.Column("JOBS", display.Number(h.GetJobs()))
		f.Column("ORGANIZATION", h.GetOrganization())
		f.Column("STATUS", status)
	})
}

func heldCells(h *pb.HeldTenant) string { return output.Safe(strings.Join(h.GetCells(), ",")) }

// recoveryProblem explains what an active recovery waits for.
func recoveryProblem(r *pb.Recovery) *failure.Problem {
	p := failure.New(failure.Failed,
		"the recovery has not finished, so tenants cannot be created, deleted, placed or migrated").
		Because(output.Safe(cmp.Or(r.GetError(), "the cells are reporting their tenants"))).
		Fix("check again shortly")
	if cells := r.GetWaitingCells(); len(cells) > 0 {
		p.Why = "these cells have not reported their tenants: " + output.Safe(strings.Join(cells, ", "))
		p.Remedy = "start their agents, or give up a lost cell with " +
			display.Command("cell abandon", cells[0])
	} else if cells := r.GetUnknownCells(); len(cells) > 0 {
		p.Why = "these cells are running but are not in the snapshot: " +
			output.Safe(strings.Join(cells, ", "))
		p.Remedy = "stop their agents, or create each again with its former replicas and " +
			"settings: " + display.Command("cell create", cells[0])
	}
	return p
}

// reportRecovery prints the work that remains after a restore, and reports whether there is any.
func reportRecovery(a *cli.App, r *pb.Recovery) bool {
	switch {
	case r.GetActive():
		p := recoveryProblem(r)
		a.Notef("Warning: %s", strings.TrimSuffix(p.What+": "+p.Why, ": "))
	case r.GetHeldTenants() > 0:
		a.Notef("Warning: %s held for your decision.",
			display.Count(r.GetHeldTenants(), "tenant is", "tenants are"))
	default:
		return false
	}

	a.Hintf("fairlead cluster recovery status")
	return true
}

func recoveryAdoptCommand(a *cli.App) *cobra.Command {
	spec := cli.Spec{
		Use: "adopt TENANT", Short: "Put a held tenant back into service",
		Long: `Put a held tenant back into service with the jobs and schedules that the cells have.

An unknown tenant gets the limits, quotas and pauses that its cell last enforced. Its API keys, plan,
display name and placement rules are not in the cells, so set them again. Create its organization
first if that is missing too.

A stranded tenant is served from the older copy that is left, or starts empty. Jobs that ran in the
lost cell may run again.`,
		Example: "  fairlead cluster recovery adopt acme --dry-run\n  fairlead cluster recovery adopt acme --yes",
	}
	adopt := func(ctx context.Context, s *cli.Session, dryRun bool) (*pb.HeldTenant, error) {
		req := &pb.AdoptTenantRequest{Id: s.Arg, DryRun: dryRun}
		resp, err := cli.Call(ctx, s, "adopt the tenant "+s.Arg, s.Cluster.AdoptTenant, req)
		return resp.GetTenant(), err
	}
	return resolveHoldCommand(a, spec, adopt, func(h *pb.HeldTenant) (action, next string) {
		action = fmt.Sprintf("adopt the tenant %s with %s in %s", output.Safe(h.GetId()),
			display.Count(h.GetJobs(), "job", "jobs"), heldCells(h))
		if h.GetReason() == pb.HoldReason_HOLD_REASON_STRANDED {
			return action + ", without its later changes", "fairlead cluster recovery status"
		}
		return action, display.Command("key create", display.Flag("tenant", h.GetId()))
	})
}

func recoveryDeleteCommand(a *cli.App) *cobra.Command {
	spec := cli.Spec{
		Use: "delete TENANT", Short: "Permanently delete a held tenant's data",
		Long: `Delete an unknown or stranded tenant from every cell, with a receipt. Its id can be used
again once the receipt says finished. A duplicate tenant loses only its older copy and stays in
service. This cannot be undone.`,
		Example: "  fairlead cluster recovery delete acme --dry-run\n  fairlead cluster recovery delete acme --yes",
	}
	erase := func(ctx context.Context, s *cli.Session, dryRun bool) (*pb.HeldTenant, error) {
		req := &pb.DeleteHeldTenantRequest{Id: s.Arg, DryRun: dryRun}
		resp, err := cli.Call(ctx, s, "delete the held tenant "+s.Arg, s.Cluster.DeleteHeldTenant,
			req)
		return resp.GetTenant(), err
	}
	return resolveHoldCommand(a, spec, erase, func(h *pb.HeldTenant) (action, next string) {
		what := fmt.Sprintf("the tenant %s with %s in %s", output.Safe(h.GetId()),
			display.Count(h.GetJobs(), "job", "jobs"), heldCells(h))
		if h.GetReason() == pb.HoldReason_HOLD_REASON_DUPLICATE {
			return "permanently delete the older copy of " + what, "fairlead cluster recovery status"
		}
		return "permanently delete " + what,
			display.Command("tenant receipt", h.GetId(), display.Switch("wait"))
	})
}

// resolveHoldCommand sets up a command that previews a decision about a held tenant, asks for
// confirmation and applies it.
func resolveHoldCommand(
	a *cli.App, spec cli.Spec,
	resolve func(ctx context.Context, s *cli.Session, dryRun bool) (*pb.HeldTenant, error),
	describe func(*pb.HeldTenant) (action, next string),
) *cobra.Command {
	spec.DryRun, spec.Yes = "show what would happen without changing anything", true
	spec.Check = cli.TenantArgument
	spec.Run = func(ctx context.Context, s *cli.Session) error {
		held, err := resolve(ctx, s, true)
		if err != nil {
			return err
		}

		action, next := describe(held)
		if s.DryRun {
			s.Notef("Dry run: this would %s. Nothing was changed.", action)
		} else {
			if err := s.Confirm(ctx, s.Yes, cli.Capitalize(action)+"?"); err != nil {
				return err
			}
			if held, err = resolve(ctx, s, false); err != nil {
				return err
			}
			defer s.Hintf("%s", next)
		}

		table := output.TableOf(heldTenantView(), []*pb.HeldTenant{held})
		return s.Out.Result(held.GetId(), held, table)
	}
	return a.AdminCommand(spec)
}
