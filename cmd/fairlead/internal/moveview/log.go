package moveview

import (
	"fmt"
	"slices"
	"time"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/movestep"
)

// Entry is a line of a migration's progress, for output that cannot be redrawn.
type Entry struct {
	// Change differs from the previous entry's if the line is news. Otherwise it is only worth
	// printing occasionally.
	Change string
	Step   string // such as "2/6 Copying the jobs"
	Line   string // Step with its details
}

// Log returns the entries that lead from one poll of a migration to the next: the steps that began
// and ended in between, any cutover, and then the current step. For the first poll, before is m,
// or nil to include all earlier steps.
func Log(now time.Time, before, m *pb.Migration) (entries []Entry) {
	_, failing := Blocked(m)
	steps, forward := Steps(now, m), movestep.Steps(m)
	at := current(steps)
	if forward == nil || at < 0 { // a rollback, or the cleanup after the last step
		return []Entry{{Change: changeKey(m) + failing, Step: Line(m), Line: Waiting(m)}}
	}

	entry := func(i int, name string, notes ...string) Entry {
		step := fmt.Sprintf("%d/%d %s", i+1, len(steps), name)
		return Entry{Change: step, Step: step, Line: withNotes(step, notes...)}
	}

	// A canary replaces its step's name, so the cutover before it needs an entry of its own.
	passed, name := at, steps[at].Name
	if canary := forward[at].Canary; canary != "" {
		passed, name = at+1, canary
	}
	for i := firstUnreported(before); i < passed; i++ {
		entries = append(entries, entry(i, steps[i].Name))
	}

	attempt := ""
	if m.GetAttempt() > 1 {
		attempt = fmt.Sprintf("attempt %d", m.GetAttempt())
	}

	nextStep := m.GetNextStep()
	if forward[at].CutOver() {
		nextStep = "" // it would repeat the canary
	}

	last := entry(at, name, attempt, steps[at].Note, delay(m, nextStep))
	last.Change += attempt + m.GetHeld() + failing
	return append(entries, last)
}

// firstUnreported returns the index of the first step that still needs an entry after a poll. A
// switch needs one until its cutover has been reported.
func firstUnreported(m *pb.Migration) int {
	if m == nil {
		return 0
	}

	steps := movestep.Steps(m)
	i := slices.IndexFunc(steps, func(s movestep.Step) bool { return s.Current })
	if i >= 0 && steps[i].Kind == movestep.Switch && !steps[i].CutOver() {
		return i
	}
	return i + 1
}
