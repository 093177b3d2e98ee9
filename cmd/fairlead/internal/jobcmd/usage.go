package jobcmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// UsageCommand returns fairlead usage.
func UsageCommand(a *cli.App) *cobra.Command {
	var operation, named, organization string
	ofTenant := a.QueryTenant(func(ctx context.Context, s *cli.Session) error {
		req := &pb.GetUsageRequest{Operation: operation}
		u, err := cli.Call(ctx, s, "get the usage", s.Usage.GetUsage, req)
		if err != nil {
			return err
		}
		return s.Out.Result(u.GetTenant(), u, describeUsage(s.Out, u, operation))
	})
	cmd := a.Command(cli.Spec{
		Use: "usage [TENANT]", Short: "Show a tenant's usage of its rate limits and quotas",
		Long: `Show a tenant's entitlements, what remains of its rate limits, quotas and credit,
which requests were rejected and why, and when its next job will be accepted. TENANT defaults to
the API key's own tenant. --organization adds up the jobs and the last hour's usage of an
organization's tenants in all cells.

Requires an API key with the read, submit, operate or admin scope; --organization requires admin.`,
		Example: "  fairlead usage\n  fairlead usage --operation invoice.export\n" +
			"  fairlead usage acme -o json\n  fairlead usage --organization globex",
		Complete: a.CompleteOne(cli.TenantNames),
		Check: func(cmd *cobra.Command, _ []string) error {
			return cli.NotEmpty(cmd, "tenant", "organization", "operation")
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if !cmd.Flags().Changed("organization") {
				empty := func(id string) bool { return id == "" }
				return ofTenant(cmd, slices.DeleteFunc(append(args, named), empty))
			}
			if len(args) > 0 || named+operation != "" {
				return failure.Usagef("use only one of them",
					"--organization cannot be combined with a tenant or --operation")
			}
			return showOrganizationUsage(a, cmd, organization)
		},
	})
	cmd.Flags().StringVar(&operation, "operation", "",
		"show when the next job of the operation with this `name` will be accepted")
	cmd.Flags().StringVar(&named, "tenant", "", "tenant `id`, as an alternative to the argument")
	cmd.Flags().StringVar(&organization, "organization", "",
		"add up the usage of the tenants of the organization with this `id`")
	return cmd
}

func describeUsage(p *output.Printer, u *pb.GetUsageResponse, operation string) output.Fields {
	unit, credit := cli.UnitOf(u.GetCostUnit()), "none"
	if u.GetCreditMax() > 0 {
		credit = unit.Text(int64(u.GetCreditLeft()*cell.Unit)) + " left of " +
			unit.Text(int64(u.GetCreditMax()*cell.Unit))
	}

	var desc output.Fields
	desc.Line("Tenant", u.GetTenant())
	desc.Line("Next job", nextAcceptText(u, operation))
	desc.Line("Weight", cli.WeightText(u.GetWeight()))
	desc.Line("Limit", unit.Rate(u.GetLimit()))
	desc.Line("Running max", cli.LimitOrNone(u.GetRunningMax(), cli.Decimal))
	desc.Line("Credit", credit)
	if u.GetMoving() {
		desc.Line("Moving", "the latest usage of one class is missing")
	}

	addLimitUsage(&desc, u)
	addClassUsage(&desc, u)
	addLimitHits(p, &desc, u)
	return desc
}

func overflows(l *pb.LimitUsage) bool {
	return l.GetLeft() == 0 && l.GetAction() == tenancy.FormOverflow.Format(tenancy.OverflowSideline)
}

func quotaExhausted(l *pb.LimitUsage) bool {
	return l.GetLeft() == 0 && l.GetQuota() != "" && l.GetAction() == "refuse"
}

func nextAcceptText(u *pb.GetUsageResponse, operation string) string {
	by, at := output.Safe(u.GetLimitedBy()), u.GetNextAcceptTime()
	switch {
	// Without an operation, the response ignores per-operation quotas.
	case u.GetLimitedBy()+operation == "" && slices.ContainsFunc(u.GetLimits(), quotaExhausted):
		return "accepted now, unless its operation's quota is used up"
	case u.GetLimitedBy() == "" && slices.ContainsFunc(u.GetLimits(), overflows):
		return "accepted now; goes to the overflow queue if it counts against an exhausted limit"
	case u.GetLimitedBy() == "":
		return "accepted now"
	case at == nil:
		return "rejected by " + by
	}

	return fmt.Sprintf("accepted in %s, at %s (%s)",
		output.Duration(at.AsTime().Sub(u.GetTime().AsTime())), cli.UTCText(at.AsTime()), by)
}

func addLimitUsage(desc *output.Fields, u *pb.GetUsageResponse) {
	table := desc.Table("LIMIT", "USED", "OF", "LEFT", "RESETS IN", "ON EXCESS", "NOTE")
	for _, l := range u.GetLimits() {
		amount := cli.Decimal
		if form := tenancy.UnitForm(l.GetUnit()); form == tenancy.FormBytes {
			amount = output.Bytes
		} else if form == tenancy.FormCost {
			amount = cli.UnitOf(u.GetCostUnit()).Text
		}

		detail, resets, note := l.GetQuota(), "", ""
		if l.GetRate() > 0 {
			detail = amount(l.GetRate()) + " " + tenancy.PerSeconds(l.GetRateSeconds())
		}
		if d := l.GetResetTime().AsTime().Sub(u.GetTime().AsTime()); d > 0 {
			resets = output.Duration(d)
		}

		if l.GetLeft() == 0 {
			note = "used up"
		} else if l.GetWarning() {
			note = "warning"
		}

		table.Add(l.GetLimit()+" "+cmp.Or(detail, cli.ClassText(l.GetClass())), amount(l.GetUsed()),
			amount(l.GetBound()), amount(l.GetLeft()), output.Text(resets), l.GetAction(),
			output.Text(note))
	}
}

func addClassUsage(desc *output.Fields, u *pb.GetUsageResponse) {
	slotTime := func(s float64) string {
		return output.Duration(time.Duration(s * float64(time.Second)))
	}
	table := desc.Table("CLASS", "WAITING", "RUNNING", "RESERVED", "ENTITLED IN 1H", "USED IN 1H")
	for _, c := range u.GetClasses() {
		table.Add(cli.ClassText(c.GetClass()), c.GetWaiting(), c.GetRunning(),
			cli.UnitOf(u.GetCostUnit()).Rate(c.GetReservation()), slotTime(c.GetEntitled()),
			slotTime(c.GetUsed()))
	}
}

func addLimitHits(p *output.Printer, desc *output.Fields, u *pb.GetUsageResponse) {
	now := u.GetTime().AsTime()
	first := "HITS IN " + strings.ToUpper(output.Age(now, u.GetHitsSince()))
	table := desc.Table(first, "LIMIT", "ACTION", "LAST", "MESSAGE")
	for _, h := range u.GetHits() {
		table.Add(h.GetCount(), h.GetLimit(), h.GetAction(), output.Age(now, h.GetLastTime()),
			cli.FitText(p, h.GetMessage()))
	}
}
