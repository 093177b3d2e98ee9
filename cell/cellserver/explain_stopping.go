package cellserver

import (
	"fmt"
	"strings"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/leader"
)

// stoppingNamedMax limits the jobs that stoppingText names.
const stoppingNamedMax = 3

// stoppingText ends the explanation of a wait for a limit that stopped jobs still hold. It names
// only the jobs that the caller may see.
func stoppingText(jobs []leader.StoppingJob, visible func(cell.JobID) bool) string {
	if len(jobs) == 0 {
		return ""
	}

	which := "cancelled"
	var named []string
	for _, j := range jobs {
		if j.TimedOut {
			which = "cancelled or timed-out"
		}
		if visible(j.ID) && len(named) < stoppingNamedMax {
			named = append(named, fmt.Sprintf("%v on worker %q", j.ID, j.Worker))
		}
	}

	text := "; the holders include " + which + " jobs whose handlers have not stopped"
	if len(named) == 0 {
		return text
	}
	if len(named) < len(jobs) {
		named = append(named, "and more")
	}
	return text + " (" + strings.Join(named, ", ") + "): if they hang, restart their workers"
}
