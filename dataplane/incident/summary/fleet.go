package summary

import (
	"maps"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// Each cell estimates its part of the shared workers at its own time, so the parts need not add up
// to the fleet. This file fits them to the connected workers, whose slots every cell knows exactly.

// fitToWorkers corrects the cells' slots so that they add up to those of the connected workers, and
// so that no cell uses more slots than it has.
func fitToWorkers(cells []*pb.GetSituationResponse) {
	dropSilentWorkers(cells)
	for _, c := range cells {
		fitCell(c)
	}

	// A single cell may have been selected, and then keeps only its part.
	if len(cells) > 1 {
		divideSharedSlots(cells)
	}
}

// dropSilentWorkers removes from all cells the shared workers that one has found to be silent. A cell
// in which such a worker has no job learns of it only later, from the gateway.
func dropSilentWorkers(cells []*pb.GetSituationResponse) {
	var silent []string
	for _, c := range cells {
		silent = append(silent, c.GetSilentSessions()...)
	}

	for _, c := range cells {
		for _, session := range silent {
			slots, listed := c.GetSharedSlots()[session]
			if !listed {
				continue
			}

			delete(c.SharedSlots, session)
			c.Cell.Workers--
			c.Cell.WorkersShared--
			c.Cell.SlotsConnected -= slots
			c.Cell.Slots = min(c.Cell.Slots, c.Cell.SlotsConnected)
		}
	}
}

// useText says how many slots are in use, or is empty if no worker is connected.
func useText(w *pb.WorkerSummary, cells []*pb.GetSituationResponse) string {
	if w.Slots == 0 {
		return ""
	}

	where := ""
	if len(cells) == 1 && cells[0].Cell.WorkersShared > 0 {
		where = " by " + cells[0].Cell.Cell
	}
	return display.Number(w.Used) + " of " + display.Count(w.Slots, "slot is", "slots are") +
		" in use" + where + "."
}

// fitCell keeps a cell's figures between its unshared slots and all that are connected to it.
func fitCell(c *pb.GetSituationResponse) {
	about := c.Cell
	if about.SlotsConnected == 0 { // it has no workers
		about.SlotsConnected = about.Slots
	}

	used := min(problem.UsedSlots(about), about.SlotsConnected)
	problem.SetUsedSlots(about, used)
	about.Slots = min(about.SlotsConnected, max(about.Slots, used, unsharedSlots(c)))
}

// divideSharedSlots counts each shared slot in exactly one cell.
func divideSharedSlots(cells []*pb.GetSituationResponse) {
	var claimed int64
	workers := map[string]int64{}
	busy, idle := make([]int64, len(cells)), make([]int64, len(cells))
	unclaimed := make([]int64, len(cells))
	for i, c := range cells {
		maps.Copy(workers, c.SharedSlots)
		unshared := unsharedSlots(c)
		busy[i] = max(0, problem.UsedSlots(c.Cell)-unshared)
		idle[i] = c.Cell.Slots - unshared - busy[i]
		unclaimed[i] = c.Cell.SlotsConnected - c.Cell.Slots
		claimed += busy[i] + idle[i]
	}

	// A slot that two cells claim belongs to the one that runs a job in it.
	excess := claimed - slotsOf(workers)
	added, _ := apportion(-excess, unclaimed)
	fromIdle, rest := apportion(excess, idle)
	fromBusy, _ := apportion(rest, busy)

	for i, c := range cells {
		c.Cell.Slots += added[i] - fromIdle[i] - fromBusy[i]
		problem.SetUsedSlots(c.Cell, problem.UsedSlots(c.Cell)-fromBusy[i])
	}
}

// apportion divides an amount in proportion to some limits, and also returns what exceeds them. It
// treats a negative amount as zero.
func apportion(amount int64, limits []int64) (parts []int64, rest int64) {
	var room int64
	for _, limit := range limits {
		room += limit
	}
	left := max(0, min(amount, room))
	rest = max(0, amount-room)

	parts = make([]int64, len(limits))
	for i, limit := range limits {
		parts[i] = left * limit / max(1, room)
		left -= parts[i]
		room -= limit
	}
	return parts, rest
}

func slotsOf(workers map[string]int64) (sum int64) {
	for _, slots := range workers { // order-free: a sum
		sum += slots
	}
	return sum
}

func unsharedSlots(c *pb.GetSituationResponse) int64 {
	return c.Cell.SlotsConnected - slotsOf(c.SharedSlots)
}
