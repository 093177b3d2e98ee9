package tenantcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
	"github.com/fairlead/fairlead/proto/wire"
)

// TenantCommand returns fairlead tenant.
func TenantCommand(a *cli.App) *cobra.Command {
	return cli.Group("tenant", "Manage tenants and their limits",
		`A tenant is the unit of isolation, usually one of your customers. Each tenant has its own
queues, fair share, rate limits and quotas. To see why its jobs wait, run "fairlead explain TENANT".

Most of these commands require an API key with the admin scope.`,
		"  fairlead tenant create acme --weight 2\n  fairlead tenant list\n  fairlead tenant get acme",
		tenantCreateCommand(a), tenantListCommand(a), tenantGetCommand(a), tenantUpdateCommand(a),
		cli.Hidden(tenantExplainCommand(a)),
		tenantPauseCommand(a), tenantResumeCommand(a),
		tenantContractCommand(a), tenantQuoteCommand(a),
		tenantExportCommand(a), tenantDeleteCommand(a), tenantReceiptCommand(a))
}

// tenantFlags are the flags shared by tenant create and tenant update. A flag that was not given is
// nil in the request.
type tenantFlags struct {
	shareFlags

	organization string
	placement    placementFlags
}

func (f *tenantFlags) add(cmd *cobra.Command, updates bool) {
	orderSections(cmd)
	f.ofTenant = true
	f.shareFlags.add(cmd, tenancy.AllSettings)
	cli.AddFlags(cmd, generalSection, func() {
		cmd.Flags().StringVar(&f.organization, "organization", "",
			"`id` of the tenant's organization; empty for none")
	})
	cli.AddFlags(cmd, "Placement flags", func() { f.placement.add(cmd, updates) })
}

// check parses the settings, and returns all errors that can be found without a server.
func (f *tenantFlags) check() error {
	errs := []error{f.shareFlags.check(), f.placement.check()}
	for _, quota := range f.flags["quota"].texts { // the table would read it as no quotas
		errs = append(errs, cli.InvalidIf(strings.TrimSpace(quota) == "", "--quota",
			"specify a quota such as 100/day, or none", "is %q", quota))
	}
	errs = append(errs, cli.CheckOptional("--organization", f.organization, cli.CheckTenant))
	return errors.Join(errs...)
}

// createRequest lists the given settings as overrides, because its fields cannot distinguish 0 from
// unset.
func (f *tenantFlags) createRequest(cmd *cobra.Command, id string) *pb.CreateTenantRequest {
	u := f.updateRequest(cmd, id)
	req := &pb.CreateTenantRequest{
		Id: id, DisplayName: f.displayName, Organization: f.organization,
		Plan: f.plan, Overrides: f.given.Names(),
		Weight: u.Weight, Limit: u.GetLimit(), Credit: u.GetCredit(), Starts: u.GetStarts(),
		ReservationInteractive: u.GetReservationInteractive(),
		ReservationBatch:       u.GetReservationBatch(), RunningMax: u.GetRunningMax(),
		BacklogJobsMax: u.GetBacklogJobsMax(), BacklogBytesMax: u.GetBacklogBytesMax(),
		Terms: u.GetTerms(), Quotas: u.GetQuotas().GetQuotas(),
	}
	f.fillTexts(req)
	if f.placement.given(cmd) {
		req.Placement = f.placement.apply(cmd, nil)
	}
	return req
}

