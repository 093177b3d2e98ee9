package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/placement"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func cellCommand(a *cli.App) *cobra.Command {
	return cli.Group("cell", "Create, drain and remove cells",
		`A cell is a self-contained unit of limited size that stores and schedules the jobs of its
tenants. It keeps running them if the rest of the cluster fails.

Reading, cordoning, draining and evacuating require an API key with the operate scope. The other
commands require the admin scope.`,
		"  fairlead cell create cell-b --replicas 3 --label zone=b --capacity-compute 100 --capacity-jobs 100000\n"+
			"  fairlead cell list\n"+
			"  fairlead cell drain cell-b --wait",
		cellCreateCommand(a), cellListCommand(a), cellGetCommand(a), cellUpdateCommand(a),
		cellCordonCommand(a, false), cellCordonCommand(a, true),
		cellDrainCommand(a), cellUndrainCommand(a), cellEvacuateCommand(a), cellDeleteCommand(a),
		cellAbandonCommand(a))
}

func cellKinds() []string { return []string{"pooled", "dedicated"} }

// cellFlags are the flags shared by cell create and cell update.
type cellFlags struct {
	kind        *cli.EnumValue
	replicas    int
	labels      cli.LabelsValue
	noLabels    bool
	fromStandby bool
	capacity    cli.CapacityFlags
	groups      int32
	shardSize   int32
}

func (f *cellFlags) add(cmd *cobra.Command) {
	f.labels.Example = "--label zone=b"
	flags := cmd.Flags()
	flags.Var(&f.labels, "label",
		"`name=value` that placement rules can require and floating workers must have; repeatable")
	f.capacity.Add(cmd)
	flags.Int32Var(&f.groups, "worker-groups", 0,
		"number of worker `groups` for shuffle sharding, at most 64; 0 disables it")
	flags.Int32Var(&f.shardSize, "hand", 0, "shuffle shard size: the number of worker `groups` per tenant")
}

// check returns all errors that can be found without a server.
func (f *cellFlags) check(cmd *cobra.Command) error {
	errs := []error{cli.CheckLabels("--label", f.labels.Labels), f.capacity.Check()}
	if f.groups < 0 || f.groups > cell.WorkerGroupsMax {
		errs = append(errs, cell.Invalidf("--worker-groups", "use a number in that range",
			"is %d, outside 0 to %d", f.groups, cell.WorkerGroupsMax))
	}
	most := int32(cell.WorkerGroupsMax)
	if cmd.Flags().Changed("worker-groups") {
		most = f.groups
	}
	if f.shardSize < 0 || f.shardSize > most {
		errs = append(errs,
			cell.Invalidf("--hand", "use at most the number of worker groups",
				"is %d, outside 0 to %d", f.shardSize, most))
	}
	if f.replicas != 1 && f.replicas != 3 {
		errs = append(errs, cell.Invalidf("--replicas",
			"use 1, or 3 to survive the loss of a machine",
			"is %d", f.replicas))
	}
	return errors.Join(errs...)
}

// noteWorkerLabels says which labels floating workers need to serve c. Workers without them run
// normally until a second cell exists, so the requirement is easy to miss.
func noteWorkerLabels(a *cli.App, c *fairleadv1.Cell) {
	var labels []placement.Label
	for _, key := range slices.Sorted(maps.Keys(c.GetLabels())) {
		labels = append(labels, placement.Label{Key: key, Value: c.GetLabels()[key]})
	}
	if required := placement.WorkerLabels(labels); len(required) > 0 {
		a.Notef("In a cluster of several cells, floating workers serve %s only if they have the labels %s.",
			c.GetName(), strings.Join(required, ", "))
	}
}

