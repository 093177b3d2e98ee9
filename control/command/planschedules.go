package command

import (
	"cmp"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/control/internal/codec"
)

// PlanSchedulesChange replaces the schedules of a plan, unless they differ from Was.
type PlanSchedulesChange struct {
	Plan           tenancy.PlanID
	Was, Schedules tenancy.PlanSchedules
	// Verb, ID and Detail describe the change for the audit log, such as "pause" and "nightly".
	Verb, ID, Detail string
}

func (c *PlanSchedulesChange) fields(w *codec.Wire) {
	codec.Text(w, 1, &c.Plan)
	codec.Text(w, 2, &c.Was)
	codec.Text(w, 3, &c.Schedules)
	codec.Text(w, 4, &c.Verb)
	codec.Text(w, 5, &c.ID)
	codec.Text(w, 6, &c.Detail)
}

func (c PlanSchedulesChange) check() error {
	if n := len(c.Schedules); n > tenancy.PlanSchedulesBytesMax {
		return cell.Invalidf("spec", "use a smaller payload, or delete one of the plan's schedules",
			"brings the plan's schedules to %d bytes, but the limit is %d", n,
			tenancy.PlanSchedulesBytesMax)
	}
	return cmp.Or(cell.CheckID("plan", string(c.Plan)), cell.CheckID("verb", c.Verb),
		cell.CheckID("id", c.ID))
}

func (c PlanSchedulesChange) record() Record {
	return Record{
		c.Verb + "-plan-schedule", string(c.Plan),
		truncateDetail(joinWords(word("schedule", c.ID), quoted("spec", c.Detail))),
	}
}
