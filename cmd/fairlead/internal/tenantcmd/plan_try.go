package tenantcmd

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cell/sim/trial"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	"github.com/fairlead/fairlead/proto/timezone"
)

const (
	trialPeriodDefault = 24 * time.Hour
	// trialRowsShown limits the table's rows, unless the format is wide.
	trialRowsShown = 20
)

type planTryFlags struct {
	period     cli.PeriodFlags
	plan, cell string
}

// trialResult is the output of plan try.
type trialResult struct {
	From time.Time `json:"fromTime"`
	trial.Report
	Gaps []string `json:"gaps"`
}

func planTryCommand(a *cli.App) *cobra.Command {
	var f planTryFlags
	cmd := a.AdminCommand(cli.Spec{
		Use: "try [FILE]", Short: "Test new limits against recorded traffic",
		Long: `Replay the flight recorders as if FILE had been applied, and show which tenants'
jobs would have been rejected. Nothing is changed. FILE is a file or directory that "fairlead
apply" accepts. It is optional with --plan, which names a plan in FILE or an existing plan.

The replay tests rate limits, quotas, backlog limits, payload sizes and the budgets that a plan
allows, and treats observed limits as enforced. It also shows how long finished jobs would have
waited for budgets. It covers only jobs that were accepted, and assumes that a rejected job is not
resubmitted. Of the resources that handlers report, it tests only quotas of tokens.

Requires an API key with the admin and operate scopes.`,
		Example: "  fairlead plan try plans.yaml --since 24h\n" +
			"  fairlead plan try --plan free --since 7d -o json",
		Complete: cli.CompleteWordsAndFiles(),
		Check: func(cmd *cobra.Command, _ []string) error {
			return cli.NotEmpty(cmd, "plan", "cell")
		},
		Run: func(ctx context.Context, s *cli.Session) error {
			if len(s.Args) == 0 && f.plan == "" {
				return failure.Usagef("specify a FILE, --plan NAME or both", "no limits to test")
			}
			r, err := tryPlans(ctx, s, s.Args, &f)
			if err != nil {
				return err
			}
			if f.plan == "" && r.Jobs > 0 && len(r.Hit)+len(r.Delayed) == 0 {
				defer s.Notef("A plan applies only to its own tenants. Use --plan NAME to test " +
					"it on all tenants.")
			}
			return printTrial(s, r)
		},
	})
	f.period.Add(cmd,
		"start of the replay: a `time`, a date or a duration ago, such as 7d (default: 24h before "+
			"the end)")
	cmd.Flags().StringVar(&f.plan, "plan", "",
		"replay as if every tenant had only the plan with this `name`")
	cli.CellFlag(cmd, &f.cell, "replay only this `cell`")
	return cmd
}

func tryPlans(
	ctx context.Context, s *cli.Session, paths []string, f *planTryFlags,
) (*trialResult, error) {
	from, to, err := f.period.Bounds(s.Now())
	if err != nil {
		return nil, err
	}

	end := cmp.Or(cli.InstantOrZero(to), cell.InstantOf(s.Now()))
	span := trialSpan{
		from: cmp.Or(cli.InstantOrZero(from), end.Add(-trialPeriodDefault)),
		to:   cmp.Or(cli.InstantOrZero(to), math.MaxInt64),
	}
	proposal, err := proposed(ctx, s, paths...)
	if err != nil {
		return nil, err
	}

	budgets, err := proposal.budgets(ctx, s)
	if err != nil {
		return nil, err
	}

	policies, err := triedPolicies(proposal, tenancy.PlanID(f.plan))
	if err != nil {
		return nil, err
	}

	span.since = span.from
	for _, p := range policies {
		span.since = min(span.since, span.from.Add(-trial.WarmUp(&p)))
	}

	cells, err := cli.ActiveCells(ctx, s, f.cell)
	if err != nil {
		return nil, err
	}

	t := trial.New(trial.Config{
		From: span.from, Policies: policies, Zones: timezone.FindStored, Budgets: budgets,
	})
	gaps, err := replayRecorders(ctx, s, cells, span, t)
	return &trialResult{From: span.from.Time(), Report: t.Report(), Gaps: gaps}, err
}

