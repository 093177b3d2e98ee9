package cli

import (
	"errors"
	"slices"

	"github.com/spf13/cobra"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// CapacityFlags are the flags that set a cell's tested capacity.
type CapacityFlags struct {
	compute float64
	jobs    int64
	bytes   SizeValue
}

// CapacityFlagNames lists the flags of [CapacityFlags].
func CapacityFlagNames() []string {
	return []string{"capacity-compute", "capacity-jobs", "capacity-bytes"}
}

// Add adds the flags to cmd.
func (f *CapacityFlags) Add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.Float64Var(&f.compute, "capacity-compute", 0,
		"compute of the cell's pinned workers, in cost `units` per second; omit it for shared workers")
	flags.Int64Var(&f.jobs, "capacity-jobs", 0, "tested capacity in unfinished `jobs`")
	flags.Var(&f.bytes, "capacity-bytes", "tested capacity in bytes, such as 64GiB")
}

// Given reports whether any of the flags was given.
func (f *CapacityFlags) Given(cmd *cobra.Command) bool {
	return slices.ContainsFunc(CapacityFlagNames(), cmd.Flags().Changed)
}

// Check returns all errors that can be found without a server.
func (f *CapacityFlags) Check() error {
	const remedy = "specify the cell's tested capacity"
	return errors.Join(
		CheckRate("--capacity-compute", f.compute),
		NotNegative("--capacity-jobs", f.jobs, remedy),
		NotNegative("--capacity-bytes", f.bytes.Bytes, remedy))
}

// Apply returns a copy of the capacity was, overridden by the flags that were given.
func (f *CapacityFlags) Apply(cmd *cobra.Command, was *pb.Load) *pb.Load {
	return &pb.Load{
		Compute: SetOr(cmd, "capacity-compute", f.compute, was.GetCompute()),
		Jobs:    SetOr(cmd, "capacity-jobs", float64(f.jobs), was.GetJobs()),
		Bytes:   SetOr(cmd, "capacity-bytes", float64(f.bytes.Bytes), was.GetBytes()),
	}
}
