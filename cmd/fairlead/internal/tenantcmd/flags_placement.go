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
}

// add adds the flags. An update can also remove all rules.
func (f *placementFlags) add(cmd *cobra.Command, updates bool) {
	f.require.Example = "--require residency=eu"
	flags := cmd.Flags()
	flags.StringVar(&f.cell, "cell", "", "pin the tenant to this `cell`; empty for any cell")
	flags.Var(&f.require, "require",
		"label that the tenant's cell must have, as `name=value`; repeatable")
	flags.StringVar(&f.apart, "apart", "",
		"anti-affinity `group`: its tenants are placed in different cells")
	flags.Float64Var(&f.computeMin, "compute-min", 0,
		"minimum capacity that placement sets aside for the tenant, in cost `units` per second")
	if updates {
		flags.BoolVar(&f.anywhere, "anywhere", false, "remove all existing placement rules first")
	}
}

func (f *placementFlags) given(cmd *cobra.Command) bool {
	names := []string{"require", "apart", "compute-min", "cell", "anywhere"}
	return slices.ContainsFunc(names, cmd.Flags().Changed)
}

// check returns all errors that can be found without a server.
func (f *placementFlags) check() error {
	return errors.Join(
		cli.CheckLabels("--require", f.require.Labels),
		cli.CheckOptional("--apart", f.apart, cell.CheckID),
		cli.CheckOptional("--cell", f.cell, cli.CheckCellName),
		cli.CheckRate("--compute-min", f.computeMin))
}

// apply returns the rules in was, overridden by the flags that were given. The API replaces all
// rules at once.
func (f *placementFlags) apply(cmd *cobra.Command, was *pb.PlacementRules) *pb.PlacementRules {
	if f.anywhere {
		was = nil
	}
	return &pb.PlacementRules{
		Require:    cli.SetOr(cmd, "require", f.require.Labels, was.GetRequire()),
		Apart:      cli.SetOr(cmd, "apart", f.apart, was.GetApart()),
		ComputeMin: cli.SetOr(cmd, "compute-min", f.computeMin, was.GetComputeMin()),
		Cell:       cli.SetOr(cmd, "cell", f.cell, was.GetCell()),
	}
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
	return strings.Join(parts, ", ")
}