// updateRequest builds the request without the placement rules. The caller sets those, because it
// must first fetch the existing rules.
func (f *tenantFlags) updateRequest(cmd *cobra.Command, id string) *pb.UpdateTenantRequest {
	p := &f.policy
	req := &pb.UpdateTenantRequest{
		Id: id, DisplayName: cli.IfSet(cmd, "display-name", f.displayName),
		Organization: cli.IfSet(cmd, "organization", f.organization),
		Plan:         cli.IfSet(cmd, "plan", f.plan), Inherit: f.inherit,

		Weight:                 f.ifGiven(tenancy.SettingWeight, p.Weight.Float()),
		ReservationInteractive: f.reservation(tenancy.SettingReservationInteractive),
		ReservationBatch:       f.reservation(tenancy.SettingReservationBatch),
		Limit:                  f.ifGiven(tenancy.SettingLimit, p.Limit.Float()),
		RunningMax:             f.ifGiven(tenancy.SettingRunningMax, p.RunningMax),
		BacklogJobsMax:         f.ifGiven(tenancy.SettingBacklogJobsMax, p.BacklogJobsMax),
		BacklogBytesMax:        f.ifGiven(tenancy.SettingBacklogBytesMax, p.BacklogBytesMax),
		Terms:                  f.terms(),
	}
	if c := p.Credit; f.given.Has(tenancy.SettingCredit) {
		req.Credit = &pb.Credit{
			Max: float64(c.Max) / cell.Unit, Refill: c.Refill.Float(), Extra: c.Extra.Float(),
		}
	}
	if f.given.Has(tenancy.SettingStarts) {
		req.Starts = &pb.StartRate{Jobs: p.Starts.Jobs, Per: wire.Duration(p.Starts.Per)}
	}
	if f.given.Has(tenancy.SettingQuotas) {
		req.Quotas = &pb.QuotaList{Quotas: p.Quotas.Texts()}
	}
	f.fillTexts(req)
	return req
}

// fillTexts copies the given text settings into a request that creates or updates a tenant.
func (f *tenantFlags) fillTexts(req proto.Message) {
	for _, t := range f.policy.TextSettings() {
		if f.given.Has(t.Setting) {
			wire.SetText(req, t, t.Setting.Format(&f.policy))
		}
	}
}

func tenantCreateCommand(a *cli.App) *cobra.Command {
	var f tenantFlags
	cmd := a.AdminCommand(cli.Spec{
		Use: "create TENANT", Short: "Create a tenant",
		Common: commonSettingFlags,
		Long: `Create a tenant. Its id is your own name for the customer: up to 128 bytes of text,
such as auth0|5f7c or ops@acme.com. The id cannot be changed. Ids must be in Unicode form NFC and
are case-sensitive; the command warns if an id differs from another only in case. Without --plan,
the tenant gets the default plan, if there is one.

Reservations, compute limits and credits use the cell's cost unit, which is slot time by default:
a reservation of 2 means two slots at all times. Other tenants can use an idle reservation.
Borrowing another tenant's idle capacity does not count against the borrower's own reservation.`,
		Example: "  fairlead tenant create acme\n" +
			"  fairlead tenant create 'auth0|5f7c' --plan free\n" +
			"  fairlead tenant create globex --display-name 'Globex Inc.' --submit-rate 10/s --quota " +
			"100/day\n" +
			"  fairlead tenant create alder --organization acme --reservation interactive=1,batch=2.5 " +
			"--compute-limit 6\n" +
			"  fairlead tenant create birch --running-max 40 --starts 2/120s --credit " +
			"max=600,refill=0.1,extra=2\n" +
			"  fairlead tenant create cedar --require residency=eu --apart cedar-group --compute-min 4",
		Check: func(_ *cobra.Command, args []string) error {
			return errors.Join(cli.CheckTenant("TENANT", args[0]), f.check())
		},
		Run: func(ctx context.Context, s *cli.Session) error {
			resp, err := cli.Do(ctx, s, s.Tenants.CreateTenant, f.createRequest(s.Cmd, s.Arg))
			if failed, ok := errors.AsType[*failure.Call](err); ok && unplaced(err) {
				failed.Doing = "place the tenant " + s.Arg + " in a cell"
				failed.Remedy = "do not create it again; see why no cell can take it with: " +
					display.Command("placement explain", s.Arg, failed.Flags)
			}
			if err != nil {
				return err
			}
			noteWarnings(a, resp.GetWarnings())
			warnOfReservation(a, resp.GetTenant(), resp.GetTenant().GetCell(), resp.GetWarnings())
			if err := printChangedTenant(s, resp.GetTenant()); err != nil {
				return err
			}
			s.HintCommand("key create", display.Flag("tenant", s.Arg),
				display.Flag("scope", "submit,read"))
			return nil
		},
	})
	f.add(cmd, false)
	return cmd
}

// printChangedTenant prints the result of a change. The provision scope receives only the id and
// the plan, and the full view would present the missing settings as zero.
func printChangedTenant(s *cli.Session, t *pb.Tenant) error {
	if !proto.Equal(t, &pb.Tenant{Kind: t.GetKind(), Id: t.GetId(), Plan: t.GetPlan()}) {
		return tenantView(s).Print(s.Out, t)
	}

	var fields output.Fields
	fields.Line("Tenant", t.GetId())
	fields.Line("Plan", t.GetPlan())
	return s.Out.Result(t.GetId(), t, fields)
}

