package summary

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell/health"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// This file counts the workers, and says which have come and gone. It does not say why: a silent
// worker may be dead, frozen or cut off, and one that disconnected may have been killed.

// eventsMax limits the events of a summary. Its text counts them all.
const eventsMax = 20

// summarizeWorkers returns the summary of the cells' workers.
func summarizeWorkers(now time.Time, cells []*pb.GetSituationResponse) *pb.WorkerSummary {
	w := &pb.WorkerSummary{}
	var known bool
	shared := map[string]int64{}
	for _, c := range cells {
		known = known || c.Cell.State != Unknown
		w.Connected += c.Cell.Workers - c.Cell.WorkersShared
		w.Slots += unsharedSlots(c)
		w.Used += problem.UsedSlots(c.Cell)
		maps.Copy(shared, c.SharedSlots)
	}
	w.Connected += int64(len(shared))
	w.Slots += slotsOf(shared)

	addKinds(w, cells)
	events := mergeEvents(cells)
	w.Events = events[:min(len(events), eventsMax)]

	switch use := useText(w, cells); {
	case !known:
		return w
	case w.Connected == 0:
		w.Summary = "Workers: no worker is connected."
	case use == "":
		w.Summary = "Workers: " + display.Number(w.Connected) + " connected."
	default:
		w.Summary = "Workers: " + display.Number(w.Connected) + " connected; " + use
	}

	for _, change := range []health.Change{health.Silent, health.Left, health.Joined} {
		if text := eventsText(now, events, change); text != "" {
			w.Summary += " " + text + "."
		}
	}
	return w
}

// mergeEvents returns one event for each worker, the latest first. Only a cell in which a shared
// worker had jobs can tell that it fell silent. To the others, it has left.
func mergeEvents(cells []*pb.GetSituationResponse) []*pb.WorkerEvent {
	bySession := map[string]*pb.WorkerEvent{}
	for _, c := range cells {
		for _, e := range c.GetWorkerEvents() {
			other := bySession[e.Session]
			silence := health.Change(e.Change) == health.Silent
			if other == nil || (silence && health.Change(other.Change) != health.Silent) {
				bySession[e.Session] = e
			}
		}
	}

	return slices.SortedFunc(maps.Values(bySession), func(a, b *pb.WorkerEvent) int {
		return cmp.Or(b.Time.AsTime().Compare(a.Time.AsTime()), strings.Compare(a.Session, b.Session))
	})
}

// eventsText describes the events of one kind, as in "w2 fell silent at 11:43:36". It is empty if
// there is none.
func eventsText(now time.Time, events []*pb.WorkerEvent, change health.Change) string {
	events = slices.DeleteFunc(slices.Clone(events), func(e *pb.WorkerEvent) bool {
		return health.Change(e.Change) != change
	})
	if len(events) == 0 {
		return ""
	}

	verb := map[health.Change]string{
		health.Joined: "joined", health.Left: "disconnected", health.Silent: "fell silent",
	}[change]
	if len(events) > 1 {
		verb += ", the last"
	}
	return fmt.Sprintf("%s %s at %s", namesText(events), verb, Clock(now, events[0].Time.AsTime()))
}

// namesText names the workers of some events, as in "w2 and 3 others". A restarted one counts once.
func namesText(events []*pb.WorkerEvent) string {
	var names []string
	for _, e := range events {
		if name := cmp.Or(e.Worker, e.Session); !slices.Contains(names, name) {
			names = append(names, name)
		}
	}

	if len(names) <= 2 {
		return strings.Join(names, " and ")
	}
	return names[0] + " and " + display.Plural(len(names)-1, "other")
}

// replaces reports whether a worker may stand in for one that is gone, whatever became of it later.
// A deploy starts the new worker first, and kills the old one after a grace period unless it leaves.
// Two workers that started together are peers.
func replaces(successor, gone *pb.WorkerEvent) bool {
	const graceMax, together = time.Minute, 15 * time.Second

	ahead := gone.Time.AsTime().Sub(successor.JoinTime.AsTime())
	younger := successor.JoinTime.AsTime().Sub(gone.JoinTime.AsTime()) > together
	overlaps := younger && (ahead <= graceMax || health.Change(gone.Change) == health.Left)
	return successor != gone && (ahead <= 0 || overlaps)
}

// unreplaced returns, for each event of a lost worker, the slots that no other worker stands in for.
// A restarted worker first replaces itself, or it could be named for the loss of another one.
func unreplaced(events []*pb.WorkerEvent, lost func(*pb.WorkerEvent) bool) []int64 {
	missing, spare := make([]int64, len(events)), make([]int64, len(events))
	for i, e := range events {
		spare[i] = e.Slots
		if lost(e) {
			missing[i] = e.Slots
		}
	}

	for _, anyName := range []bool{false, true} {
		for i, e := range events {
			for j, other := range events {
				if missing[i] > 0 && (anyName || other.Worker == e.Worker) && replaces(other, e) {
					slots := min(missing[i], spare[j])
					missing[i] -= slots
					spare[j] -= slots
				}
			}
		}
	}
	return missing
}

// addMissingWorkers adds the slots of the workers that are gone, and were not replaced. The loss is as
// urgent as the jobs that wait for slots. Without such jobs, workers that have left in good order are
// no loss, because an autoscaler removes some all the time.
func (c *conditions) addMissingWorkers() {
	p := &pb.Problem{Kind: problem.LostWorkers, Name: problem.MissingWorkers}
	for _, other := range c.all {
		if other.GetObstacle().GetReason() == problem.SlotsReason {
			p.Severity = max(p.Severity, other.Severity)
		}
	}

	events := mergeEvents(c.cells)
	missing := unreplaced(events, func(e *pb.WorkerEvent) bool {
		change := health.Change(e.Change)
		return change != health.Joined && (change != health.Left || p.Severity != problem.Note)
	})

	var gone []*pb.WorkerEvent
	verb := "fell silent"
	for i, e := range events {
		if missing[i] == 0 {
			continue
		}

		p.Count += missing[i]
		gone = append(gone, e)
		if health.Change(e.Change) == health.Left {
			verb = "stopped"
		}
	}
	if p.Count == 0 || find(c.all, problem.NoWorker, "") != nil {
		return
	}

	p.StartTime = gone[len(gone)-1].Time
	p.Summary = fmt.Sprintf("%s missing: %s %s.",
		display.Count(p.Count, "slot is", "slots are"), namesText(gone), verb)
	p.Advice = "Restart or replace those workers. Any jobs that they held run again."
	p.Command = display.Command("worker list")
	c.all = append(c.all, p)
}

// mergeDeaths makes one line of the deaths of workers that several cells share. Each cell counts the
// workers that held its jobs.
func (c *conditions) mergeDeaths() {
	deaths := c.take(func(p *pb.Problem) bool {
		return p.Kind == problem.LostWorkers && CellOf(c.overview, p.Name).GetWorkersShared() > 0
	})
	if len(deaths) == 0 {
		return
	}

	p := deaths[0] // it has the most
	for _, other := range deaths[1:] {
		p.Total += other.Total
		absorb(p, other)
	}
	p.Summary = fmt.Sprintf("Workers died or stopped responding at least %s in the last ten minutes, "+
		"and lost %s.", display.Count(p.Count, "time", "times"),
		display.Count(p.Total, "attempt", "attempts"))
	c.all = append(c.all, p)
}
