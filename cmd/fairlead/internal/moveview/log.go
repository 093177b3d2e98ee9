package moveview

import (
	"fmt"
	"time"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/movestep"
)

// Entry is a line of a migration's progress, for output that cannot be redrawn.
type Entry struct {
	// Change differs from the previous entry's if the line is news. Otherwise it is only worth
	// printing occasionally.
	Change string
	Line   string
}

// Log returns the entries that lead from one poll of a migration to the next: the steps that began
// and ended in between, and then the current one. For the first poll, before is m.
func Log(now time.Time, before, m *pb.Migration) (entries []Entry) {
	_, failing := Blocked(m)
	steps := Steps(now, m)
	at := current(steps)
	if movestep.Steps(m) == nil || at < 0 { // a rollback, or the cleanup after the last step
		return []Entry{{Change(m) + failing, Waiting(m)}}
	}

	line := func(i int, notes ...string) string {
		return withNotes(fmt.Sprintf("step %d of %d: %s", i+1, len(steps), steps[i].Name), notes...)
	}
	for i := current(Steps(now, before)) + 1; i < at; i++ {
		entries = append(entries, Entry{fmt.Sprint(i), line(i, steps[i].Note)})
	}

	attempt := ""
	if m.GetAttempt() > 1 {
		attempt = fmt.Sprintf("attempt %d", m.GetAttempt())
	}
	return append(entries, Entry{
		Change: fmt.Sprintf("%d %t %s %s %s", at, observing(m), attempt, m.GetHeld(), failing),
		Line:   line(at, attempt, steps[at].Note, delay(m)),
	})
}
