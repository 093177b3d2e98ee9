package simcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/policy"
	"github.com/fairlead/fairlead/cmd/fairlead/config"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/plan"
)

// allocateFlags are the flags of sim allocate.
type allocateFlags struct {
	file, policy         string
	class                *cli.EnumValue
	capacity, operations string
	compare              bool
}

func simAllocateCommand(a *cli.App) *cobra.Command {
	var f allocateFlags
	c := a.Command(cli.Spec{
		Use: "allocate", Short: "Calculate each tenant's fair share of a capacity",
		Long: `Calculate the long-run shares that the scheduler gives to tenants. Each tenant
first gets its reservation, up to its demand. The spare capacity is divided by weight, which gives
the first pass. Capacity that a tenant does not need is then redistributed by weight. If the
reservations exceed the capacity, all of them shrink by the same factor. No server is needed.

The file is YAML or JSON, and amounts are cost units per second. Give a tenant's demand directly,
or as offered operations per second and the cost of each:

  capacity: 12000
  unit: cpu_ms
  tenants:
    - {name: alder, offered: 5400, cost: 1.0, reservation: 3600, weight: 3}
    - {name: birch, demand: 4050, reservation: 3000, weight: 2, limit: 6000}
    - {name: cedar, demand: unlimited, organization: acme}
  organizations:
    - {name: acme, reservation: 1800, weight: 1, limit: 0}

The defaults are weight 1, no reservation and no limit. An organization's reservation must be 0 or
at least the sum of its tenants' reservations. A tenant with weight 0 gets only capacity that no
other tenant wants. Usage above a tenant's reservation counts as borrowed, from its organization's
reservation or from the pool.

With --policy, the settings come from a policy file, as used by "fairlead dev" and "fairlead sim
run". The file in -f then holds only the capacity and the demands. If you omit it, every tenant's
demand is unlimited.`,
		Example: `  fairlead sim allocate -f tenants.yaml
  fairlead sim allocate -f tenants.yaml --capacity 6000 -o json
  fairlead sim allocate -f tenants.yaml --compare --equal-requests 4000
  fairlead sim allocate --policy policy.yaml --class batch --capacity 12000`,
		Local: func(cmd *cobra.Command, _ []string, l *config.Loaded) error {
			return planAllocate(cmd.Context(), a, a.Printer(l), f)
		},
	})
	c.Flags().StringVarP(&f.file, "file", "f", "",
		"`file` with the tenants and the capacity, or - for standard input")
	c.Flags().StringVar(&f.policy, "policy", "",
		"policy `file` with the settings of tenants and organizations")
	f.class = cli.NewEnum("", config.ClassNames())
	c.Flags().Var(f.class, "class",
		"with --policy, the class whose reservations and capacity to use (default: both combined)")
	c.Flags().StringVar(&f.capacity, "capacity", "",
		"capacity to share, in cost `units` per second; overrides the file")
	c.Flags().BoolVar(&f.compare, "compare", false,
		"compare the result with fixed quotas, equal shares and equal request rates")
	c.Flags().StringVar(&f.operations, "equal-requests", "",
		"with --compare, the `operations` per second for each tenant (default: as many as fit the "+
			"capacity)")
	cli.Must(c.MarkFlagFilename("file", "yaml", "yml", "json"))
	cli.Must(c.MarkFlagFilename("policy", "yaml", "yml"))
	return c
}

func planAllocate(ctx context.Context, a *cli.App, p *output.Printer, f allocateFlags) error {
	in, err := planInput(ctx, a, f)
	if err != nil {
		return err
	}

	allocation, err := in.Allocate()
	if err != nil {
		return planErrors(err)
	}

	if f.compare {
		operations, err := parseAmountFlag("--equal-requests", f.operations)
		if err != nil {
			return err
		}
		if err := in.Compare(&allocation, operations); err != nil {
			return planErrors(err)
		}
	} else if f.operations != "" {
		return failure.Usagef("add --compare", "--equal-requests requires --compare")
	}
	return printPlan(p, allocation)
}

// planInput reads the files that the flags name.
func planInput(ctx context.Context, a *cli.App, f allocateFlags) (plan.Input, error) {
	switch {
	case f.file == "" && f.policy == "":
		return plan.Input{}, failure.Usagef("specify a file with -f (- for standard input), or a "+
			"policy with --policy", "no input specified")
	case f.class.Value != "" && f.policy == "":
		return plan.Input{}, failure.Usagef("specify --policy, or omit --class",
			"--class requires --policy")
	}

	var in plan.Input
	if f.file != "" {
		text, err := a.ReadUpTo(ctx, f.file, "the input", plan.BytesMax)
		if err != nil {
			return plan.Input{}, err
		}
		if in, err = plan.Parse(f.file, text, f.policy != ""); err != nil {
			return plan.Input{}, planErrors(err)
		}
	}

	if f.capacity != "" {
		capacity, err := parseAmountFlag("--capacity", f.capacity)
		if err != nil {
			return plan.Input{}, err
		}
		in.Capacity, in.HasCapacity = cell.Rate(capacity), true
	}

	if f.policy == "" {
		return in, nil
	}
	return planFromPolicy(ctx, a, f, in)
}

// planFromPolicy applies the policy's weights, reservations and limits to the tenants.
func planFromPolicy(
	ctx context.Context, a *cli.App, f allocateFlags, demands plan.Input,
) (plan.Input, error) {
	text, err := a.ReadUpTo(ctx, f.policy, "the input", plan.BytesMax)
	if err != nil {
		return plan.Input{}, err
	}

	file, err := policy.Parse(f.policy, text)
	if err != nil {
		return plan.Input{}, planErrors(err)
	}

	all := cell.Classes()
	classes := slices.DeleteFunc(all[:], func(c cell.Class) bool {
		return f.class.Value != "" && f.class.Value != c.String()
	})
	return plan.WithPolicy(file, classes, demands), nil
}

func parseAmountFlag(name, value string) (plan.Micro, error) {
	if value == "" {
		return 0, nil
	}
	m, err := plan.ParseMicro(value)
	if err != nil {
		return 0, failure.Usagef("use a number from 0 to 1000000, in steps of 0.000001",
			"%s is %.40q, which %v", name, value, err)
	}
	return m, nil
}

// planErrors lists all errors in an input.
func planErrors(err error) error {
	lines := strings.Split(err.Error(), "\n")
	p := &failure.Problem{Code: failure.Usage, What: fmt.Sprintf("the input has %d errors",
		len(lines)), Why: strings.Join(lines, "\n"), Err: err}
	if len(lines) == 1 {
		p.What = "the input has an error"
	}
	if one, ok := errors.AsType[*cell.FieldError](err); ok && len(lines) == 1 {
		p.Why, p.Remedy = strings.TrimSuffix(err.Error(), ": "+one.Remedy), one.Remedy
	}
	return p
}

// planResult is the result of a calculation.
type planResult interface {
	Print(p *output.Printer) error
}

func printPlan(p *output.Printer, answer planResult) error {
	if p.Human() {
		return answer.Print(p)
	}
	if p.Format == output.FormatName {
		return failure.Usagef("use table, wide, json or yaml", "this command does not support -o name")
	}
	return p.Value("", answer)
}
