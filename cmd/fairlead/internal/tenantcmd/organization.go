package tenantcmd

import (
	"context"
	"errors"
	"math"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// OrganizationCommand returns fairlead organization.
func OrganizationCommand(a *cli.App) *cobra.Command {
	cmd := cli.Group("organization", "Manage organizations: groups of tenants",
		`An organization is a group of tenants that share one weight, one reservation and one
compute limit. Reservations are hierarchical: its tenants' reservations come out of the
organization's. "fairlead sim allocate" calculates the resulting shares.

These commands require an API key with the admin scope.`,
		"  fairlead organization create acme --weight 2 --reservation batch=4\n"+
			"  fairlead tenant create alder --organization acme --reservation batch=3",
		organizationCreateCommand(a), organizationListCommand(a), organizationGetCommand(a),
		organizationUpdateCommand(a), organizationDeleteCommand(a))
	cmd.Aliases = []string{"org"}
	return cmd
}

func addOrganizationFlags(cmd *cobra.Command, f *shareFlags, prefix *string) {
	f.add(cmd, tenancy.OrganizationSettings)
	cmd.Flags().Lookup("compute-limit").Usage = "maximum usage by all of the organization's " +
		"tenants, in slots (cost units per second); must exceed their reservations; 0 or none " +
		"for no limit"
	cmd.Flags().StringVar(prefix, "tenant-prefix", "",
		"let the organization's API keys create tenants by first use if their ids start with this "+
			"`prefix`, such as acme-; \"\" allows none")
}

func organizationCreateCommand(a *cli.App) *cobra.Command {
	var f shareFlags
	var prefix string
	cmd := a.AdminCommand(cli.Spec{
		Use: "create ORGANIZATION", Short: "Create an organization",
		Long: `Create an organization, to which you can then add tenants. Its id is up to 128
bytes of text and cannot be changed. In each class, its reservation must be 0 or at least the sum
of its tenants' reservations.`,
		Example: "  fairlead organization create acme\n" +
			"  fairlead organization create globex --weight 2 --reservation interactive=2,batch=4 " +
			"--compute-limit 10",
		Check: func(_ *cobra.Command, args []string) error {
			return errors.Join(cli.CheckTenant("ORGANIZATION", args[0]), f.check())
		},
		Run: func(ctx context.Context, s *cli.Session) error {
			req := &pb.CreateOrganizationRequest{
				Id: s.Arg, DisplayName: f.displayName, TenantPrefix: prefix,
				Plan: f.plan, Overrides: f.given.Names(),

				Weight:                 f.ifGiven(tenancy.SettingWeight, f.policy.Weight.Float()),
				ReservationInteractive: f.policy.Reservation[0].Float(),
				ReservationBatch:       f.policy.Reservation[1].Float(),
				Limit:                  f.policy.Limit.Float(),
			}
			resp, err := cli.Do(ctx, s, s.Organizations.CreateOrganization, req)
			if err != nil {
				return err
			}

			noteWarnings(a, resp.GetWarnings())
			warnOfReservation(a, resp.GetOrganization(), "", resp.GetWarnings())
			if err := organizationView(a).Print(s.Out, resp.GetOrganization()); err != nil {
				return err
			}

			s.HintCommand("tenant create TENANT", display.Flag("organization", s.Arg))
			return nil
		},
	})
	addOrganizationFlags(cmd, &f, &prefix)
	return cmd
}

func organizationUpdateCommand(a *cli.App) *cobra.Command {
	var f shareFlags
	var prefix string
	var req *pb.UpdateOrganizationRequest
	cmd := a.AdminCommand(cli.Spec{
		Use: "update ORGANIZATION", Short: "Update an organization's settings",
		Long: `Change the specified settings of an organization. The change also applies to
waiting jobs.`,
		Example: `  fairlead organization update acme --weight 4
  fairlead organization update acme --tenant-prefix acme-
  fairlead organization update acme --reservation batch=0 --compute-limit 0`,
		Check: func(cmd *cobra.Command, args []string) error {
			if err := errors.Join(cli.CheckTenant("ORGANIZATION", args[0]), f.check()); err != nil {
				return err
			}

			req = &pb.UpdateOrganizationRequest{
				Id: args[0], DisplayName: cli.IfSet(cmd, "display-name", f.displayName),
				Weight:                 f.ifGiven(tenancy.SettingWeight, f.policy.Weight.Float()),
				ReservationInteractive: f.reservation(tenancy.SettingReservationInteractive),
				ReservationBatch:       f.reservation(tenancy.SettingReservationBatch),
				Limit:                  f.ifGiven(tenancy.SettingLimit, f.policy.Limit.Float()),
				Plan:                   cli.IfSet(cmd, "plan", f.plan), Inherit: f.inherit,
				TenantPrefix: cli.IfSet(cmd, "tenant-prefix", prefix),
			}
			if proto.Equal(req, &pb.UpdateOrganizationRequest{Id: args[0]}) {
				return failure.Usagef("specify one of --display-name, --weight, --reservation, "+
					"--compute-limit, --plan, --inherit, --tenant-prefix", "no changes specified")
			}
			return nil
		},
		Run: func(ctx context.Context, s *cli.Session) error {
			resp, err := cli.Do(ctx, s, s.Organizations.UpdateOrganization, req)
			if err != nil {
				return err
			}
			noteWarnings(a, resp.GetWarnings())
			if s.Given("reservation") || s.Given("plan") {
				warnOfReservation(a, resp.GetOrganization(), "", resp.GetWarnings())
			}
			return organizationView(a).Print(s.Out, resp.GetOrganization())
		},
	})
	addOrganizationFlags(cmd, &f, &prefix)
	return cmd
}

func organizationGetCommand(a *cli.App) *cobra.Command {
	return a.AdminCommand(cli.Spec{
		Use: "get ORGANIZATION", Short: "Show an organization",
		Long: `Show an organization's settings, and its usage in each cell and in total. An
organization whose tenants are in several cells has one limit and one reservation. The cells'
shares of them follow demand.`,
		Example: "  fairlead organization get acme\n  fairlead organization get acme -o json",
		Run: func(ctx context.Context, s *cli.Session) error {
			req := &pb.GetOrganizationRequest{Id: s.Arg}
			resp, err := cli.Do(ctx, s, s.Organizations.GetOrganization, req)
			if err != nil {
				return err
			}

			var desc output.Fields
			if s.Out.Human() {
				organizationView(a).Fields(resp.GetOrganization(), &desc)
				addOrganizationCells(s, &desc, resp)
			}
			return s.Out.Result(resp.GetOrganization().GetId(), resp.GetOrganization(), desc)
		},
	})
}

func addOrganizationCells(s *cli.Session, desc *output.Fields, r *pb.GetOrganizationResponse) {
	unit := s.ShareUnit("", r.GetOrganization())
	round := func(f float64) float64 { return math.Round(f*100) / 100 }
	table := desc.Table("CELL", "TENANTS", "UNFINISHED JOBS", "USED", "LIMIT", "RESERVATION")
	add := func(name string, c *pb.OrganizationCell) {
		jobs, used, limit := cli.Decimal(c.GetJobs()), cli.NumberText(round(c.GetUsed())), output.None
		if c.GetSilent() && c != r.GetTotal() {
			jobs, used = "no response", output.None
		}
		if r.GetOrganization().GetLimit() > 0 {
			limit = cli.NumberText(round(c.GetLimit()))
		}
		table.Add(name, c.GetTenants(), jobs, used, limit,
			unit.Reservation(round(c.GetReservationInteractive()), round(c.GetReservationBatch())))
	}
	for _, c := range r.GetCells() {
		add(c.GetCell(), c)
	}

	if len(r.GetCells()) > 1 {
		add("(all)", r.GetTotal())
	}
}

func organizationListCommand(a *cli.App) *cobra.Command {
	return a.AdminCommand(cli.Spec{
		Use: "list", Short: "List organizations",
		Long:    "List organizations by id.",
		Example: "  fairlead organization list\n  fairlead organization list -o name",
		Limit:   true,
		Run: func(ctx context.Context, s *cli.Session) error {
			return cli.List(ctx, s, "list organizations", s.Organizations.ListOrganizations,
				&pb.ListOrganizationsRequest{},
				(*pb.ListOrganizationsResponse).GetOrganizations, organizationView(a))
		},
	})
}

func organizationView(a *cli.App) output.View[*pb.Organization] {
	return output.NewView((*pb.Organization).GetId, func(o *pb.Organization, f *output.Fields) {
		unit := a.ShareUnit("", o)
		f.Add("Organization", o.GetId())
		f.Column("NAME", output.Cut(output.Safe(o.GetDisplayName()), 40))
		f.Line("Name", o.GetDisplayName())
		f.Line("Plan", o.GetPlan())
		f.Add("Weight", cli.WeightText(o.GetWeight()))
		f.Add("Reservation", unit.Reservation(o.GetReservationInteractive(),
			o.GetReservationBatch()))
		f.Add("Limit", unit.Rate(o.GetLimit()))
		f.Line("Tenant prefix", o.GetTenantPrefix())
		f.Column("AGE", a.Age(o.GetCreateTime()))
		f.Column("[UPDATED]", a.Age(o.GetUpdateTime()))
		f.Column("PLAN", o.GetPlan())
		f.Line("Created", a.TimeWithAge(o.GetCreateTime()))
		f.Line("Updated", a.TimeWithAge(o.GetUpdateTime()))
		addSettingSources(f, o)
	})
}

func organizationDeleteCommand(a *cli.App) *cobra.Command {
	return a.AdminCommand(cli.Spec{
		Use: "delete ORGANIZATION", Short: "Delete an unused organization",
		Long: `Delete an organization and release its reservation. The request is rejected while the
organization has tenants or active API keys: move or delete the tenants and revoke the keys first.`,
		Example: `  fairlead tenant list --organization acme
  fairlead organization delete acme --dry-run
  fairlead organization delete acme --yes`,
		DryRun: "check the request without deleting anything", Yes: true,
		Run: func(ctx context.Context, s *cli.Session) error {
			id := s.Arg
			req := &pb.DeleteOrganizationRequest{Id: id, DryRun: true}
			resp, err := cli.Do(ctx, s, s.Organizations.DeleteOrganization, req)
			if err != nil {
				return err
			}
			if s.DryRun {
				return s.Out.Resultf(id, resp, "Dry run: organization %q can be deleted.", id)
			}
			if err := s.Confirm(ctx, s.Yes, "Delete the organization "+id+"?"); err != nil {
				return err
			}

			req.DryRun = false
			if resp, err = cli.Do(ctx, s, s.Organizations.DeleteOrganization, req); err != nil {
				return err
			}
			return s.Out.Resultf(id, resp, "Deleted organization %q.", id)
		},
	})
}
