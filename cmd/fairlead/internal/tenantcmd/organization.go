package tenantcmd

import (
	"errors"
	"math"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func organizationCommand(a *cli.App) *cobra.Command {
	cmd := cli.Group("organization", "Manage organizations: groups of tenants",
		`An organization is a group of tenants that share one weight, one reservation and one
compute limit.

These commands require an API key with the admin scope.`,
		"  fairlead organization create acme --weight 2 --reservation batch=4\n"+
			"  fairlead tenant create alder --organization acme",
		organizationCreateCommand(a), organizationListCommand(a), organizationGetCommand(a),
		organizationUpdateCommand(a), organizationDeleteCommand(a))
	cmd.Aliases = []string{"org"}
	return cmd
}

const organizationLimit = "maximum usage by all of the organization's tenants, in `slots` (cost " +
	"units per second); must exceed their reservations; 0 for no limit"

func tenantPrefixFlag(cmd *cobra.Command, prefix *string) {
	cmd.Flags().StringVar(prefix, "tenant-prefix", "",
		"let the organization's API keys create tenants by first use if their ids start with this "+
			"`prefix`, such as acme-; \"\" allows none")
}

func organizationCreateCommand(a *cli.App) *cobra.Command {
	var f shareFlags
	var prefix string
	cmd := &cobra.Command{
		Use: "create ORGANIZATION", Short: "Create an organization",
		Long: `Create an organization, to which you can then add tenants. Its id is up to 128
bytes of text and cannot be changed. In each class, its reservation must be 0 or at least the sum
of its tenants' reservations.`,
		Example: "  fairlead organization create acme\n" +
			"  fairlead organization create globex --weight 2 --reservation interactive=2,batch=4 " +
			"--compute-limit 10",
		Args: cli.Arguments(false, "ORGANIZATION"),
		PreRunE: func(_ *cobra.Command, args []string) error {
			return errors.Join(cli.CheckTenant("ORGANIZATION", args[0]), f.check())
		},
		RunE: a.WithSession(cli.RoleAdmin, func(cmd *cobra.Command, args []string, s *cli.Session) error {
			req := &fairleadv1.CreateOrganizationRequest{
				Id: args[0], DisplayName: f.displayName, Weight: cli.IfSet(cmd, "weight", f.weight),
				ReservationInteractive: f.reservation.Amounts["interactive"],
				ReservationBatch:       f.reservation.Amounts["batch"], Limit: f.limit,
				Plan: f.plan, Overrides: f.overrides(cmd), TenantPrefix: prefix,
			}
			resp, err := cli.Call(cmd.Context(), s, "create the organization "+args[0],
				s.Organizations.CreateOrganization, req)
			if err != nil {
				return err
			}
			if err := printOrganization(a, s.Out, resp.GetOrganization()); err != nil {
				return err
			}
			a.Hintf("%s", display.Command("tenant create TENANT", display.Flag("organization", args[0])))
			return nil
		}),
	}
	f.add(cmd, organizationLimit)
	tenantPrefixFlag(cmd, &prefix)
	return cmd
}

func organizationUpdateCommand(a *cli.App) *cobra.Command {
	var f shareFlags
	var prefix string
	cmd := &cobra.Command{
		Use: "update ORGANIZATION", Short: "Update an organization's settings",
		Long: `Change the specified settings of an organization. The change also applies to
waiting jobs.`,
		Example: `  fairlead organization update acme --weight 4
  fairlead organization update acme --tenant-prefix acme-
  fairlead organization update acme --reservation batch=0 --compute-limit 0`,
		Args: cli.Arguments(false, "ORGANIZATION"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := errors.Join(cli.CheckTenant("ORGANIZATION", args[0]), f.check()); err != nil {
				return err
			}
			req := &fairleadv1.UpdateOrganizationRequest{
				Id: args[0], DisplayName: cli.IfSet(cmd, "display-name", f.displayName),
				Weight:                 cli.IfSet(cmd, "weight", f.weight),
				ReservationInteractive: f.reservation.Get("interactive"),
				ReservationBatch:       f.reservation.Get("batch"),
				Limit:                  cli.IfSet(cmd, "compute-limit", f.limit),
				Plan:                   cli.IfSet(cmd, "plan", f.plan), Inherit: f.inherit,
				TenantPrefix: cli.IfSet(cmd, "tenant-prefix", prefix),
			}
			if proto.Equal(req, &fairleadv1.UpdateOrganizationRequest{Id: args[0]}) {
				return failure.Usagef("specify one of --display-name, --weight, --reservation, "+
					"--compute-limit, --plan, --inherit, --tenant-prefix", "no changes specified")
			}
			s, err := a.Connect(cmd, cli.RoleAdmin)
			if err != nil {
				return err
			}
			resp, err := cli.Call(cmd.Context(), s, "update the organization "+args[0],
				s.Organizations.UpdateOrganization, req)
			if err != nil {
				return err
			}
			return printOrganization(a, s.Out, resp.GetOrganization())
		},
	}
	f.add(cmd, organizationLimit)
	tenantPrefixFlag(cmd, &prefix)
	return cmd
}

func organizationGetCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "get ORGANIZATION", Short: "Show an organization",
		Long: `Show an organization's settings, and its usage in each cell and in total. An
organization whose tenants are in several cells has one limit and one reservation. The cells'
shares of them follow demand.`,
		Example: "  fairlead organization get acme\n  fairlead organization get acme -o json",
		Args:    cli.Arguments(false, "ORGANIZATION"),
		RunE: a.WithSession(cli.RoleAdmin, func(cmd *cobra.Command, args []string, s *cli.Session) error {
			req := &fairleadv1.GetOrganizationRequest{Id: args[0]}
			resp, err := cli.Call(cmd.Context(), s, "get the organization "+args[0],
				s.Organizations.GetOrganization, req)
			if err != nil {
				return err
			}
			if err := printOrganization(a, s.Out, resp.GetOrganization()); err != nil || !s.Out.Human() {
				return err
			}
			return printOrganizationCells(a, s.Out, resp)
		}),
	}
}