func cellCreateCommand(a *cli.App) *cobra.Command {
	f := cellFlags{kind: cli.NewEnum("pooled", cellKinds())}
	cmd := &cobra.Command{
		Use: "create CELL", Short: "Create a cell",
		Long: `Create a cell. It stays in the forming phase until one agent per replica has
registered. The control plane then starts the cell's log and places tenants in it. A cell cannot
be renamed.`,
		Example: `  fairlead cell create cell-b
  fairlead cell create cell-c --from-standby
  fairlead cell create cell-eu-1 --replicas 3 --label residency=eu --label zone=a --capacity-compute 100 --capacity-jobs 100000
  fairlead cell create whale-1 --kind dedicated --capacity-compute 400 --worker-groups 8 --hand 2`,
		Args: cli.Arguments(false, "CELL"),
		PreRunE: func(cmd *cobra.Command, args []string) error {
			_, err := cell.ParseCellID("CELL", args[0])
			return errors.Join(err, f.check(cmd))
		},
		RunE: a.WithSession(cli.RoleAdmin, func(cmd *cobra.Command, args []string, s *cli.Session) error {
			req := &fairleadv1.CreateCellRequest{
				Name: args[0], Kind: fairleadv1.CellKind(1 + slices.Index(cellKinds(), f.kind.Value)),
				Replicas: int32(f.replicas), Labels: f.labels.Labels,
				WorkerGroups: f.groups, Hand: f.shardSize,
			}
			if f.capacity.Given(cmd) {
				req.Capacity = f.capacity.Apply(cmd, nil)
			}
			req.FromStandby = f.fromStandby
			if f.fromStandby && !cmd.Flags().Changed("replicas") {
				req.Replicas = 3
			}
			resp, err := cli.Call(cmd.Context(), s, "create the cell "+args[0], s.Cells.CreateCell, req)
			if err != nil {
				return err
			}
			noteWorkerLabels(a, resp.GetCell())
			if f.fromStandby {
				a.Hintf("the cell opens in a few seconds: %s", display.Command("cell get", args[0]))
			} else {
				a.Hintf("for each agent that has no certificate, run: %s",
					display.Command("cluster token --role cell", display.Flag("cell", args[0])))
			}
			return printCell(a, s.Out, resp.GetCell())
		}),
	}
	cmd.Flags().Var(f.kind, "kind",
		"pooled for many tenants, or dedicated for one tenant or organization")
	cmd.Flags().BoolVar(&f.fromStandby, "from-standby", false,
		"form the cell from running standbys, with 3 replicas unless --replicas is given")
	cmd.Flags().IntVar(&f.replicas, "replicas", 1, "number of `replicas`: 1 or 3")
	f.add(cmd)
	return cmd
}

func cellUpdateCommand(a *cli.App) *cobra.Command {
	f := cellFlags{replicas: 1}
	cmd := &cobra.Command{
		Use: "update CELL", Short: "Update a cell's capacity, labels or worker groups",
		Long: `Change the specified settings of a cell. --label replaces all labels, and
--no-labels removes them. The change affects future placement decisions and does not move any
tenant.`,
		Example: "  fairlead cell update cell-b --capacity-compute 200\n" +
			"  fairlead cell update cell-b --label zone=b --label residency=eu\n" +
			"  fairlead cell update cell-b --worker-groups 0 --hand 0",
		Args: cli.Arguments(false, "CELL"),
		PreRunE: func(cmd *cobra.Command, args []string) error {
			_, err := cell.ParseCellID("CELL", args[0])
			if err := errors.Join(err, f.check(cmd), cli.Exclusive(cmd, "label", "no-labels")); err != nil {
				return err
			}
			if !slices.ContainsFunc(append(cli.CapacityFlagNames(),
				"label", "no-labels", "worker-groups", "hand"), cmd.Flags().Changed) {
				return failure.Usagef("specify one of --label, --no-labels, --capacity-compute, "+
					"--capacity-jobs, --capacity-bytes, --worker-groups, --hand", "no changes specified")
			}
			return nil
		},
		RunE: a.WithSession(cli.RoleAdmin, func(cmd *cobra.Command, args []string, s *cli.Session) error {
			req := &fairleadv1.UpdateCellRequest{
				Name: args[0], Labels: f.labels.Labels, SetLabels: cmd.Flags().Changed("label") || f.noLabels,
				WorkerGroups: cli.IfSet(cmd, "worker-groups", f.groups), Hand: cli.IfSet(cmd, "hand", f.shardSize),
			}
			if f.capacity.Given(cmd) {
				was, err := cli.Call(cmd.Context(), s, "get the cell "+args[0], s.Cells.GetCell,
					&fairleadv1.GetCellRequest{Name: args[0]})
				if err != nil {
					return err
				}
				req.Capacity = f.capacity.Apply(cmd, was.GetCell().GetCapacity())
			}
			resp, err := cli.Call(cmd.Context(), s, "update the cell "+args[0], s.Cells.UpdateCell, req)
			if err != nil {
				return err
			}
			if cmd.Flags().Changed("label") {
				noteWorkerLabels(a, resp.GetCell())
			}
			a.Hintf("fairlead placement plan")
			return printCell(a, s.Out, resp.GetCell())
		}),
	}
	f.add(cmd)
	cmd.Flags().BoolVar(&f.noLabels, "no-labels", false, "remove all labels")
	return cmd
}

func cellListCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List cells with their load",
		Long: `List every cell with its phase, leader, number of tenants and load. REPLICAS
compares the replicas that the control plane has heard from in the last 10 seconds with the
configured number. A cell without a leader neither accepts nor starts jobs.`,
		Example: "  fairlead cell list\n  fairlead cell list -o wide\n  fairlead cell list -o name",
		Args:    cli.Arguments(false),
		RunE: a.WithSession(cli.RoleAdmin, func(cmd *cobra.Command, _ []string, s *cli.Session) error {
			resp, err := cli.Call(cmd.Context(), s, "list cells", s.Cells.ListCells, &fairleadv1.ListCellsRequest{})
			if err != nil {
				return err
			}
			return output.WriteList(s.Out, cellView(a), resp.GetCells())
		}),
	}
}

func kindText(c *fairleadv1.Cell) string {
	kind := output.Enum(c.GetKind(), "CELL_KIND_")
	switch {
	case c.GetSpare():
		return kind + " (spare)"
	case c.GetClaimedBy() != "":
		return kind + " (" + output.Safe(c.GetClaimedBy()) + ")"
	default:
		return kind
	}
}

func cellView(a *cli.App) output.View[*fairleadv1.Cell] {
	return output.View[*fairleadv1.Cell]{
		Columns: output.Columns(
			"CELL", "KIND", "PHASE", "REPLICAS", "LEADER", "TENANTS", "USED", "[LOAD]",
			"[CAPACITY]", "LABELS", "SEEN", "[AGE]",
		),
		Row: func(c *fairleadv1.Cell) []string {
			return []string{
				output.Safe(c.GetName()), kindText(c), cli.PhaseText(c),
				fmt.Sprintf("%d/%d", len(c.GetVoters())-len(c.GetSilentVoters()), c.GetReplicas()),
				output.Safe(c.GetLeader()), cli.Decimal(c.GetTenants()),
				usedText(c.GetLoad(), capacityOf(c)), cli.LoadText(c.GetLoad()), capacityText(c),
				output.Cut(cli.LabelsText(c.GetLabels()), cli.LabelsWidth),
				output.Age(a.Now(), c.GetLastSeen()), output.Age(a.Now(), c.GetCreateTime()),
			}
		},
		Name: (*fairleadv1.Cell).GetName,
	}
}

// capacityOf returns a cell's capacity, with the measured compute if it declares none.
func capacityOf(c *fairleadv1.Cell) *fairleadv1.Load {
	declared := c.GetCapacity()
	return &fairleadv1.Load{
		Compute: cmp.Or(declared.GetCompute(), c.GetWorkers().GetMeasuredCapacity()),
		Jobs:    declared.GetJobs(), Bytes: declared.GetBytes(),
	}
}

