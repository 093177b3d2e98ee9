package main

import (
	"cmp"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cmd/fairlead/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/output"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// planFlags are what plan create and plan update have in common.
type planFlags struct {
	displayName string
	isDefault   bool
	settings    settingFlags
}

func (f *planFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.displayName, "display-name", "", "name for people")
	cmd.Flags().BoolVar(&f.isDefault, "default", false,
		"give it to tenants that their first job creates, in place of any other default")
	f.settings = addSettingFlags(cmd)
}

func (a *app) planCreateCommand() *cobra.Command {
	var f planFlags
	cmd := &cobra.Command{
		Use: "create PLAN", Short: "Create a plan",
		Long: `Create makes a named policy that any number of tenants and organizations can have. Each
of them gets the plan's values for itself: they share no rate, quota or reservation.`,
		Example: `  fairlead plan create free --default --submit-rate 10 --submit-burst 20
  fairlead plan create standard --weight 4 --quota jobs=100000,per=day --retention 7d`,
		Args: arguments(false, "PLAN"),
		RunE: a.online(roleAdmin, func(cmd *cobra.Command, args []string, s *session) error {
			settings, err := f.settings.given()
			if err := errors.Join(cell.CheckID("PLAN", args[0]), err); err != nil {
				return err
			}
			req := &fairleadv1.CreatePlanRequest{
				Id: args[0], DisplayName: f.displayName, Default: f.isDefault, Settings: settings,
			}
			resp, err := call(cmd.Context(), s, "create the plan "+args[0], s.plans.CreatePlan, req)
			if err != nil {
				return err
			}
			defer a.next("fairlead tenant create TENANT --plan %s", args[0])
			return a.describePlan(s.out, resp.GetPlan())
		}),
	}
	f.add(cmd)
	return cmd
}

func (a *app) planUpdateCommand() *cobra.Command {
	var f planFlags
	var dryRun bool
	cmd := &cobra.Command{
		Use: "update PLAN", Short: "Change a plan for all who have it",
		Long: `Update changes what is given and leaves the rest; none takes a value away. It returns
when every cell has the change. Overrides stay. Nothing changes when the new values do not fit one
of the tenants, an organization or the capacity of the cells.

--quota replaces all quotas of the plan: repeat it for each that is to stay.`,
		Example: `  fairlead plan update free --submit-rate 20 --quota none
  fairlead plan update enterprise --reservation interactive=2 --dry-run`,
		Args: arguments(false, "PLAN"),
		RunE: a.online(roleAdmin, func(cmd *cobra.Command, args []string, s *session) error {
			settings, err := f.settings.given()
			if err != nil {
				return err
			}
			req := &fairleadv1.UpdatePlanRequest{
				Id: args[0], DisplayName: given(cmd, "display-name", f.displayName),
				Default: given(cmd, "default", f.isDefault), Settings: settings, DryRun: dryRun,
			}
			if len(settings) == 0 && req.DisplayName == nil && req.Default == nil {
				return failure.Usagef("give a flag such as --weight", "there is nothing to change")
			}
			resp, err := call(cmd.Context(), s, "change the plan "+args[0], s.plans.UpdatePlan, req)
			if err != nil {
				return err
			}
			a.sayWarnings(resp.GetWarnings())
			if tenants := counted(resp.GetTenantsAffected(), "tenant"); dryRun {
				a.sayf("Dry run: the policy of %s would change.", tenants)
			} else {
				a.sayf("The policy of %s has changed.", tenants)
			}
			return a.describePlan(s.out, resp.GetPlan())
		}),
	}
	f.add(cmd)
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "check and show it, and change nothing")
	return cmd
}

