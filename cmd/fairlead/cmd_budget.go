package main

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cmd/fairlead/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func (a *app) budgetCommand() *cobra.Command {
	return group("budget", "Share a provider's rate or a database's connections between tenants",
		`A budget is something downstream that all tenants' jobs use, such as 100 messages a second or
100 connections. No more of it is used in all cells together, and tenants that wait for it take
turns. Managing budgets needs a key with the scope admin.`,
		"  fairlead budget create sms --limit 100/s --operation sms.send\n  fairlead budget list",
		a.budgetCreateCommand(), a.budgetGetCommand(), a.budgetListCommand(),
		a.budgetUpdateCommand(), a.budgetDeleteCommand())
}

// unitsValue is a flag that takes NAME or NAME=UNITS, any number of times.
type unitsValue struct {
	units map[string]int32
	least int32
}

func (v *unitsValue) Type() string   { return "name=units" }
func (v *unitsValue) String() string { return unitsText(v.units) }

func (v *unitsValue) Set(s string) error {
	name, units, err := cell.ParseUnit("", s)
	if err != nil || name == "" || units < v.least {
		return &valueError{
			problem: fmt.Sprintf("it is not a name with 1 to %d units", cell.BudgetUnitsMax),
			remedy:  "write NAME for 1 unit, or NAME=UNITS",
		}
	}
	if _, twice := v.units[name]; twice {
		return &valueError{problem: "it is given twice", remedy: "give each name once"}
	}
	if v.units == nil {
		v.units = map[string]int32{}
	}
	v.units[name] = units
	return nil
}

func unitsText(units map[string]int32) string {
	var all []string
	for _, name := range slices.Sorted(maps.Keys(units)) {
		all = append(all, fmt.Sprintf("%s=%d", output.Safe(name), units[name]))
	}
	return strings.Join(all, " ")
}

// budgetFlags are what budget create and budget update have in common.
type budgetFlags struct {
	limit                    string
	operations, reservations unitsValue
}

func (f *budgetFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.limit, "limit", "",
		"a `rate` such as 100/s or 5000/10m, or what jobs hold while they run: \"100 connections\"")
	cmd.Flags().Var(&f.operations, "operation",
		"`name[=units]`: every job of the operation takes so many, 1 by default; repeated")
	cmd.Flags().Var(&f.reservations, "reservation",
		"`tenant=units` of the limit that it gets whatever others do; repeated")
}

func (a *app) budgetCreateCommand() *cobra.Command {
	f := budgetFlags{operations: unitsValue{least: 1}, reservations: unitsValue{least: 1}}
	cmd := &cobra.Command{
		Use: "create BUDGET --limit LIMIT", Short: "Create a budget",
		Long: `Create bounds what the jobs of all tenants, in all cells, take of something downstream.
A job takes units of it by its operation, or because it was submitted with --budget. Tenants that
wait for it take turns by their weights, and other jobs run meanwhile.`,
		Example: `  fairlead budget create sms --limit 100/s --operation sms.send
  fairlead budget create orders-db --limit 100 --operation report.build=4`,
		Args: arguments(false, "BUDGET"),
		RunE: a.online(roleAdmin, func(cmd *cobra.Command, args []string, s *session) error {
			if f.limit == "" {
				return failure.Usagef(`give --limit 100/s, or --limit "100 connections"`,
					"a budget needs a limit")
			}
			_, err := cell.ParseBudgetLimit("--limit", f.limit)
			if err := errors.Join(cell.CheckID("BUDGET", args[0]), err); err != nil {
				return err
			}
			req := &pb.CreateBudgetRequest{
				Id: args[0], Limit: f.limit,
				Operations: f.operations.units, Reservations: f.reservations.units,
			}
			resp, err := call(cmd.Context(), s, "create the budget "+args[0], s.budgets.CreateBudget, req)
			if err != nil {
				return err
			}
			if len(req.Operations) == 0 {
				defer a.next("fairlead job submit OPERATION --budget %s", args[0])
			} else {
				defer a.next("fairlead budget get %s", args[0])
			}
			return a.describeBudget(s.out, resp.GetBudget())
		}),
	}
	f.add(cmd)
	return cmd
}

func (a *app) budgetUpdateCommand() *cobra.Command {
	var f budgetFlags
	var dryRun bool
	cmd := &cobra.Command{
		Use: "update BUDGET", Short: "Change a budget, also for jobs that wait",
		Long: `Update changes what is given and leaves the rest; 0 units take an operation or a
reservation away. What was used still counts: after a lower limit no job starts until there is room.`,
		Example: `  fairlead budget update sms --limit 200/s --reservation acme=20
  fairlead budget update sms --operation sms.send=0 --operation sms.long=3 --dry-run`,
		Args: arguments(false, "BUDGET"),
		RunE: a.online(roleAdmin, func(cmd *cobra.Command, args []string, s *session) error {
			req := &pb.UpdateBudgetRequest{
				Id: args[0], Limit: given(cmd, "limit", f.limit), DryRun: dryRun,
				Operations: f.operations.units, Reservations: f.reservations.units,
			}
			if req.Limit == nil && len(req.Operations)+len(req.Reservations) == 0 {
				return failure.Usagef("give a flag such as --limit", "there is nothing to change")
			}
			resp, err := call(cmd.Context(), s, "change the budget "+args[0], s.budgets.UpdateBudget, req)
			if err != nil {
				return err
			}
			if dryRun {
				a.sayf("Dry run: nothing was changed.")
			}
			return a.describeBudget(s.out, resp.GetBudget())
		}),
	}
	f.add(cmd)
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "check and show it, and change nothing")
	return cmd
}

