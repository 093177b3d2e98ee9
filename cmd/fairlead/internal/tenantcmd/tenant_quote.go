package tenantcmd

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/cmd/fairlead/config"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/contractview"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// quoteFlags hold the proposed guarantees and the assumptions about the workload.
type quoteFlags struct {
	reservation, load  cli.AmountsValue
	objective          settingFlags
	weight             float64
	organization       string
	placement          placementFlags
	jobTime, floodTime cli.DurationValue
}

func tenantQuoteCommand(a *cli.App) *cobra.Command {
	f := &quoteFlags{
		reservation: cli.NewAmounts("batch=20", config.ClassNames()...),
		load:        cli.NewAmounts("batch=12", config.ClassNames()...),
	}
	var req *pb.QuoteTenantRequest
	cmd := a.AdminCommand(cli.Spec{
		Use:   "quote [TENANT]",
		Short: "Check whether a reservation and SLO can be met, and at what cost",
		Long: `Check whether a reservation and an SLO can be met alongside all existing
commitments. The quote shows the cell to use, whether the cluster could still lose any one cell,
whose share would shrink, and the cost. Nothing is changed. If TENANT exists, the quote is for
changing it; otherwise it is for a new tenant.

The SLO is simulated twice: against the cell's last hour of work, and while all other tenants
flood the cell. The quote lists its assumptions, and flags override each of them. The exit code is
4 if the reservation or the SLO cannot be met.

Requires an API key with the operate scope.`,
		Example: "  fairlead tenant quote --reservation batch=20 --slo batch=95%,1m\n" +
			"  fairlead tenant quote acme --reservation interactive=4 --job-time 200ms\n" +
			"  fairlead tenant quote --reservation batch=6 --require residency=eu --price slot_hour=0.04",
		Complete: a.CompleteOne(cli.TenantNames),
		Flags:    addPriceFlag,
		Check: func(cmd *cobra.Command, args []string) (err error) {
			req, err = f.request(cmd, args)
			return err
		},
		Run: func(ctx context.Context, s *cli.Session) error { return tenantQuote(ctx, s, f, req) },
	})
	flags := cmd.Flags()
	flags.Var(&f.reservation, "reservation",
		"proposed reservation, as `class=slots`; a plain number is for the interactive class")
	flags.Float64Var(&f.weight, "weight", 1, "proposed share of unreserved capacity")
	flags.StringVar(&f.organization, "organization", "",
		"`organization` that the tenant would belong to")
	flags.Var(&f.load, "load",
		"expected average usage, as `class=slots` (default: 80% of the reservation)")
	flags.Var(&f.jobTime, "job-time",
		"run time of the tenant's jobs (default: as recorded, or a tenth of the SLO's target)")
	flags.Var(&f.floodTime, "flood-job-time",
		"run time of other tenants' jobs in the flood (default: their longest in the last hour)")
	f.objective.add(cmd, 1<<tenancy.SettingObjectiveInteractive|1<<tenancy.SettingObjectiveBatch)
	f.placement.add(cmd, true)
	return cmd
}

// request returns the request, or all errors that can be found without a server.
func (f *quoteFlags) request(cmd *cobra.Command, args []string) (*pb.QuoteTenantRequest, error) {
	if len(args)+len(f.reservation.Amounts) == 0 && !cmd.Flags().Changed("slo") {
		return nil, failure.Usagef(
			"specify a reservation or an SLO, such as --reservation batch=20 --slo batch=95%,1m",
			"there is nothing to quote")
	}

	price, errPrice := givenPrice(cmd)
	_, errWeight := cell.ParseWeight("--weight", f.weight)
	errs := []error{errPrice, f.objective.parse(), errWeight, f.placement.check()}
	errs = append(errs, cli.CheckEach("TENANT", args, cli.CheckTenant))
	for _, name := range config.ClassNames() {
		errs = append(errs, cli.CheckRate("--reservation "+name, f.reservation.Amounts[name]),
			cli.CheckRate("--load "+name, f.load.Amounts[name]))
	}

	errs = append(errs, checkJobTime(cmd, "job-time", f.jobTime.Value),
		checkJobTime(cmd, "flood-job-time", f.floodTime.Value))
	req := &pb.QuoteTenantRequest{
		Tenant: cmp.Or(args...), SlotHourMicros: price,
		ReservationInteractive: f.reservation.Get("interactive"),
		ReservationBatch:       f.reservation.Get("batch"),
		Weight:                 cli.IfSet(cmd, "weight", f.weight),
		Organization:           cli.IfSet(cmd, "organization", f.organization),
	}
	return req, errors.Join(errs...)
}

