package jobcmd

import (
	"errors"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// orderingFlags are the flags of job submit for sequences and unique jobs.
type orderingFlags struct {
	sequence, uniqueKey string
	policy              *cli.EnumValue
	delayMax            *cli.DurationValue
}

func (f *orderingFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.sequence, "sequence", "",
		"run the jobs with this `name` one at a time, in the order of submission")
	flags.StringVar(&f.uniqueKey, "unique-key", "",
		"let at most one job of the operation wait under this `key`")
	f.policy, f.delayMax = cli.NewEnum("", cli.UniquePolicyNames()), cli.NewDuration(0)
	flags.Var(f.policy, "unique-policy",
		"if a job is waiting under the unique key: keep it (default), or replace it, which "+
			"debounces with --delay")
	flags.Var(f.delayMax, "delay-max",
		"with --unique-policy replace, the longest delay since the first replaced job "+
			"(default: 10 times --delay)")
}

// fill sets the job's fields. A bulk file's lines may supply the unique key, so the server checks
// how the fields combine.
func (f *orderingFlags) fill(cmd *cobra.Command, spec *pb.JobSpec) error {
	given := cmd.Flags().Changed
	spec.Sequence, spec.UniqueKey = f.sequence, f.uniqueKey
	spec.UniquePolicy = cli.UniquePolicyOf(f.policy.Value)

	if given("delay-max") {
		if f.delayMax.Value <= 0 {
			return failure.Usagef("use a duration such as 5m", "--delay-max is %v, but must be above 0",
				f.delayMax.Value)
		}
		spec.DelayMax = durationpb.New(f.delayMax.Value)
	}

	// An unset shell variable must not silently drop the guarantee.
	return errors.Join(cli.CheckGiven(cmd, "sequence", cell.CheckKey),
		cli.CheckGiven(cmd, "unique-key", cell.CheckKey))
}

// addOrdering adds the lines of job get for a job's sequence and unique key.
func addOrdering(desc *output.Fields, j *pb.Job) {
	unique := j.GetUniqueKey()
	if unique != "" {
		unique += " (" + output.Enum(j.GetUniquePolicy(), "UNIQUE_POLICY_")
		if j.GetDelayMax() != nil {
			unique += ", delayed by at most " + output.ProtoDuration(j.GetDelayMax())
		}
		unique += ")"
	}
	desc.Line("Sequence", j.GetSequence())
	desc.Line("Unique key", unique)
	desc.Line("Replaced by", j.GetReplacedByJobId())
}

// noteExisting explains a submission that returned or replaced an existing job.
func noteExisting(a *cli.App, spec *pb.JobSpec, resp *pb.SubmitResponse) {
	keeps := spec.GetUniqueKey() != "" &&
		spec.GetUniquePolicy() != pb.UniquePolicy_UNIQUE_POLICY_REPLACE
	switch {
	case resp.GetReplacedJobId() != "":
		a.Notef("It replaced the waiting job %s.", output.Safe(resp.GetReplacedJobId()))
	case resp.GetDuplicate() && keeps:
		a.Notef("This job was already submitted with the same unique key or idempotency key. No " +
			"duplicate was created.")
	case resp.GetDuplicate():
		a.Notef("This job was already submitted with the same idempotency key. No duplicate was " +
			"created.")
	}
}