func capacityText(c *fairleadv1.Cell) string {
	if capacity := capacityOf(c); capacity.GetCompute() != c.GetCapacity().GetCompute() {
		return cli.LoadText(capacity) + " (measured)"
	}
	return cli.LoadText(c.GetCapacity())
}

func slotsText(w *fairleadv1.CellWorkers) string {
	if w.GetSlotsFloating()+w.GetSlotsPinned() == 0 {
		return ""
	}
	return fmt.Sprintf("%d floating, %d pinned", w.GetSlotsFloating(), w.GetSlotsPinned())
}

// usedText formats the utilization of the most heavily used resource.
func usedText(load, capacity *fairleadv1.Load) string {
	share, known := 0.0, false
	for _, r := range [][2]float64{
		{load.GetCompute(), capacity.GetCompute()},
		{load.GetJobs(), capacity.GetJobs()},
		{load.GetBytes(), capacity.GetBytes()},
	} {
		if r[1] > 0 {
			share, known = max(share, r[0]/r[1]), true
		}
	}
	if !known {
		return output.None
	}
	return percent(share)
}

func percent(share float64) string { return fmt.Sprintf("%.0f %%", 100*share) }

func cellGetCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "get CELL", Short: "Show a cell",
		Long:    "Show a cell's settings, replicas and load.",
		Example: "  fairlead cell get cell-a\n  fairlead cell get cell-a -o json",
		Args:    cli.Arguments(false, "CELL"),
		RunE: a.WithSession(cli.RoleAdmin, func(cmd *cobra.Command, args []string, s *cli.Session) error {
			resp, err := cli.Call(cmd.Context(), s, "get the cell "+args[0], s.Cells.GetCell,
				&fairleadv1.GetCellRequest{Name: args[0]})
			if err != nil {
				return err
			}
			return printCell(a, s.Out, resp.GetCell())
		}),
	}
}

func printCell(a *cli.App, p *output.Printer, c *fairleadv1.Cell) error {
	if !p.Human() {
		return p.Object(c.GetName(), c)
	}
	hands := ""
	if c.GetWorkerGroups() > 0 {
		hands = fmt.Sprintf("%d, with %d per tenant", c.GetWorkerGroups(), c.GetHand())
	}
	return p.Describe([]output.Pair{
		{Key: "Cell", Value: output.Safe(c.GetName())},
		{Key: "Kind", Value: kindText(c)},
		{Key: "Phase", Value: cli.PhaseText(c)},
		{
			Key: "Replicas", Value: fmt.Sprintf("%d of %d: %s", len(c.GetVoters()), c.GetReplicas(),
				output.Safe(strings.Join(c.GetVoters(), ", "))),
		},
		{Key: "Unreachable", Value: strings.Join(c.GetSilentVoters(), ", ")}, // omitted when empty
		{Key: "Leader", Value: output.Safe(c.GetLeader())},
		{Key: "Labels", Value: output.Cut(cli.LabelsText(c.GetLabels()), cli.LabelsWidth)},
		{Key: "Tenants", Value: cli.Decimal(c.GetTenants())},
		{Key: "Slots", Value: slotsText(c.GetWorkers())},
		{Key: "Capacity", Value: capacityText(c)},
		{Key: "Load", Value: cli.LoadText(c.GetLoad())},
		{Key: "Used", Value: usedText(c.GetLoad(), capacityOf(c))},
		{Key: "Worker groups", Value: hands},
		{Key: "Created", Value: a.TimeWithAge(c.GetCreateTime())},
		{Key: "Seen", Value: a.TimeWithAge(c.GetLastSeen())},
		{Key: "Generation", Value: fmt.Sprint(c.GetGeneration())},
	})
}