func checkJobTime(cmd *cobra.Command, flag string, d time.Duration) error {
	if !cmd.Flags().Changed(flag) || (d >= time.Millisecond && d <= 24*time.Hour) {
		return nil
	}
	return cell.Invalidf("--"+flag, "specify the run time of one job", "is %s, outside 1ms to 24h",
		d.String())
}

func tenantQuote(
	ctx context.Context, s *cli.Session, f *quoteFlags, req *pb.QuoteTenantRequest,
) error {
	q, err := cli.Call(ctx, s, "get the quote", s.Contracts.QuoteTenant, req)

	// The flags modify the existing rules, which the first response returned.
	if err == nil && f.placement.given(s.Cmd) {
		req.Placement = f.placement.apply(s.Cmd, q.GetTenant().GetPlacement())
		q, err = cli.Call(ctx, s, "get the quote", s.Contracts.QuoteTenant, req)
	}

	if err != nil {
		return err
	}
	if q.Trials, err = rehearse(ctx, s, q, f); err != nil {
		return err
	}

	var feasible bool
	q.Headline, feasible = contractview.Answer(q)
	if err := contractview.Quote(s.Out, q); err != nil {
		return err
	}
	if !feasible {
		return failure.New(failure.Refused, "the reservation or SLO cannot be met")
	}

	suggestQuoteSteps(s.App, s.Cmd, q, f)
	return nil
}

// suggestQuoteSteps prints the commands that would put the quote into effect.
func suggestQuoteSteps(a *cli.App, cmd *cobra.Command, q *pb.QuoteTenantResponse, f *quoteFlags) {
	name, verb := q.GetTenant().GetId(), "create"
	var flags []display.Option
	add := func(flag, value string) {
		// The form with "=" keeps an empty value, which clears a setting.
		flags = append(flags, display.Switch(flag+"="+display.ShellWord(value)))
	}
	same := []string{"reservation", "weight", "organization", "apart", "compute-min", "cell"}
	for _, flag := range same {
		if given := cmd.Flags().Lookup(flag); given.Changed {
			add(flag, given.Value.String())
		}
	}

	for _, objective := range f.objective.flags["slo"].texts {
		add("slo", objective)
	}

	for _, label := range slices.Sorted(maps.Keys(f.placement.require.Labels)) {
		add("require", label+"="+f.placement.require.Labels[label])
	}

	if q.GetExists() {
		verb = "update"
		if f.placement.anywhere {
			flags = append(flags, display.Switch("anywhere"))
		}
	}

	// Placement ignores classes, so it might choose a cell in which the reservation does not fit.
	steer := !q.GetExists() && len(q.GetCells()) > 1 && f.placement.cell == ""
	if steer {
		add("cell", q.GetCell())
	}
	if len(flags) > 0 || !q.GetExists() {
		a.Notef("Next: %s", a.Suggest("tenant "+verb, name, flags))
	}

	if steer {
		a.Notef("Next: %s", a.Suggest("tenant update", name, display.Switch("cell=''")))
	} else if home := q.GetTenant().GetCell(); home != "" && home != q.GetCell() {
		a.Notef("Next: %s", a.Suggest("migrate start", name, display.Flag("to-cell", q.GetCell())))
	}
}