func printOrganizationCells(
	a *cli.App, p *output.Printer, r *fairleadv1.GetOrganizationResponse,
) error {
	unit := a.ShareUnit("", r.GetOrganization())
	round := func(f float64) float64 { return math.Round(f*100) / 100 }
	row := func(name string, c *fairleadv1.OrganizationCell) []string {
		jobs, used, limit := cli.Decimal(c.GetJobs()), cli.NumberText(round(c.GetUsed())), output.None
		if c.GetSilent() && c != r.GetTotal() {
			jobs, used = "no response", output.None
		}
		if r.GetOrganization().GetLimit() > 0 {
			limit = cli.NumberText(round(c.GetLimit()))
		}
		return []string{
			name, cli.Decimal(c.GetTenants()), jobs, used, limit,
			unit.Reservation(round(c.GetReservationInteractive()), round(c.GetReservationBatch())),
		}
	}
	var rows [][]string
	for _, c := range r.GetCells() {
		rows = append(rows, row(output.Safe(c.GetCell()), c))
	}
	if len(rows) > 1 {
		rows = append(rows, row("(all)", r.GetTotal()))
	}
	return cli.Section(p,
		output.Columns("CELL", "TENANTS", "UNFINISHED JOBS", "USED", "LIMIT", "RESERVATION"), rows)
}

func organizationListCommand(a *cli.App) *cobra.Command {
	var limit int
	cmd := &cobra.Command{
		Use: "list", Short: "List organizations",
		Long:    "List organizations by id.",
		Example: "  fairlead organization list\n  fairlead organization list -o name",
		Args:    cli.Arguments(false),
		RunE: a.WithSession(cli.RoleAdmin, func(cmd *cobra.Command, _ []string, s *cli.Session) error {
			return cli.WritePages(s.Out, organizationView(a), limit,
				func(size int32, token string) ([]*fairleadv1.Organization, string, error) {
					req := &fairleadv1.ListOrganizationsRequest{PageSize: size, PageToken: token}
					resp, err := cli.Call(cmd.Context(), s, "list organizations", s.Organizations.ListOrganizations, req)
					return resp.GetOrganizations(), resp.GetNextPageToken(), err
				})
		}),
	}
	cli.LimitFlag(cmd, &limit)
	return cmd
}

func organizationView(a *cli.App) output.View[*fairleadv1.Organization] {
	return output.View[*fairleadv1.Organization]{
		Columns: output.Columns(
			"ORGANIZATION", "NAME", "WEIGHT", "RESERVATION", "LIMIT", "AGE", "[UPDATED]", "PLAN",
		),
		Row: func(o *fairleadv1.Organization) []string {
			unit := a.ShareUnit("", o)
			return []string{
				output.Safe(o.GetId()), output.Cut(output.Safe(o.GetDisplayName()), 40), cli.WeightText(o.GetWeight()),
				unit.Reservation(o.GetReservationInteractive(), o.GetReservationBatch()), unit.Rate(o.GetLimit()),
				output.Age(a.Now(), o.GetCreateTime()), output.Age(a.Now(), o.GetUpdateTime()),
				output.Safe(o.GetPlan()),
			}
		},
		Name: (*fairleadv1.Organization).GetId,
	}
}

func printOrganization(a *cli.App, p *output.Printer, o *fairleadv1.Organization) error {
	if !p.Human() {
		return p.Object(o.GetId(), o)
	}
	unit := a.ShareUnit("", o)
	return describeMember(p, o, []output.Pair{
		{Key: "Organization", Value: output.Safe(o.GetId())},
		{Key: "Name", Value: output.Safe(o.GetDisplayName())},
		{Key: "Weight", Value: cli.WeightText(o.GetWeight())},
		{Key: "Reservation", Value: unit.Reservation(o.GetReservationInteractive(), o.GetReservationBatch())},
		{Key: "Limit", Value: unit.Rate(o.GetLimit())},
		{Key: "Tenant prefix", Value: output.Safe(o.GetTenantPrefix())},
		{Key: "Created", Value: a.TimeWithAge(o.GetCreateTime())},
		{Key: "Updated", Value: a.TimeWithAge(o.GetUpdateTime())},
	})
}