// unplaced reports whether a tenant was saved, but no cell can take it.
func unplaced(err error) bool { return rejection.From(err).GetReason() == rejection.ReasonUnplaced }

func tenantUpdateCommand(a *cli.App) *cobra.Command {
	var f tenantFlags
	cmd := a.AdminCommand(cli.Spec{
		Use: "update TENANT", Short: "Update a tenant's settings and limits",
		Common: commonSettingFlags,
		Long: `Change the specified settings of a tenant. The change also applies to waiting
jobs. New placement rules affect future placement decisions and do not move the tenant.`,
		Example: `  fairlead tenant update acme --submit-rate 10/s --quota 100/day
  fairlead tenant update acme --weight 4
  fairlead tenant update acme --reservation batch=3 --compute-limit 0
  fairlead tenant update acme --plan standard --inherit all
  fairlead tenant update acme --require residency=eu`,
		Check: func(cmd *cobra.Command, args []string) error {
			if err := errors.Join(cli.CheckTenant("TENANT", args[0]), f.check()); err != nil {
				return err
			}
			req := f.updateRequest(cmd, args[0])
			if proto.Equal(req, &pb.UpdateTenantRequest{Id: args[0]}) && !f.placement.given(cmd) {
				return noChanges(cmd)
			}
			return nil
		},
		Run: func(ctx context.Context, s *cli.Session) error {
			req := f.updateRequest(s.Cmd, s.Arg)
			if f.placement.given(s.Cmd) {
				was, err := cli.Call(ctx, s, "get the tenant "+s.Arg, s.Tenants.GetTenant,
					&pb.GetTenantRequest{Id: s.Arg})
				if err != nil {
					return err
				}
				req.Placement = f.placement.apply(s.Cmd, was.GetTenant().GetPlacement())
			}

			resp, err := cli.Do(ctx, s, s.Tenants.UpdateTenant, req)
			if err != nil {
				return err
			}
			if plan := resp.GetTenant().GetPlan(); plan != "" && s.Given("quota") {
				s.Notef("The quotas of plan %s no longer apply to this tenant. Use --inherit "+
					"quotas to restore them.", output.Safe(plan))
			}

			noteWarnings(a, resp.GetWarnings())
			if s.Given("reservation") || s.Given("plan") {
				warnOfReservation(a, resp.GetTenant(), resp.GetTenant().GetCell(), resp.GetWarnings())
			}
			return printChangedTenant(s, resp.GetTenant())
		},
	})
	f.add(cmd, true)
	return cmd
}

// noChanges returns the error for an update without any of the flags that change a setting.
func noChanges(cmd *cobra.Command) error {
	var names []string
	for _, section := range cli.Sections(cmd, cli.FlagSections) {
		if section.Title != cli.CommonFlags {
			names = append(names, section.Names...)
		}
	}
	return failure.Usagef("specify one of --"+strings.Join(names, ", --"), "no changes specified")
}

func tenantGetCommand(a *cli.App) *cobra.Command {
	return a.AdminCommand(cli.Spec{
		Use: "get TENANT", Short: "Show a tenant",
		Long:    "Show a tenant's settings and limits.",
		Example: "  fairlead tenant get acme\n  fairlead tenant get acme -o json",
		Run: func(ctx context.Context, s *cli.Session) error {
			resp, err := cli.Do(ctx, s, s.Tenants.GetTenant, &pb.GetTenantRequest{Id: s.Arg})
			if err != nil {
				return err
			}

			var desc output.Fields
			if s.Out.Human() {
				tenantView(s).Fields(resp.GetTenant(), &desc)
				addRetention(ctx, s, &desc)
			}
			return s.Out.Result(resp.GetTenant().GetId(), resp.GetTenant(), desc)
		},
	})
}

