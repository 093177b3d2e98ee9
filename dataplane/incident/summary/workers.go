package summary

import (
	"cmp"
	"fmt"
	"iter"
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
	all := mergeEvents(cells)
	events := listedEvents(now, all)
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

	for text, same := range byChange(events) {
		if len(same) > 1 {
			text += ", the last"
		}
		w.Summary += fmt.Sprintf(" %s at %s.", text, Clock(now, same[0].Time.AsTime()))
	}
	if lost := slotsLost(all); lost > 0 {
		w.Summary += " " + fallText(w, lost) + "."
	}
	return w
}

// mergeEvents returns one event for each worker, the latest first. Only a cell in which a shared
// worker had jobs can tell that it fell silent. To the others, it has left. A worker that still
// serves some cell has not.
func mergeEvents(cells []*pb.GetSituationResponse) []*pb.WorkerEvent {
	bySession, visits := map[string]*pb.WorkerEvent{}, visitsOf(cells)
	for _, c := range cells {
		for e := range visits.current(c.GetWorkerEvents()) {
			serves := func(c *pb.GetSituationResponse) bool { return c.SharedSlots[e.Session] > 0 }
			if health.Change(e.Change) == health.Left && slices.ContainsFunc(cells, serves) {
				continue
			}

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

// listedEvents leaves out the earlier joins, which only [slotsLost] needs.
func listedEvents(now time.Time, all []*pb.WorkerEvent) []*pb.WorkerEvent {
	return slices.DeleteFunc(slices.Clone(all), func(e *pb.WorkerEvent) bool {
		return health.Change(e.Change) == health.Joined && now.Sub(e.Time.AsTime()) > health.Window
	})
}

// byChange yields the events of each kind, after a text such as "w2 fell silent".
func byChange(events []*pb.WorkerEvent) iter.Seq2[string, []*pb.WorkerEvent] {
	return func(yield func(string, []*pb.WorkerEvent) bool) {
		for _, change := range []health.Change{health.Silent, health.Left, health.Joined} {
			same := slices.DeleteFunc(slices.Clone(events), func(e *pb.WorkerEvent) bool {
				return health.Change(e.Change) != change
			})
			if len(same) > 0 && !yield(namesText(same)+" "+workerVerb(change), same) {
				return
			}
		}
	}
}

func workerVerb(change health.Change) string {
	return map[health.Change]string{
		health.Joined: "joined", health.Left: "disconnected", health.Silent: "fell silent",
	}[change]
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

// offsets reports whether a worker's slots count against those of one that is gone. A deploy starts
// the new worker first, and kills the old one after a grace period unless it leaves. Two workers
// that started or went together are peers.
func offsets(newer, gone *pb.WorkerEvent) bool {
	const graceMax, together = time.Minute, 15 * time.Second

	overlapMax := graceMax
	if health.Change(gone.Change) == health.Left {
		overlapMax = health.DrainMax
	}
	overlap := gone.Time.AsTime().Sub(newer.JoinTime.AsTime())
	younger := newer.JoinTime.AsTime().Sub(gone.JoinTime.AsTime()) > together
	stayed := health.Change(newer.Change) == health.Joined ||
		newer.Time.AsTime().Sub(gone.Time.AsTime()) > together

	// A cell notices a death late, so a prompt replacement can seem to have overlapped briefly.
	tookOver := overlap <= together || (overlap <= overlapMax && stayed)
	return newer != gone && (overlap <= 0 || (younger && tookOver))
}

// slotsLost returns the slots that have gone, less those that have come. It is only a sum, because
// nothing shows which worker a new one replaces.
func slotsLost(events []*pb.WorkerEvent) (lost int64) {
	// The earliest joins are used first, because they offset the fewest workers.
	events = slices.SortedStableFunc(slices.Values(events), func(a, b *pb.WorkerEvent) int {
		return a.JoinTime.AsTime().Compare(b.JoinTime.AsTime())
	})

	used := make([]int64, len(events))
	for _, gone := range events {
		if health.Change(gone.Change) == health.Joined {
			continue
		}

		rest := gone.Slots
		for i, newer := range events {
			if slots := min(rest, newer.Slots-used[i]); slots > 0 && offsets(newer, gone) {
				rest, used[i] = rest-slots, used[i]+slots
			}
		}
		lost += rest
	}
	return lost
}

// fallText compares the slots with their earlier number. That may have been higher, because a
// worker loses its slots while it drains, and has an event only some seconds after it has gone.
func fallText(w *pb.WorkerSummary, lost int64) string {
	return fmt.Sprintf("The workers have %s, down from at least %s",
		display.Count(w.Slots, "slot", "slots"), display.Number(w.Slots+lost))
}

// addMissingWorkers adds a fall in the slots, which is as urgent as the jobs that could use them.
// Without such jobs or a silent worker it is no condition, because autoscalers remove workers.
func (c *conditions) addMissingWorkers() {
	all := mergeEvents(c.cells)
	p := &pb.Problem{Kind: problem.LostWorkers, Name: problem.MissingWorkers, Count: slotsLost(all)}

	matters := problem.HasSilent(all)
	for _, other := range c.all {
		o := other.GetObstacle()
		if o.GetReason() == problem.SlotsReason && c.mayHaveRun(all, o.Name) {
			p.Severity, matters = max(p.Severity, other.Severity), true
		}
	}
	if p.Count == 0 || !matters || find(c.all, problem.NoWorker, "") != nil {
		return
	}

	// The fall may have begun earlier, but has lasted at least since the last worker went.
	gone := func(e *pb.WorkerEvent) bool { return health.Change(e.Change) != health.Joined }
	p.StartTime = all[slices.IndexFunc(all, gone)].Time

	var changes []string
	for text := range byChange(listedEvents(c.now, all)) {
		changes = append(changes, text)
	}
	p.Summary = fallText(c.overview.Workers, p.Count) + ": " + strings.Join(changes, "; ") + "."
	p.Advice = "Unless you meant to have fewer workers, start the missing ones."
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

// mayHaveRun reports whether a worker that is gone may have offered an operation. The empty name
// stands for any operation.
func (c *conditions) mayHaveRun(events []*pb.WorkerEvent, operation string) bool {
	w := c.overview.Workers
	return slices.ContainsFunc(events, func(e *pb.WorkerEvent) bool {
		kind := slices.IndexFunc(w.Kinds, func(k *pb.WorkerKind) bool { return k.Id == e.Kind })
		return health.Change(e.Change) != health.Joined &&
			(operation == "" || kind < 0 || mayOffer(w, w.Kinds[kind], operation))
	})
}