func cellCordonCommand(a *cli.App, undo bool) *cobra.Command {
	cmd := &cobra.Command{
		Use: "cordon CELL...", Short: "Stop placing new tenants in cells",
		Long: `Stop placing new tenants in the named cells. Their existing tenants are not
affected.`,
		Example: "  fairlead cell cordon cell-a",
		Args:    cli.Arguments(true, "CELL"),
	}
	doing := "cordon"
	if undo {
		doing = "uncordon"
		cmd.Use, cmd.Short = "uncordon CELL...", "Resume placing new tenants in cells"
		cmd.Long, cmd.Example = "Remove the cordon from the named cells, so that new tenants can be "+
			"placed in them.", "  fairlead cell uncordon cell-a"
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := checkCells(args); err != nil {
			return err
		}
		s, err := a.Connect(cmd, cli.RoleAdmin)
		if err != nil {
			return err
		}
		return cli.ForEach(a, s.Out, cellView(a), args, func(name string) (*fairleadv1.Cell, error) {
			resp, err := cli.Call(cmd.Context(), s, doing+" "+name, s.Cells.CordonCell,
				&fairleadv1.CordonCellRequest{Name: name, Undo: undo})
			return resp.GetCell(), err
		})
	}
	return cmd
}

func checkCells(names []string) error {
	var errs []error
	for _, name := range names {
		_, err := cell.ParseCellID("CELL", name)
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// waitFlags control whether a command waits for the operation that it started, and for how long.
type waitFlags struct {
	wait              bool
	timeout, interval *cli.DurationValue
}

// The default timeout and polling interval of a wait for a cell.
const (
	cellWaitDefault  = time.Hour
	cellWaitInterval = 2 * time.Second
)

func (f *waitFlags) add(cmd *cobra.Command, until string) {
	f.addWith(cmd, until, cellWaitDefault, cellWaitInterval)
}

// addWith is like add, with other defaults.
func (f *waitFlags) addWith(cmd *cobra.Command, until string, timeout, interval time.Duration) {
	f.timeout, f.interval = cli.NewDuration(timeout), cli.NewDuration(interval)
	cmd.Flags().BoolVar(&f.wait, "wait", false, "wait until "+until)
	cmd.Flags().Var(f.timeout, "wait-timeout", "maximum time to wait")
	cmd.Flags().Var(f.interval, "interval", "polling interval while waiting")
}

func (f *waitFlags) check() error {
	var errs []error
	if f.timeout.Value <= 0 {
		errs = append(errs,
			cell.Invalidf("--wait-timeout", "use a duration such as 1h",
				"is %v, but must be greater than 0", f.timeout))
	}
	if f.interval.Value < cli.WatchMin {
		errs = append(errs,
			cell.Invalidf("--interval", "use a duration such as 2s",
				"is %v, below %v", f.interval, cli.WatchMin))
	}
	return errors.Join(errs...)
}

// pollCell polls a cell until done returns true, and prints each change to standard error. If draw
// is set, a terminal shows its lines in place instead. An interrupt or a timeout ends only the
// wait, not the operation; again is the command that resumes the wait.
func pollCell(
	ctx context.Context, a *cli.App, s *cli.Session, f *waitFlags, name, resume string,
	done func(*fairleadv1.Cell) (text string, ok bool), draw func(context.Context) []string,
) (*fairleadv1.Cell, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, f.timeout.Value, errWaitTimeout)
	defer cancel()
	last, b := "", newStatusArea(a)
	for {
		resp, err := cli.Call(ctx, s, "get the cell "+name, s.Cells.GetCell,
			&fairleadv1.GetCellRequest{Name: name})
		if err == nil {
			text, ok := done(resp.GetCell())
			line := output.Safe(name) + ": " + text
			switch {
			case draw != nil && a.Interactive:
				b.show(text, line, append([]string{line}, draw(ctx)...))
			case text != last:
				b.print(text, line)
			}
			last = text
			if ok {
				return resp.GetCell(), nil
			}
			err = client.Pause(ctx, f.interval.Value)
		}
		if err == nil {
			continue
		}
		if errors.Is(context.Cause(ctx), errWaitTimeout) {
			return nil, &failure.Problem{
				Code: failure.TimedOut,
				What: fmt.Sprintf("timed out after %v; the operation continues", f.timeout), Why: last,
				Remedy: "keep waiting with: " + resume,
			}
		}
		if errors.Is(context.Cause(ctx), failure.ErrInterrupted) {
			a.Notef("The operation continues. Keep waiting with: %s", resume)
		}
		return nil, err
	}
}

func cellDrainCommand(a *cli.App) *cobra.Command {
	var f waitFlags
	cmd := &cobra.Command{
		Use: "drain CELL", Short: "Reject new jobs in a cell and let existing jobs finish",
		Long: `Cordon a cell and reject new jobs in it. Workers keep running its existing jobs.

With --wait, the command returns when all of the cell's jobs have finished. Interrupting the wait
does not stop the drain.`,
		Example: `  fairlead cell drain cell-a
  fairlead cell drain cell-a --wait --wait-timeout 10m`,
		Args: cli.Arguments(false, "CELL"),
		PreRunE: func(_ *cobra.Command, args []string) error {
			return errors.Join(checkCells(args), f.check())
		},
		RunE: a.WithSession(cli.RoleAdmin, func(cmd *cobra.Command, args []string, s *cli.Session) error {
			resp, err := cli.Call(cmd.Context(), s, "drain the cell "+args[0], s.Cells.DrainCell,
				&fairleadv1.DrainCellRequest{Name: args[0]})
			if err != nil {
				return err
			}
			c := resp.GetCell()
			if f.wait {
				c, err = pollCell(cmd.Context(), a, s, &f, args[0], display.Command("cell drain", args[0],
					display.Switch("wait")), func(c *fairleadv1.Cell) (string, bool) {
					return fmt.Sprintf("%s, %.0f jobs left", cli.PhaseText(c),
						c.GetLoad().GetJobs()), c.GetLoad().GetJobs() == 0
				}, nil)
				if err != nil {
					return err
				}
			}
			a.Hintf("%s, or %s", display.Command("cell evacuate", args[0], display.Switch("dry-run")),
				display.Command("cell undrain", args[0]))
			return printCell(a, s.Out, c)
		}),
	}
	f.add(cmd, "all of the cell's jobs have finished")
	return cmd
}

func cellUndrainCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "undrain CELL", Short: "Accept new jobs in a drained cell again",
		Long: `Stop draining a cell, so that it accepts new jobs from its tenants. The cell
stays cordoned until you run "fairlead cell uncordon".`,
		Example: "  fairlead cell undrain cell-a",
		Args:    cli.Arguments(false, "CELL"),
		PreRunE: func(_ *cobra.Command, args []string) error { return checkCells(args) },
		RunE: a.WithSession(cli.RoleAdmin, func(cmd *cobra.Command, args []string, s *cli.Session) error {
			resp, err := cli.Call(cmd.Context(), s, "undrain the cell "+args[0], s.Cells.DrainCell,
				&fairleadv1.DrainCellRequest{Name: args[0], Undo: true})
			if err != nil {
				return err
			}
			a.Hintf("%s", display.Command("cell uncordon", args[0]))
			return printCell(a, s.Out, resp.GetCell())
		}),
	}
}