func (a *app) budgetGetCommand() *cobra.Command {
	return &cobra.Command{
		Use: "get BUDGET", Short: "Show a budget and how the cells use it",
		Long: `Get shows a budget, each cell's share of it, and what was used and waited there about a
second ago. fairlead apply takes what -o yaml prints.`,
		Example: "  fairlead budget get sms\n  fairlead budget get sms -o yaml",
		Args:    arguments(false, "BUDGET"),
		RunE: a.online(roleAdmin, func(cmd *cobra.Command, args []string, s *session) error {
			req := &pb.GetBudgetRequest{Id: args[0]}
			resp, err := call(cmd.Context(), s, "get the budget "+args[0], s.budgets.GetBudget, req)
			if err != nil {
				return err
			}
			return a.describeBudget(s.out, resp.GetBudget())
		}),
	}
}

func (a *app) budgetListCommand() *cobra.Command {
	var limit int
	cmd := &cobra.Command{
		Use: "list", Short: "List budgets",
		Long:    "List shows the budgets in the order of their ids, with what all cells use of each.",
		Example: "  fairlead budget list\n  fairlead budget list -o wide",
		Args:    arguments(false),
		RunE: a.online(roleAdmin, func(cmd *cobra.Command, _ []string, s *session) error {
			page := func(size int32, token string) ([]*pb.Budget, string, error) {
				req := &pb.ListBudgetsRequest{PageSize: size, PageToken: token}
				resp, err := call(cmd.Context(), s, "list budgets", s.budgets.ListBudgets, req)
				return resp.GetBudgets(), resp.GetNextPageToken(), err
			}
			return writePages(s.out, a.budgetsView(), limit, page)
		}),
	}
	limitFlag(cmd, &limit)
	return cmd
}

func (a *app) budgetDeleteCommand() *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use: "delete BUDGET", Short: "Delete a budget",
		Long: `Delete removes a budget. Jobs that wait for it start as fast as there are slots, and new
jobs that name it are refused.`,
		Example: "  fairlead budget delete sms --yes",
		Args:    arguments(false, "BUDGET"),
		RunE: a.online(roleAdmin, func(cmd *cobra.Command, args []string, s *session) error {
			question := "Delete the budget " + args[0] + ", and let its jobs run without it?"
			if err := a.confirm(cmd.Context(), yes, question); err != nil {
				return err
			}
			req := &pb.DeleteBudgetRequest{Id: args[0]}
			resp, err := call(cmd.Context(), s, "delete the budget "+args[0], s.budgets.DeleteBudget, req)
			if err != nil {
				return err
			}
			if a.sayf("The budget %s is deleted.", args[0]); s.out.Human() {
				return nil
			}
			return s.out.Object(args[0], resp)
		}),
	}
	yesFlag(cmd, &yes)
	return cmd
}

func (a *app) budgetsView() output.View[*pb.Budget] {
	return output.View[*pb.Budget]{
		Columns: output.Columns(
			"BUDGET", "LIMIT", "USED", "JOBS WAITING", "OPERATIONS", "UPDATED", "[RESERVATIONS]",
		),
		Row: func(b *pb.Budget) []string {
			var used, waiting int64
			for _, c := range b.GetCells() {
				used, waiting = used+c.GetUsed(), waiting+c.GetJobsWaiting()
			}
			return []string{
				output.Safe(b.GetId()), output.Safe(b.GetLimit()), decimal(used), decimal(waiting),
				output.Cut(unitsText(b.GetOperations()), 60), output.Age(a.now(), b.GetUpdateTime()),
				unitsText(b.GetReservations()),
			}
		},
		Name: (*pb.Budget).GetId,
	}
}

func (a *app) describeBudget(out *output.Printer, b *pb.Budget) error {
	var rows [][]string
	for _, c := range b.GetCells() {
		row := []string{
			output.Safe(c.GetCell()), decimal(c.GetShare()), decimal(c.GetUsed()),
			decimal(c.GetJobsWaiting()), decimal(c.GetTenantsWaiting()),
			fmt.Sprintf("%d%%", c.GetPacePercent()),
		}
		if c.GetSilent() {
			row = append(row[:2], output.None, output.None, output.None, output.None)
			defer a.sayf("Warning: cell %s does not answer. It goes by the shares that it last heard of.",
				row[0])
		}
		rows = append(rows, row)
	}
	if !out.Human() {
		return out.Object(b.GetId(), b)
	}
	pairs := []output.Pair{
		{Key: "Budget", Value: output.Safe(b.GetId())},
		{Key: "Limit", Value: output.Safe(b.GetLimit())},
		{Key: "Operations", Value: unitsText(b.GetOperations())},
		{Key: "Reservations", Value: unitsText(b.GetReservations())},
		{Key: "Created", Value: a.when(b.GetCreateTime())},
		{Key: "Updated", Value: a.when(b.GetUpdateTime())},
	}
	columns := output.Columns("CELL", "SHARE", "USED", "JOBS WAITING", "TENANTS", "PACE")
	return errors.Join(out.Describe(pairs), section(out, columns, rows))
}
