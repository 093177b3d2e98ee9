package tenantcmd

import (
	"cmp"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/cell/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// planFlags are the flags shared by plan create and plan update.
type planFlags struct {
	displayName string
	isDefault   bool
	settings    settingFlags
}

func (f *planFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.displayName, "display-name", "", "human-readable `name`")
	cmd.Flags().BoolVar(&f.isDefault, "default", false,
		"make this the default plan for tenants that are created by their first job")
	f.settings = addSettingFlags(cmd)
}

func planCreateCommand(a *cli.App) *cobra.Command {
	var f planFlags
	cmd := &cobra.Command{
		Use: "create PLAN", Short: "Create a plan",
		Long: `Create a plan that any number of tenants and organizations can use. The settings
apply to each of them separately: they do not share a rate limit, quota or reservation.`,
		Example: `  fairlead plan create free --default --submit-rate 10/s --quota 1000/day
  fairlead plan create standard --weight 4 --quota 100000/day --retention 7d
  fairlead plan create enterprise --weight 16 --reservation 2`,
		Args: cli.Arguments(false, "PLAN"),
		RunE: a.WithSession(cli.RoleAdmin, func(cmd *cobra.Command, args []string, s *cli.Session) error {
			settings, err := f.settings.given()
			if err := errors.Join(cell.CheckID("PLAN", args[0]), err); err != nil {
				return err
			}
			req := &fairleadv1.CreatePlanRequest{
				Id: args[0], DisplayName: f.displayName, Default: f.isDefault, Settings: settings,
			}
			resp, err := cli.Call(cmd.Context(), s, "create the plan "+args[0], s.Plans.CreatePlan, req)
			if err != nil {
				return err
			}
			defer a.Hintf("%s", display.Command("tenant create TENANT", display.Flag("plan", args[0])))
			return describePlan(a, s.Out, resp.GetPlan())
		}),
	}
	f.add(cmd)
	return cmd
}

func planUpdateCommand(a *cli.App) *cobra.Command {
	var f planFlags
	var dryRun bool
	cmd := &cobra.Command{
		Use: "update PLAN", Short: "Update a plan for all of its tenants",
		Long: `Change the specified settings of a plan. The value "none" removes a setting, and
tenants keep their overrides. The command returns when every cell has the change. It changes
nothing if the new values conflict with a tenant, an organization or the capacity of the cells.

--quota replaces all of the plan's quotas, so repeat it for each quota that you want to keep.`,
		Example: `  fairlead plan update free --submit-rate 20 --quota none
  fairlead plan update enterprise --reservation interactive=2 --dry-run`,
		Args: cli.Arguments(false, "PLAN"),
		RunE: a.WithSession(cli.RoleAdmin, func(cmd *cobra.Command, args []string, s *cli.Session) error {
			settings, err := f.settings.given()
			if err != nil {
				return err
			}
			req := &fairleadv1.UpdatePlanRequest{
				Id: args[0], DisplayName: cli.IfSet(cmd, "display-name", f.displayName),
				Default: cli.IfSet(cmd, "default", f.isDefault), Settings: settings, DryRun: dryRun,
			}
			if len(settings) == 0 && req.DisplayName == nil && req.Default == nil {
				return failure.Usagef("specify a flag such as --weight", "no changes specified")
			}
			resp, err := cli.Call(cmd.Context(), s, "update the plan "+args[0], s.Plans.UpdatePlan, req)
			if err != nil {
				return err
			}
			noteWarnings(a, resp.GetWarnings())
			if tenants := display.Plural(resp.GetTenantsAffected(), "tenant"); dryRun {
				a.Notef("Dry run: the policy of %s would change.", tenants)
			} else {
				a.Notef("Changed the policy of %s.", tenants)
			}
			return describePlan(a, s.Out, resp.GetPlan())
		}),
	}
	f.add(cmd)
	cmd.Flags().BoolVar(&dryRun, "dry-run", false,
		"validate and show the changes without applying them")
	return cmd
}

func planGetCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "get PLAN", Short: "Show a plan",
		Long: `Show a plan and the number of tenants and organizations that use it. "fairlead
apply" accepts the output of -o yaml.`,
		Example: "  fairlead plan get free\n  fairlead plan get free -o yaml",
		Args:    cli.Arguments(false, "PLAN"),
		RunE: a.WithSession(cli.RoleAdmin, func(cmd *cobra.Command, args []string, s *cli.Session) error {
			req := &fairleadv1.GetPlanRequest{Id: args[0]}
			resp, err := cli.Call(cmd.Context(), s, "get the plan "+args[0], s.Plans.GetPlan, req)
			if err != nil {
				return err
			}
			return describePlan(a, s.Out, resp.GetPlan())
		}),
	}
}