func cellEvacuateCommand(a *cli.App) *cobra.Command {
	var f waitFlags
	var dryRun, yes, watch bool
	cmd := &cobra.Command{
		Use: "evacuate CELL", Short: "Move all tenants out of a cell",
		Long: `Cordon a cell and move each of its tenants to another cell. Tenants move by
migration, a few at a time, in priority order. The command asks for confirmation; use --dry-run to
see the plan first.

With --wait, the command returns when the cell has no tenants. --watch also shows the migrations
in progress.`,
		Example: "  fairlead cell evacuate cell-a --dry-run\n  fairlead cell evacuate cell-a --yes --watch",
		Args:    cli.Arguments(false, "CELL"), ValidArgsFunction: a.CompleteOne(cli.CellNames),
		PreRunE: func(cmd *cobra.Command, args []string) error {
			if err := errors.Join(checkCells(args), f.check(), cli.Exclusive(cmd, "dry-run", "wait"),
				cli.Exclusive(cmd, "dry-run", "watch")); err != nil {
				return err
			}
			if !dryRun {
				if err := a.Confirm(cmd.Context(), yes,
					"Move all tenants out of "+args[0]+"?"); err != nil {
					return err
				}
			}
			return nil
		},
		RunE: a.WithSession(cli.RoleAdmin, func(cmd *cobra.Command, args []string, s *cli.Session) error {
			f.wait = f.wait || watch
			return evacuate(cmd.Context(), a, s, s.Out, &f, args[0], dryRun, watch)
		}),
	}
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "show the plan without changing anything")
	cli.YesFlag(cmd, &yes)
	f.add(cmd, "the cell has no tenants")
	cmd.Flags().BoolVar(&watch, "watch", false, "wait, and show the migrations in progress")
	return cmd
}

