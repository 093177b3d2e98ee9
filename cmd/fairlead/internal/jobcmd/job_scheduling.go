package jobcmd

import (
	"strconv"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const schedulingExample = "--preemptible --concurrency-key account-17=1"

// schedulingFlags are the flags of job submit that set the fields of cell.Scheduling. This file has
// all the command line's code for those fields.
type schedulingFlags struct {
	priority    int32
	preemptible bool
	keys        cli.ConcurrencyValue
	budgets     cli.UnitsValue
	rank        *cli.EnumValue
}

func (f *schedulingFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.Int32Var(&f.priority, "priority", 0,
		"head start in `seconds` among the tenant's own jobs, from -86400 to 86400")
	f.rank = cli.NewEnum("", cli.RankNames())
	flags.Var(f.rank, "rank",
		"shedding priority: critical, interactive, batch or test; an overloaded cell sheds test "+
			"first (default: the job's class)")
	flags.Var(&f.keys, "concurrency-key",
		"run at most max of the tenant's jobs with this key at once, as `key=max`; repeat for up to 4")
	f.budgets.Least = 1
	flags.Var(&f.budgets, "budget",
		"budget that the job uses, as `name[/key][=units]` with 1 unit by default; "+
			"repeat for up to 4")
	flags.BoolVar(&f.preemptible, "preemptible", false,
		"allow the job to be stopped and rerun to free its slot, if the policy sets preempt_after")
}

func (f *schedulingFlags) fill(spec *pb.JobSpec) {
	spec.Priority, spec.Preemptible, spec.ConcurrencyKeys = f.priority, f.preemptible, f.keys.Keys
	spec.Rank, spec.Budgets = cli.RankOf(f.rank.Value), f.budgets.Units
}

// schedulingFields maps each scheduling flag to the job field that it sets.
func schedulingFields() map[string]protoreflect.Name {
	return map[string]protoreflect.Name{
		"priority": "priority", "preemptible": "preemptible", "concurrency-key": "concurrency_keys",
		"rank": "rank", "budget": "budgets",
	}
}

// addScheduling adds the scheduling lines of job get -o wide.
func addScheduling(desc *output.Fields, j *pb.Job) {
	desc.Line("Priority", strconv.Itoa(int(j.GetPriority()))+" s")
	desc.Line("Preemptible", yesNo(j.GetPreemptible()))
	desc.Line("Budgets", cli.UnitsText(j.GetBudgets()))
}
