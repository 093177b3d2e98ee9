package cli

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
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
		"tested compute capacity, in cost `units` per second; placement never exceeds it")
	flags.Int64Var(&f.jobs, "capacity-jobs", 0, "tested capacity in `jobs`")
	flags.Var(&f.bytes, "capacity-bytes", "tested capacity in bytes, such as 64GiB")
}

// Given reports whether any of the flags was given.
func (f *CapacityFlags) Given(cmd *cobra.Command) bool {
	return slices.ContainsFunc(CapacityFlagNames(), cmd.Flags().Changed)
}

// Check returns all errors that can be found without a server.
func (f *CapacityFlags) Check() error {
	_, err := cell.ParseRate("--capacity-compute", f.compute)
	errs := []error{err}
	for name, n := range map[string]int64{"--capacity-jobs": f.jobs, "--capacity-bytes": f.bytes.Bytes} {
		if n < 0 {
			errs = append(errs,
				cell.Invalidf(name, "specify the cell's tested capacity", "is %d, below 0", n))
		}
	}
	return errors.Join(errs...)
}

// Apply returns a copy of the capacity was, overridden by the flags that were given.
func (f *CapacityFlags) Apply(cmd *cobra.Command, was *pb.Load) *pb.Load {
	l := &pb.Load{Compute: was.GetCompute(), Jobs: was.GetJobs(), Bytes: was.GetBytes()}
	if cmd.Flags().Changed("capacity-compute") {
		l.Compute = f.compute
	}
	if cmd.Flags().Changed("capacity-jobs") {
		l.Jobs = float64(f.jobs)
	}
	if cmd.Flags().Changed("capacity-bytes") {
		l.Bytes = float64(f.bytes.Bytes)
	}
	return l
}

// LoadText formats a load and omits the dimensions that are zero.
func LoadText(l *pb.Load) string {
	var parts []string
	if n := l.GetCompute(); n != 0 {
		parts = append(parts, RoundedText(n)+"/s")
	}
	if n := l.GetJobs(); n != 0 {
		parts = append(parts, RoundedText(n)+" jobs")
	}
	if n := l.GetBytes(); n != 0 {
		parts = append(parts, output.Bytes(int64(n)))
	}
	if len(parts) == 0 {
		return "none"
	}
	return strings.Join(parts, ", ")
}

// RoundedText formats a measurement with three significant digits, or as an integer from 1000.
func RoundedText(n float64) string {
	if n >= 1000 {
		return strconv.FormatFloat(n, 'f', 0, 64)
	}
	return strconv.FormatFloat(n, 'g', 3, 64)
}

// LabelsWidth is the width at which tables truncate labels.
const LabelsWidth = 60

// The API's limits on labels.
const (
	labelsMax     = 16
	labelBytesMax = 128
)

// CheckLabels returns all errors in the labels given with a flag.
func CheckLabels(flag string, m map[string]string) error {
	var errs []error
	if len(m) > labelsMax {
		errs = append(errs,
			cell.Invalidf(flag, "use fewer labels",
				"has %d labels, but the limit is %d", len(m), labelsMax))
	}
	for name, value := range m {
		if err := cell.CheckID(flag, name); err != nil {
			errs = append(errs, err)
		}
		if len(value) > labelBytesMax || !utf8.ValidString(value) {
			errs = append(errs, cell.Invalidf(flag, "use a shorter value",
				"%.40q has a value longer than %d bytes", name, labelBytesMax))
		}
	}
	return errors.Join(errs...)
}