func planListCommand(a *cli.App) *cobra.Command {
	var limit int
	cmd := &cobra.Command{
		Use: "list", Short: "List plans",
		Long: `List plans by id, with their tenants' activity in the last hour: the 95th percentile
of waits, the share of all completed jobs, rejected jobs, and the share of all cost. For more, use
fairlead plan metrics.`,
		Example: "  fairlead plan list\n  fairlead plan list -o wide",
		Args:    cli.Arguments(false),
		RunE: a.WithSession(cli.RoleAdmin, func(cmd *cobra.Command, _ []string, s *cli.Session) error {
			page := func(size int32, token string) ([]*fairleadv1.Plan, string, error) {
				req := &fairleadv1.ListPlansRequest{PageSize: size, PageToken: token}
				resp, err := cli.Call(cmd.Context(), s, "list plans", s.Plans.ListPlans, req)
				return resp.GetPlans(), resp.GetNextPageToken(), err
			}
			return cli.WritePages(s.Out, withActivity(cmd.Context(), a, s, plansView(a)), limit, page)
		}),
	}
	cli.LimitFlag(cmd, &limit)
	return cmd
}

func planDeleteCommand(a *cli.App) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use: "delete PLAN", Short: "Delete an unused plan",
		Long: `Delete a plan and its schedules. The request is rejected while a tenant or an
organization uses the plan.`,
		Example: "  fairlead tenant list --plan trial\n  fairlead plan delete trial --yes",
		Args:    cli.Arguments(false, "PLAN"),
		RunE: a.WithSession(cli.RoleAdmin, func(cmd *cobra.Command, args []string, s *cli.Session) error {
			if err := a.Confirm(cmd.Context(), yes, "Delete the plan "+args[0]+"?"); err != nil {
				return err
			}
			req := &fairleadv1.DeletePlanRequest{Id: args[0]}
			resp, err := cli.Call(cmd.Context(), s, "delete the plan "+args[0], s.Plans.DeletePlan, req)
			if err != nil {
				return err
			}
			a.Notef("Deleted plan %s.", args[0])
			if s.Out.Human() {
				return nil
			}
			return s.Out.Object(args[0], resp)
		}),
	}
	cli.YesFlag(cmd, &yes)
	return cmd
}

func plansView(a *cli.App) output.View[*fairleadv1.Plan] {
	return output.View[*fairleadv1.Plan]{
		Columns: output.Columns(
			"PLAN", "NAME", "DEFAULT", "TENANTS", "ORGANIZATIONS", "WEIGHT", "SUBMIT RATE",
			"UPDATED", "[SETTINGS]",
		),
		Row: func(p *fairleadv1.Plan) []string {
			var all []string
			for _, row := range settingRows(p.GetSettings()) {
				all = append(all, strings.Join(row, "="))
			}
			value := func(s tenancy.Setting) string {
				return output.Safe(cmp.Or(p.GetSettings()[s.String()], tenancy.None))
			}
			return []string{
				output.Safe(p.GetId()), output.Cut(output.Safe(p.GetDisplayName()), 40),
				defaultText(p), cli.Decimal(p.GetTenants()), cli.Decimal(p.GetOrganizations()),
				value(tenancy.SettingWeight), value(tenancy.TermSubmitRate.Setting()),
				output.Age(a.Now(), p.GetUpdateTime()), strings.Join(all, " "),
			}
		},
		Name: (*fairleadv1.Plan).GetId,
	}
}

func defaultText(p *fairleadv1.Plan) string {
	if p.GetDefault() {
		return "yes"
	}
	return ""
}

func describePlan(a *cli.App, out *output.Printer, p *fairleadv1.Plan) error {
	if !out.Human() {
		return out.Object(p.GetId(), p)
	}
	pairs := []output.Pair{
		{Key: "Plan", Value: output.Safe(p.GetId())},
		{Key: "Name", Value: output.Safe(p.GetDisplayName())},
		{Key: "Default", Value: defaultText(p)},
		{Key: "Default plan", Value: output.Safe(p.GetOrganization())},
		{Key: "Tenants", Value: cli.Decimal(p.GetTenants())},
		{Key: "Organizations", Value: cli.Decimal(p.GetOrganizations())},
		{Key: "Schedules", Value: output.Safe(strings.Join(p.GetSchedules(), ", "))},
		{Key: "Created", Value: a.TimeWithAge(p.GetCreateTime())},
		{Key: "Updated", Value: a.TimeWithAge(p.GetUpdateTime())},
	}
	columns, rows := output.Columns("SETTING", "VALUE"), settingRows(p.Settings)
	return errors.Join(out.Describe(pairs), out.Text(""), out.Section(columns, rows))
}

func planCommand(a *cli.App) *cobra.Command {
	return cli.Group("plan", "Manage plans: named sets of tenant settings",
		`A plan is a named set of tenant settings, such as free or enterprise. A tenant or an
organization has at most one plan, and can override each of its settings.

These commands require an API key with the admin scope.`,
		`  fairlead plan create free --submit-rate 10/s --quota 1000/day
  fairlead tenant update acme --plan free
  fairlead plan list`,
		planCreateCommand(a), planGetCommand(a), planListCommand(a), planUpdateCommand(a),
		planDeleteCommand(a), planTryCommand(a))
}