func (a *app) planGetCommand() *cobra.Command {
	return &cobra.Command{
		Use: "get PLAN", Short: "Show a plan",
		Long:    "Get shows a plan and how many have it. fairlead apply takes what -o yaml prints.",
		Example: "  fairlead plan get free\n  fairlead plan get free -o yaml",
		Args:    arguments(false, "PLAN"),
		RunE: a.online(roleAdmin, func(cmd *cobra.Command, args []string, s *session) error {
			req := &fairleadv1.GetPlanRequest{Id: args[0]}
			resp, err := call(cmd.Context(), s, "get the plan "+args[0], s.plans.GetPlan, req)
			if err != nil {
				return err
			}
			return a.describePlan(s.out, resp.GetPlan())
		}),
	}
}

func (a *app) planListCommand() *cobra.Command {
	var limit int
	cmd := &cobra.Command{
		Use: "list", Short: "List plans",
		Long:    "List shows the plans in the order of their ids.",
		Example: "  fairlead plan list\n  fairlead plan list -o wide",
		Args:    arguments(false),
		RunE: a.online(roleAdmin, func(cmd *cobra.Command, _ []string, s *session) error {
			page := func(size int32, token string) ([]*fairleadv1.Plan, string, error) {
				req := &fairleadv1.ListPlansRequest{PageSize: size, PageToken: token}
				resp, err := call(cmd.Context(), s, "list plans", s.plans.ListPlans, req)
				return resp.GetPlans(), resp.GetNextPageToken(), err
			}
			return writePages(s.out, a.plansView(), limit, page)
		}),
	}
	limitFlag(cmd, &limit)
	return cmd
}

func (a *app) planDeleteCommand() *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use: "delete PLAN", Short: "Delete a plan that nobody has",
		Long:    "Delete removes a plan. It is refused while a tenant or an organization has it.",
		Example: "  fairlead tenant list --plan trial\n  fairlead plan delete trial --yes",
		Args:    arguments(false, "PLAN"),
		RunE: a.online(roleAdmin, func(cmd *cobra.Command, args []string, s *session) error {
			if err := a.confirm(cmd.Context(), yes, "Delete the plan "+args[0]+"?"); err != nil {
				return err
			}
			req := &fairleadv1.DeletePlanRequest{Id: args[0]}
			resp, err := call(cmd.Context(), s, "delete the plan "+args[0], s.plans.DeletePlan, req)
			if err != nil {
				return err
			}
			if a.sayf("The plan %s is deleted.", args[0]); s.out.Human() {
				return nil
			}
			return s.out.Object(args[0], resp)
		}),
	}
	yesFlag(cmd, &yes)
	return cmd
}

func (a *app) plansView() output.View[*fairleadv1.Plan] {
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
			value := func(s cell.Setting) string {
				return output.Safe(cmp.Or(p.GetSettings()[s.String()], cell.None))
			}
			return []string{
				output.Safe(p.GetId()), output.Cut(output.Safe(p.GetDisplayName()), 40),
				defaultText(p), decimal(p.GetTenants()), decimal(p.GetOrganizations()),
				value(cell.SettingWeight), value(cell.TermSubmitRate.Setting()),
				output.Age(a.now(), p.GetUpdateTime()), strings.Join(all, " "),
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

func (a *app) describePlan(out *output.Printer, p *fairleadv1.Plan) error {
	if !out.Human() {
		return out.Object(p.GetId(), p)
	}
	pairs := []output.Pair{
		{Key: "Plan", Value: output.Safe(p.GetId())},
		{Key: "Name", Value: output.Safe(p.GetDisplayName())},
		{Key: "Default", Value: defaultText(p)},
		{Key: "New tenants join", Value: output.Safe(p.GetOrganization())},
		{Key: "Tenants", Value: decimal(p.GetTenants())},
		{Key: "Organizations", Value: decimal(p.GetOrganizations())},
		{Key: "Created", Value: a.when(p.GetCreateTime())},
		{Key: "Updated", Value: a.when(p.GetUpdateTime())},
	}
	columns, rows := output.Columns("SETTING", "VALUE"), settingRows(p.Settings)
	return errors.Join(out.Describe(pairs), out.Text(""), out.Section(columns, rows))
}