func evacuate(
	ctx context.Context, a *cli.App, s *cli.Session, p *output.Printer, f *waitFlags, name string,
	dryRun, watch bool,
) error {
	resp, err := cli.Call(ctx, s, "evacuate the cell "+name, s.Cells.EvacuateCell,
		&fairleadv1.EvacuateCellRequest{Name: name, DryRun: dryRun})
	if err != nil {
		return err
	}
	if f.wait {
		resume := display.Command("cell evacuate", name, display.Switch("yes"), display.Switch("wait"))
		var moving evacuation
		if watch {
			moving = evacuation{app: a, session: s, cell: name}
			resume = display.Command("cell evacuate", name, display.Switch("yes"), display.Switch("watch"))
		}
		resp.Cell, err = pollCell(ctx, a, s, f, name, resume, func(c *fairleadv1.Cell) (string, bool) {
			return fmt.Sprintf("%s, %d tenants left%s", cli.PhaseText(c), c.GetTenants(),
				moving.summary(ctx)), c.GetTenants() == 0
		}, moving.draw())
		if err != nil {
			return err
		}
	}
	if !p.Human() {
		return p.Object(name, resp)
	}
	if err := printPlan(a, p, resp.GetPlan()); err != nil {
		return err
	}
	switch {
	case dryRun:
		a.Notef("Dry run: nothing was changed.")
	default:
		a.Notef("%s is %s and has %d tenants.", output.Safe(name), cli.PhaseText(resp.GetCell()),
			resp.GetCell().GetTenants())
		a.Hintf("%s", display.Command("placement show", display.Flag("cell", name)))
	}
	return nil
}

func cellDeleteCommand(a *cli.App) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use: "delete CELL", Short: "Delete an empty cell",
		Long: `Delete a cell that has no tenants. Its agents no longer belong to it and can be
stopped. The command asks for confirmation.`,
		Example: "  fairlead cell delete cell-a\n  fairlead cell delete cell-a --yes",
		Args:    cli.Arguments(false, "CELL"),
		PreRunE: func(cmd *cobra.Command, args []string) error {
			if err := checkCells(args); err != nil {
				return err
			}
			return a.Confirm(cmd.Context(), yes, "Delete the cell "+args[0]+"? This cannot be undone.")
		},
		RunE: a.WithSession(cli.RoleAdmin, func(cmd *cobra.Command, args []string, s *cli.Session) error {
			resp, err := cli.Call(cmd.Context(), s, "delete the cell "+args[0], s.Cells.DeleteCell,
				&fairleadv1.DeleteCellRequest{Name: args[0]})
			if err != nil {
				return err
			}
			return a.PrintDone(s.Out, args[0], resp, "Deleted cell %s.", args[0])
		}),
	}
	cli.YesFlag(cmd, &yes)
	return cmd
}
