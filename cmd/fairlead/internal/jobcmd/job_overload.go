package jobcmd

import (
	"cmp"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// noteCaveats prints the warnings about an accepted job.
func noteCaveats(a *cli.App, r *pb.SubmitResponse) {
	if r.GetSidelined() {
		a.Notef("The job is in the overflow queue: %s.", cli.OverflowExplanation)
	}
	noteWarning(a, r.GetDeadlineWarning())
	noteWarning(a, r.GetQuotaWarning())
}

func noteWarning(a *cli.App, text string) {
	if text != "" {
		a.Notef("Warning: %s.", output.Safe(text))
	}
}

// caveats accumulates the warnings about the jobs of a bulk file.
type caveats struct {
	sidelined, late int
	deadline, quota string // the last warnings
}

func (c *caveats) add(r *pb.SubmitResult) {
	c.quota = cmp.Or(r.GetQuotaWarning(), c.quota)
	if r.GetSidelined() {
		c.sidelined++
	}
	if r.GetDeadlineWarning() != "" {
		c.late, c.deadline = c.late+1, r.GetDeadlineWarning()
	}
}

func (c *caveats) print(a *cli.App) {
	if c.sidelined > 0 {
		a.Notef("%d of them are in the overflow queue: %s.", c.sidelined, cli.OverflowExplanation)
	}
	noteWarning(a, c.quota)
	if c.late > 0 {
		a.Notef("Warning: %d of them will probably expire. Last warning: %s.", c.late,
			output.Safe(c.deadline))
	}
}

func overflowText(j *pb.Job) string {
	if !j.GetSidelined() {
		return ""
	}
	return "yes: " + cli.OverflowExplanation
}