func tenantListCommand(a *cli.App) *cobra.Command {
	var organization, plan string
	cmd := a.AdminCommand(cli.Spec{
		Use: "list", Short: "List tenants",
		Long:    "List tenants by id.",
		Example: "  fairlead tenant list\n  fairlead tenant list --organization acme -o wide",
		Limit:   true,
		Check: func(cmd *cobra.Command, _ []string) error {
			return cmp.Or(cli.CheckGiven(cmd, "organization", cli.CheckTenant),
				cli.CheckGiven(cmd, "plan", cell.CheckID))
		},
		Run: func(ctx context.Context, s *cli.Session) error {
			req := &pb.ListTenantsRequest{Organization: organization, Plan: plan}
			return cli.List(ctx, s, "list tenants", s.Tenants.ListTenants, req,
				(*pb.ListTenantsResponse).GetTenants, tenantView(s))
		},
	})
	cmd.Flags().StringVar(&organization, "organization", "",
		"only tenants in the organization with this `id`")
	cmd.Flags().StringVar(&plan, "plan", "", "only tenants on the plan with this `id`")
	return cmd
}

func tenantView(s *cli.Session) output.View[*pb.Tenant] {
	return output.NewView((*pb.Tenant).GetId, func(t *pb.Tenant, f *output.Fields) {
		unit := s.ShareUnit(t.GetCell(), t)
		f.Add("Tenant", t.GetId())
		f.Column("NAME", output.Cut(output.Safe(t.GetDisplayName()), 40))
		f.Line("Name", t.GetDisplayName())
		f.Line("Plan", t.GetPlan())
		f.Add("Organization", t.GetOrganization())
		f.Add("Weight", cli.WeightText(t.GetWeight()))
		f.Add("Reservation", unit.Reservation(t.GetReservationInteractive(),
			t.GetReservationBatch()))
		f.Add("Limit", unit.Rate(t.GetLimit()))
		f.Add("[Credit]", creditText(t.GetCredit()))
		f.Column("[RUNNING MAX]", cli.LimitOrNone(t.GetRunningMax(), cli.Decimal))
		f.Line("Running max", cli.LimitOrNone(t.GetRunningMax(), withUnit("jobs at a time")))
		f.Column("[STARTS]", startsText(t.GetStarts()))
		f.Line("Start rate max", startsText(t.GetStarts()))
		f.Column("[BACKLOG MAX]", limitOrDefault(t.GetBacklogJobsMax(), cli.Decimal))
		f.Line("Backlog max", limitOrDefault(t.GetBacklogJobsMax(), withUnit("jobs")))
		f.Column("[BYTES MAX]", limitOrDefault(t.GetBacklogBytesMax(), output.Bytes))
		f.Line("Backlog bytes max", limitOrDefault(t.GetBacklogBytesMax(), output.Bytes))
		if id := t.GetMasterKey(); id != "" {
			f.Line("Encrypted", "under master key "+id)
		}

		addPauses(s.App, f, t.GetPauses())
		f.Column("[TERMS]", output.Text(termsText(t.GetTerms())))
		addTerms(f, t.GetTerms(), s.Out.Wide())

		for _, quota := range t.GetQuotas() {
			f.Line("Quota", quota)
		}

		addTexts(f, t)
		f.Add("Cell", t.GetCell())
		f.Add("[Placement]", rulesText(t.GetPlacement()))
		f.Column("AGE", s.Age(t.GetCreateTime()))
		f.Column("PAUSED", cli.PausedText(ownPauses(t)))
		f.Column("[UPDATED]", s.Age(t.GetUpdateTime()))
		f.Column("PLAN", t.GetPlan())
		f.Line("Created", s.TimeWithAge(t.GetCreateTime()))
		f.Line("Updated", s.TimeWithAge(t.GetUpdateTime()))
		addSettingSources(f, t)
	})
}

func withUnit(unit string) func(int64) string {
	return func(n int64) string { return cli.Decimal(n) + " " + unit }
}

func creditText(c *pb.Credit) string {
	if c == nil {
		return "none"
	}
	return fmt.Sprintf("%s, spent at %s/s, refilled at %s/s", cli.NumberText(c.GetMax()),
		cli.NumberText(c.GetExtra()), cli.NumberText(c.GetRefill()))
}

func startsText(s *pb.StartRate) string {
	if s == nil {
		return "none"
	}
	return cli.Decimal(s.GetJobs()) + " in " + output.ProtoDuration(s.GetPer())
}

// limitOrDefault formats a limit. 0 means the cell's default.
func limitOrDefault(n int64, form func(int64) string) string {
	if n == 0 {
		return "default"
	}
	return form(n)
}
