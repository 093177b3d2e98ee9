package cause

import (
	"cmp"
	"strings"

	"github.com/fairlead/fairlead/cell/text/display"
)

// Label returns the account in a few words, for a table.
func (a Account) Label() string {
	name := a.Cause.String()
	if a.Limit.IsPause() || a.Limit == Throttled {
		name = string(a.Limit)
	}

	who := cmp.Or(string(a.Neighbour), string(a.NeighbourCell))
	return strings.TrimSpace(strings.ReplaceAll(name, "_", " ") + " " + who)
}

// Text returns the account as a clause that suits both operators and the tenant.
func (a Account) Text() string {
	others := "other tenants' jobs"
	if a.Neighbour != "" {
		others = "jobs of " + string(a.Neighbour)
	} else if a.NeighbourCell != "" {
		others = "a backlog in " + string(a.NeighbourCell)
	}
	operation := cmp.Or(string(a.Operation), "the jobs' operation")

	switch a.Cause {
	case OwnVolume:
		return "more was submitted than a fair share of the slots can run"
	case OwnLimit:
		return a.limitText()
	case Neighbour:
		return others + " held the slots"
	case TooFewWorkers:
		return "there were too few workers for the total load"
	case NoWorker:
		return "no worker" + a.withLabels() + " offered " + operation
	case UnknownOperation:
		return "no worker offered " + operation + ", which may be misspelled"
	case Fault:
		return "workers died or stopped asking for jobs"
	case Move:
		return "a migration to another cell held the jobs up"
	case Budget:
		return "the jobs needed more than a budget allows"
	case Drained:
		return others + " used up a budget that tenants share"
	case Unknown:
	}
	return "the cause is not known"
}

// Sentence returns Text as a sentence.
func (a Account) Sentence() string {
	text := a.Text()
	return strings.ToUpper(text[:1]) + text[1:] + "."
}

func (a Account) limitText() string {
	switch a.Limit {
	case RunningCap:
		return "the running cap was reached"
	case ConcurrencyKey:
		return "a concurrency key was full"
	case StartRate:
		return "the start rate limit was reached"
	case Throttled:
		return "a provider throttled the jobs"
	case ComputeLimit:
		return "the compute limit was reached"
	case OrganizationLimit:
		return "the organization's compute limit was reached"
	case Paused:
		return "an operator paused " + cmp.Or(string(a.Operation), "the jobs")
	case OperationPaused:
		return "an operator paused " + string(a.Operation) + " for all tenants"
	default:
		return "a limit, a concurrency key or a pause held the jobs back"
	}
}

// withLabels qualifies "worker".
func (a Account) withLabels() string {
	if len(a.Labels) == 0 {
		return ""
	}
	return " with " + LabelsText(a.Labels)
}

// LabelsText names worker labels, as in "the label residency=eu".
func LabelsText(labels []string) string {
	if len(labels) == 1 {
		return "the label " + labels[0]
	}
	return "the labels " + strings.Join(labels, ", ")
}

// Scope places an account in an incident.
type Scope struct {
	Cell  string
	Slots int64 // that can run the late jobs
	Held  int64 // by the neighbor; 0 if it has given most of them back
	Over  bool
}

// Headline is Text for an incident, which concerns a cell instead of one tenant.
func (a Account) Headline(s Scope) string {
	tense := func(present, past string) string {
		if s.Over {
			return past
		}
		return present
	}
	neighbour := cmp.Or(string(a.Neighbour), "Other tenants")
	slots := display.Count(s.Slots, "slot", "slots")

	switch {
	case a.Cause == Drained:
		return neighbour + " used up a shared budget"
	case a.NeighbourCell != "":
		return "A backlog in " + string(a.NeighbourCell) +
			tense(" holds slots that are", " held slots that were") + " due to " + s.Cell
	case a.Neighbour != "" && s.Held > 0:
		return neighbour + tense(" holds ", " held ") + display.Number(s.Held) + " of " + slots +
			" in " + s.Cell
	case a.Cause == Neighbour, a.Neighbour != "":
		return neighbour + " took the slots of " + s.Cell
	case a.Cause == TooFewWorkers:
		return s.Cell + tense(" has", " had") + " more work than the " + slots + " open to it"
	case a.Cause == NoWorker && a.Operation != "":
		return "No worker" + a.withLabels() + " in " + s.Cell + tense(" runs ", " ran ") +
			string(a.Operation)
	case a.Cause == NoWorker:
		return "Workers were missing in " + s.Cell
	case a.Cause == Fault:
		return "Workers of " + s.Cell + tense(" have died or are hung", " died or hung")
	case a.Cause == Move:
		return "A migration " + tense("holds", "held") + " up jobs in " + s.Cell
	default:
		return "The leader of " + s.Cell + " was just elected and has not found the cause yet"
	}
}

// Mitigation tells an operator what would end the delay in the given cell.
func (a Account) Mitigation(in string) string {
	switch {
	case a.Cause == Drained:
		return "Reserve part of the budget for the affected tenants, add a budget per tenant, or " +
			"raise the limit: see fairlead budget list. More workers do not help."
	case a.NeighbourCell != "":
		return "Slots pass to " + in + ", up to its share, as the jobs of " +
			string(a.NeighbourCell) + " finish. Only adding workers helps sooner."
	case a.Cause == Neighbour, a.Neighbour != "":
		return "Capping the running jobs of " + cmp.Or(string(a.Neighbour), "the largest tenants") +
			" frees slots as jobs finish. Only adding workers helps sooner."
	case a.Limit == Throttled:
		return "The jobs speed up when the provider accepts them again. More workers do not help."
	case a.Limit == OperationPaused:
		return "The jobs start when the pause is lifted: see fairlead operation list."
	case a.Limit == Paused:
		return "The jobs start when the pause is lifted: see fairlead tenant list."
	}

	return [Count]string{
		Unknown:          "The cause is usually known within a minute.",
		OwnVolume:        "A higher weight or more workers would drain the backlog sooner.",
		OwnLimit:         "A higher limit would start the jobs sooner. More workers do not help.",
		TooFewWorkers:    "Add workers to " + in + " to end the delay.",
		NoWorker:         "Start a worker" + a.withLabels() + " for these jobs in " + in + ".",
		UnknownOperation: "Start a worker for the operation, or cancel the jobs and correct the name.",
		Budget:           "Run fairlead budget list to see which budget is used up.",
		Move:             "The delay ends when the migration does. Check whether the migration is held.",
		Fault: "Check the workers' logs and replace any that are gone. Their jobs run again when " +
			"their leases expire.",
	}[a.Cause]
}
