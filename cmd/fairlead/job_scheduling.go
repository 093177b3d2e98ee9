package main

import (
	"strconv"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cmd/fairlead/output"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// This file has all that the command line knows of the fields of cell.Scheduling.

const schedulingExample = "--preemptible --concurrency-key account-17=1"

// schedulingFlags are the flags of job submit that speak to the scheduler.
type schedulingFlags struct {
	priority    int32
	preemptible bool
	keys        concurrencyValue
	budgets     unitsValue
	rank        *enumValue
}

func (f *schedulingFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.Int32Var(&f.priority, "priority", 0,
		"`seconds` of head start among the tenant's own jobs, -86400 to 86400")
	flags.BoolVar(&f.preemptible, "preemptible", false,
		"may be stopped, and run again, when another class wants back what it lent")
	flags.Var(&f.keys, "concurrency-key",
		"`key=max`: not held while max of the tenant's jobs with the key are; repeated, at most 4")
	f.budgets.least = 1
	flags.Var(&f.budgets, "budget",
		"`name[=units]` that it takes of a budget, 1 by default; repeated, at most 4")
	f.rank = newEnum("", rankNames())
	flags.Var(f.rank, "rank",
		"critical, interactive, batch or test, which an overloaded cell sheds first (default: the class)")
}

func (f *schedulingFlags) fill(spec *fairleadv1.JobSpec) {
	spec.Priority, spec.Preemptible, spec.ConcurrencyKeys = f.priority, f.preemptible, f.keys.keys
	spec.Rank, spec.Budgets = rankOf(f.rank.value), f.budgets.units
}

// schedulingFields returns the field of a job that each of these flags sets.
func schedulingFields() map[string]protoreflect.Name {
	return map[string]protoreflect.Name{
		"priority": "priority", "preemptible": "preemptible", "concurrency-key": "concurrency_keys",
		"rank": "rank", "budget": "budgets",
	}
}

// schedulingDetails are the rows of job get -o wide.
func schedulingDetails(j *fairleadv1.Job) []output.Pair {
	return []output.Pair{
		{Key: "Priority", Value: strconv.Itoa(int(j.GetPriority())) + " s"},
		{Key: "Preemptible", Value: yesNo(j.GetPreemptible())},
		{Key: "Budgets", Value: unitsText(j.GetBudgets())},
	}
}

// capturedScheduling returns what a captured job told the scheduler.
func capturedScheduling(r *fairleadv1.TraceRecord) cell.Scheduling {
	s := cell.Scheduling{
		Priority: r.GetPriority(), Preemptible: r.GetPreemptible(), Sidelined: r.GetSidelined(),
	}
	for _, k := range r.GetConcurrencyKeys() {
		s.Keys = append(s.Keys, cell.ConcurrencyKey{Key: k.GetKey(), Max: k.GetMax()})
	}
	return s
}
