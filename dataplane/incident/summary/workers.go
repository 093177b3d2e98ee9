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
// worker may be dead, frozen or cut off.

// eventsMax limits the events of a summary. Its text counts them all.
const eventsMax = 20

// summarizeWorkers returns the summary of the cells' workers. use is the result of useText.
func summarizeWorkers(now time.Time, cells []*pb.GetSituationResponse, use string) *pb.WorkerSummary {
	w := &pb.WorkerSummary{}
	var sharedMax int64
	var known bool
	shared := map[string]int64{}
	for _, c := range cells {
		known = known || c.Cell.State != Unknown
		w.Connected += c.Cell.Workers - c.Cell.WorkersShared
		w.Slots += unsharedSlots(c)
		w.Used += problem.UsedSlots(c.Cell)
		sharedMax = max(sharedMax, c.Cell.WorkersShared)
		maps.Copy(shared, c.SharedSlots)
	}
	w.Connected += max(sharedMax, int64(len(shared)))
	w.Slots += slotsOf(shared)
	if slices.ContainsFunc(cells, LacksWorkers) {
		w.Slots = 0
	}

	events := mergeEvents(cells)
	w.Events = events[:min(len(events), eventsMax)]

	switch {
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

	verb := string(change)
	if change == health.Silent {
		verb = "fell silent"
	}
	if len(events) > 1 {
		verb += ", the last"
	}
	return fmt.Sprintf("%s %s at %s", namesText(events), verb, Clock(now, events[0].Time.AsTime()))
}

// namesText names the workers of some events, as in "w2 and 3 others".
func namesText(events []*pb.WorkerEvent) string {
	name := func(e *pb.WorkerEvent) string { return cmp.Or(e.Worker, e.Session) }
	switch len(events) {
	case 1:
		return name(events[0])
	case 2:
		return name(events[0]) + " and " + name(events[1])
	}
	return name(events[0]) + " and " + display.Plural(len(events)-1, "other")
}

// replaces reports whether a worker that has joined may stand in for a silent one. A deploy starts
// the new worker first, and kills the old one after a grace period. Two workers that started
// together are peers.
func replaces(joined, silent *pb.WorkerEvent) bool {
	const aheadMax, together = time.Minute, 15 * time.Second

	ahead := silent.Time.AsTime().Sub(joined.Time.AsTime())
	younger := joined.Time.AsTime().Sub(silent.JoinTime.AsTime()) > together
	return health.Change(joined.Change) == health.Joined && (ahead <= 0 || (ahead <= aheadMax && younger))
}

// addMissingWorkers adds the slots of silent workers that were not replaced. Workers that leave in
// good order are no loss, because an autoscaler removes some all the time.
func (c *conditions) addMissingWorkers() {
	p := &pb.Problem{Kind: problem.LostWorkers, Name: problem.MissingWorkers}
	events := mergeEvents(c.cells)
	taken := make([]int64, len(events)) // the slots of each new worker that replace others
	var silent []*pb.WorkerEvent
	for _, e := range events {
		if health.Change(e.Change) != health.Silent {
			continue
		}

		missing := e.Slots
		for i, other := range events {
			if replaces(other, e) {
				slots := min(missing, other.Slots-taken[i])
				taken[i] += slots
				missing -= slots
			}
		}
		if missing > 0 {
			p.Count += missing
			silent = append(silent, e)
		}
	}
	if p.Count == 0 || c.find(problem.NoWorker, "") != nil {
		return
	}

	// The loss is as urgent as the jobs that wait for slots.
	for _, other := range c.all {
		if other.GetObstacle().GetReason() == problem.SlotsReason {
			p.Severity = max(p.Severity, other.Severity)
		}
	}

	p.StartTime = silent[len(silent)-1].Time
	p.Summary = fmt.Sprintf("%s missing: %s fell silent.",
		display.Count(p.Count, "slot is", "slots are"), namesText(silent))
	p.Advice = "Restart or replace the silent workers. Their jobs run again when their leases expire."
	p.Command = display.Command("worker list")
	c.all = append(c.all, p)
}
