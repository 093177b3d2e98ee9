package tenantcmd

import (
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// placementFlags set a tenant's placement rules.
type placementFlags struct {
	require    cli.LabelsValue
	apart      string
	computeMin float64
	cell       string
	anywhere   bool
	updates    bool
}

// add adds the flags. An update can also remove all rules.
func (f *placementFlags) add(cmd *cobra.Command, updates bool) {
	f.require.Example, f.updates = "--require residency=eu", updates
	flags := cmd.Flags()
	flags.Var(&f.require, "require",
		"label that the tenant's cell must have, as `name=value`; repeatable")
	flags.StringVar(&f.apart, "apart", "",
		"anti-affinity `group`: its tenants are placed in different cells")
	flags.Float64Var(&f.computeMin, "compute-min", 0,
		"minimum capacity that placement sets aside for the tenant, in cost `units` per second")
	flags.StringVar(&f.cell, "cell", "", "pin the tenant to this `cell`; empty for any cell")
	if updates {
		flags.BoolVar(&f.anywhere, "anywhere", false, "remove all existing placement rules first")
	}
}

// flagNames lists the flags that add added.
func (f *placementFlags) flagNames() []string {
	names := []string{"require", "apart", "compute-min", "cell"}
	if f.updates {
		names = append(names, "anywhere")
	}
	return names
}

func (f *placementFlags) given(cmd *cobra.Command) bool {
	return slices.ContainsFunc(f.flagNames(), cmd.Flags().Changed)
}

// check returns all errors that can be found without a server.
func (f *placementFlags) check() error {
	errs := []error{cli.CheckLabels("--require", f.require.Labels)}
	if f.apart != "" {
		errs = append(errs, cell.CheckID("--apart", f.apart))
	}
	if f.cell != "" {
		_, err := cell.ParseCellID("--cell", f.cell)
		errs = append(errs, err)
	}
	_, err := cell.ParseRate("--compute-min", f.computeMin)
	return errors.Join(append(errs, err)...)
}

// apply returns the rules in was, overridden by the flags that were given. The API replaces all
// rules at once.
func (f *placementFlags) apply(cmd *cobra.Command, was *pb.PlacementRules) *pb.PlacementRules {
	if f.anywhere {
		was = nil
	}
	r := &pb.PlacementRules{
		Require: was.GetRequire(), Apart: was.GetApart(), ComputeMin: was.GetComputeMin(), Cell: was.GetCell(),
	}
	if cmd.Flags().Changed("require") {
		r.Require = f.require.Labels
	}
	if cmd.Flags().Changed("apart") {
		r.Apart = f.apart
	}
	if cmd.Flags().Changed("compute-min") {
		r.ComputeMin = f.computeMin
	}
	if cmd.Flags().Changed("cell") {
		r.Cell = f.cell
	}
	return r
}

// rulesText formats placement rules.
func rulesText(r *pb.PlacementRules) string {
	var parts []string
	if len(r.GetRequire()) > 0 {
		parts = append(parts, "requires "+output.Cut(cli.LabelsText(r.GetRequire()), cli.LabelsWidth))
	}
	if r.GetApart() != "" {
		parts = append(parts, "apart from group "+output.Safe(r.GetApart()))
	}
	if r.GetComputeMin() != 0 {
		parts = append(parts, "at least "+cli.RateText(r.GetComputeMin()))
	}
	if r.GetCell() != "" {
		parts = append(parts, "only in "+output.Safe(r.GetCell()))
	}
	if len(parts) == 0 {
		return output.None
	}
	return strings.Join(parts, ", ")
}