// triedPolicies returns the policy that each tenant would have with the files applied, or with only
// the given plan.
func triedPolicies(p proposal, only tenancy.PlanID) (map[cell.TenantID]tenancy.TenantPolicy, error) {
	if only == "" {
		return p.tenants, nil
	}
	policy, ok := p.plans[only]
	if !ok {
		return nil, failure.Usagef(fmt.Sprintf("specify one of %q", slices.Sorted(maps.Keys(p.plans))),
			"there is no plan %q", only)
	}
	for id := range p.tenants {
		p.tenants[id] = policy
	}
	return p.tenants, nil
}

func printTrial(s *cli.Session, r *trialResult) error {
	for _, gap := range r.Gaps[:min(len(r.Gaps), cli.GapsShown)] {
		s.Notef("Warning: %s.", gap)
	}

	if len(r.Untried) > 0 {
		s.Notef("Not tested, because the flight recorder lacks the data: %s.",
			strings.Join(r.Untried, ", "))
	}
	if s.Out.Format == output.FormatName { // a trial has no name
		s.Out.Format = output.FormatJSON
	}

	hit, delays := r.Hit, r.Delayed
	if s.Out.Format == output.FormatTable {
		hit, delays = hit[:min(len(hit), trialRowsShown)], delays[:min(len(delays), trialRowsShown)]
	}
	if more := len(r.Hit) - len(hit); more > 0 {
		defer s.Notef("Use -o wide to list %d more tenants.", more)
	}

	var desc output.Fields
	table := desc.Table("TENANT", "JOBS", "REJECTED", "OVERFLOWED", "BY", "FIRST", "LAST")
	for _, o := range hit {
		var limits []string
		for _, name := range slices.Sorted(maps.Keys(o.Limits)) {
			limits = append(limits, name+" "+cli.Decimal(o.Limits[name]))
		}
		table.Add(string(o.Tenant), o.Jobs, o.Refused, o.Sidelined, strings.Join(limits, ", "),
			cli.UTCText(o.First), cli.UTCText(o.Last))
	}

	table = desc.Table("TENANT", "BUDGETED JOBS", "DELAYED", "LONGEST WAIT", "NEVER STARTED")
	for _, d := range delays {
		longest := time.Duration(d.LongestSeconds) * time.Second
		table.Add(string(d.Tenant), d.Jobs, d.Delayed, cell.FormatDuration(longest), d.Stuck)
	}
	return s.Out.Result("", r, output.Text(trialSummary(r)), desc)
}

func trialSummary(r *trialResult) string {
	if r.Jobs == 0 {
		return "No jobs were recorded in the period starting at " + cli.UTCText(r.From) + "."
	}

	text := fmt.Sprintf("Replayed %s of %s, starting at %s.\nThe limits would have rejected ",
		display.Plural(r.Jobs, "job"), display.Plural(r.Tenants, "tenant"), cli.UTCText(r.From))
	if r.Refused == 0 {
		text += "nobody."
	} else {
		worst := r.Hit[0]
		text += fmt.Sprintf("%s, %s; most affected: %s, %d of %s.", display.Plural(r.TenantsRefused, "tenant"),
			display.Plural(r.Refused, "job"), output.Safe(string(worst.Tenant)), worst.Refused,
			display.Plural(worst.Jobs, "job"))
	}

	if n := int64(len(r.Delayed)); n > 0 {
		text += "\nBudgets would have delayed jobs of " + display.Plural(n, "tenant") + "."
	}
	if r.Sidelined > 0 {
		text += fmt.Sprintf("\nThey would have sent %s of %s to the overflow queue.",
			display.Plural(r.Sidelined, "job"), display.Plural(r.TenantsSidelined, "tenant"))
	}
	return text
}
