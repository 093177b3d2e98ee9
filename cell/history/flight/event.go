// Package flight defines the flight recorder's format: job and worker events, packed into blocks.
// Start with [Event] and [Builder].
//
// It depends on neither files nor the engine. A block has a checksum and can be read on its own. It
// states the range of the log that it covers, so a reader finds any gap by comparing adjacent
// blocks.
package flight

import (
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// Kind is the type of an event. The numbers are stored, and readers skip unknown kinds.
type Kind uint8

// The kinds of event.
const (
	Arrival Kind = 1 // a job was accepted, or was retried by request after its end
	Start   Kind = 2 // an attempt was granted to a worker
	End     Kind = 3 // an attempt ended, or a job ended while it waited
	Slots   Kind = 4 // the workers' slots were counted; Cost repeats Amount if none is pinned
	Lane    Kind = 5 // a lane's reservation changed, or the lane came or left
	Woken   Kind = 6 // a job became ready after its handler's wait
)

// Flags are the yes-or-no details of an event. The bits are stored.
type Flags uint8

// The flags.
const (
	First   Flags = 1 << iota // Start: the job's first attempt
	OnTime                    // Start: within the tenant's objective
	Final                     // End: the job has ended, too
	Private                   // Start, End: on the tenant's own worker
	Resumed                   // Start: a lost attempt resumes
	Away                      // Lane: another cell has it
	Late                      // Start, End: a wait ended beyond the objective, whose PPM is Amount
	Retried                   // Arrival: by request after its end, which no rate or quota counts
)

// Source identifies the owner of an event's job.
type Source struct {
	Lane         cell.Lane
	Organization cell.OrganizationID
	Operation    cell.Operation

	// Plan and Generation are for cost records. They are not part of the stored form, so only a block
	// that comes straight from [Builder.Seal] has them.
	Plan       tenancy.PlanID
	Generation cell.Epoch
}

// Event is one thing that happened. Fields that its kind has no use for are zero. Durations are
// stored in whole microseconds.
type Event struct {
	Position
	Source
	// Scheduling, Deadline and the declared Cost are in both Arrival and Start, so that an attempt
	// can be replayed after its arrival was overwritten.
	cell.Scheduling

	Kind  Kind
	Flags Flags
	// Outcome and State of an End are an engine.OutcomeKind and an engine.JobState.
	Outcome, State uint8

	Job      uint64        // unique in the lane
	Ready    time.Duration // from At until the job may run, or 0 until Woken; in a Start, minus its wait
	Deadline time.Duration // from At; 0 for none
	Ran      time.Duration // End: how long the attempt held a slot
	Cost     cell.Cost     // declared; in an End, what the attempt was charged
	// Amount is the payload's size in an Arrival, the tokens used in an End, the count in Slots,
	// and the reservation in Lane.
	Amount int64
	// In an Arrival, Expected is the cost counted by rate limits and quotas, and Overhead is the
	// backlog size beyond Amount.
	Expected cell.Cost
	Overhead int64
}

// Is reports whether the event has a flag.
func (e *Event) Is(f Flags) bool { return e.Flags&f != 0 }

// Position is a place in a cell's log: the last entry applied, and the time.
type Position struct {
	Index uint64
	At    cell.Instant
}

// Includes reports whether q is not after p. It compares times too, because indexes repeat when a
// log is recreated.
func (p Position) Includes(q Position) bool { return q.Index <= p.Index && q.At <= p.At }

// SlotsInterval is the longest time between two Slots events while a cell has a leader.
const SlotsInterval = time.Minute
