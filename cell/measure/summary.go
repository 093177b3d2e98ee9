package measure

import (
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
)

const (
	// CellOperationsMax limits the operations that a Summary lists per class. An operation is
	// listed once one of the cell's own workers runs it. See labels for the rest.
	CellOperationsMax = 32
	// ReasonsMax limits the distinct rejection reasons.
	ReasonsMax = 48
	// Other stands for the operations or reasons beyond a bound. It is not a valid operation name.
	Other = "(other)"
)

// Summary is the whole cell, without tenants. Counters and histograms only rise from Since on.
// Gauges are those of the last round, which began at Sampled.
type Summary struct {
	Since, Sampled cell.Instant
	// Gap is the time between the last log entry of the previous leader and Since.
	Gap       time.Duration
	Condition Condition
	Slots     int64           // of live workers
	Tenants   int64           // tenants with statistics whose interactive class is here
	Bytes     int64           // approximate memory of the statistics
	Classes   [2]ClassSummary // by cell.Class.Index
	Plans     []PlanSummary
	// Loads has Other and the operations with recent jobs, ordered by name. It is never modified.
	Loads []OperationLoad

	// IdleElsewhere is the part of Slots that is idle and that other cells count as theirs.
	IdleElsewhere int64
}

// ClassSummary is one class of a Summary.
type ClassSummary struct {
	Submitted          int64
	SubmittedSidelined int64 // of those
	// OnTime and Late count the waits that ended within and beyond their objective, by Condition.
	OnTime, Late  [ConditionCount]int64
	Refused       []Count // submissions by reason
	WaitParts     []Part  // of the waits that ended; every part is listed
	Operations    []OperationSummary
	Reclaim       Histogram // how long the class waited for slots that it had lent
	PeriodsKept   int64     // of all lanes
	PeriodsMissed []Count   // by cause; every cause is listed
	// ReservationDue is the reserved slot time that tenants had work for, and ReservationDelivered
	// how much of it they got, in slot-seconds.
	ReservationDue, ReservationDelivered float64

	Gauges
}

// Gauges is the state of a class at the end of a round.
type Gauges struct {
	Ready, Delayed, Leased int64 // jobs
	Sidelined              int64 // ready, and not counted in Ready
	Overdue                int64 // ready jobs that have waited beyond their objective
	// TenantsActive had jobs that started or waited in the last five minutes.
	TenantsActive, TenantsNoisy int64
	TenantsBroken               []Count // tenants whose SLO is breached now; every cause is listed
	// OldestWait is that of all ready jobs. OldestQuietWait leaves out tenants that are noisy or
	// held back by their own limits.
	OldestWait, OldestQuietWait time.Duration
	SlotsNominal, SlotsUsed     int64
	SlotsLent, SlotsBorrowed    int64
	// SlotsWanted is the number of slots that would meet every SLO of the class. A flood does not
	// raise it.
	SlotsWanted int64
	// Now and Period show objectives over the last five minutes and in the present period.
	Now, Period Views
}

// OperationSummary is one operation in one class.
type OperationSummary struct {
	Name          string
	Wait, Service Histogram
	Outcomes      [OutcomeCount]int64 // by Outcome
	// Cost is the total charge of finished attempts. EstimateError is the sum of the absolute
	// errors of their estimates.
	Cost, EstimateError cell.Cost
}

// Count is a number with its label.
type Count struct {
	Name  string
	Value int64
}

// Part is the time that jobs waited for one reason.
type Part struct {
	Name    string
	Seconds float64
}

const boundCount = 16

// Bounds returns the inclusive upper bounds of a Histogram's buckets.
func Bounds() [boundCount]time.Duration {
	const ms, s = time.Millisecond, time.Second
	return [...]time.Duration{
		ms, 5 * ms, 10 * ms, 25 * ms, 50 * ms, 100 * ms, 250 * ms, 500 * ms,
		s, 2500 * ms, 5 * s, 10 * s, 30 * s, time.Minute, 5 * time.Minute, time.Hour,
	}
}

// Histogram counts durations in the fixed buckets of Bounds.
type Histogram struct {
	Buckets [boundCount]uint64 // not cumulative
	Count   uint64             // includes what is above the last bound
	Seconds float64            // the sum
}

// Add counts one duration.
func (h *Histogram) Add(d time.Duration) {
	h.Count++
	h.Seconds += d.Seconds()
	bounds := Bounds()
	if i, _ := slices.BinarySearch(bounds[:], d); i < boundCount {
		h.Buckets[i]++
	}
}

// Outcome is how an attempt ended, or a job that was cancelled or expired.
type Outcome uint8

// The outcomes.
const (
	Succeeded Outcome = iota
	Failed
	Lost
	Released
	Preempted
	Cancelled
	Expired
)

// OutcomeCount is the number of outcomes.
const OutcomeCount = int(Expired) + 1

func (o Outcome) String() string {
	return [...]string{
		"succeeded", "failed", "lost", "released", "preempted", "cancelled", "expired",
	}[o]
}

// Condition is the operating state of a cell or lane.
type Condition uint8

// The conditions.
const (
	Normal Condition = iota
	Overload
	Failure
	Recovery
	Migration
)

// ConditionCount is the number of conditions.
const ConditionCount = int(Migration) + 1

func (c Condition) String() string {
	return [...]string{"normal", "overload", "failure", "recovery", "migration"}[c]
}
