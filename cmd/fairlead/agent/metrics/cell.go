package metrics

import (
	"math"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/cellserver/statusservice"
	"github.com/fairlead/fairlead/cell/measure"
	"github.com/fairlead/fairlead/cell/replica"
	"github.com/fairlead/fairlead/cell/shed"
)

// microsPerUnit converts a cell.Cost to the cell's cost unit.
const microsPerUnit = 1e6

// Cell is the source of a cell replica's metrics.
type Cell struct {
	Name        string
	Log         func() Log
	Server      CellServer
	DiskFreeMin int64
	// Alone is set for a single server, whose workers neither float nor count as pinned.
	Alone bool
	// Report returns nil on a follower.
	Report func() *statusservice.Report
}

// CellServer is the part of a running cell that metrics are read from.
type CellServer interface {
	Occupancy() replica.Occupancy
	Hits() (map[cellserver.HitKind]int64, []cellserver.ObservedHits)
	// Summary returns false on a follower, and if statistics are off.
	Summary() (measure.Summary, bool)
	// Overload returns false on a follower.
	Overload() (shed.Status, bool)
}

func (c *Cell) write(w writer) {
	w = w.with("cell", c.Name)
	writeLog(w.with("log", "cell"), c.Log())
	w.with("log", "cell").gauge("fairlead_disk_free_min_bytes", float64(c.DiskFreeMin),
		"Free disk space below which a cell rejects submissions.")
	writeOccupancy(w, c.Server.Occupancy())
	writeHits(w, c.Server)
	if overload, ok := c.Server.Overload(); ok {
		writeOverload(w, &overload)
	}
	if summary, ok := c.Server.Summary(); ok {
		writeSummary(w, &summary)
		if !c.Alone {
			writeFloating(w, summary.Loads)
		}
	}
	if report := c.Report(); report != nil {
		writeReport(w, report)
	}
}

func writeOccupancy(w writer, o replica.Occupancy) {
	w.gauge("fairlead_room_jobs", float64(o.Jobs), "Unfinished jobs.")
	w.gauge("fairlead_room_jobs_limit", float64(o.JobsMax),
		"The value of the limit backlog-jobs-max.")
	w.gauge("fairlead_room_bytes", float64(o.Bytes), "Total size of unfinished jobs.")
	w.gauge("fairlead_room_limit_bytes", float64(o.BytesMax),
		"The value of the limit backlog-bytes-max.")
	w.gauge("fairlead_room_keys", float64(o.Keys), "Idempotency keys that the cell stores.")
	w.gauge("fairlead_room_keys_limit", float64(o.KeysMax),
		"The value of the limit key-records-max.")
	writeAllowance(w.with("resource", "memory"), o.MemoryMax, o.Held.Committed(), o.Total.Resident())
	writeAllowance(w.with("resource", "disk"), o.DiskMax, o.Held.Disk, o.Total.Disk)
	const evicted = "Finished jobs that were evicted before their retention ended."
	w.with("kind", "failed").counter("fairlead_jobs_evicted_total",
		float64(o.Evictions.Failed.Jobs), evicted)
	w.with("kind", "other").counter("fairlead_jobs_evicted_total",
		float64(o.Evictions.Other.Jobs), evicted)
}

func writeAllowance(w writer, limit, held, used int64) {
	w.gauge("fairlead_allowance_limit_bytes", float64(limit),
		"Memory or disk space for jobs and idempotency keys.")
	w.gauge("fairlead_allowance_held_bytes", float64(held),
		"Part of the allowance that unfinished jobs and idempotency keys use or reserve.")
	w.gauge("fairlead_allowance_used_bytes", float64(used),
		"Part of the allowance in use, including finished jobs.")
}

func writeSummary(w writer, s *measure.Summary) {
	for condition := range measure.Condition(measure.ConditionCount) {
		w.with("condition", condition.String()).flag("fairlead_cell_condition",
			s.Condition == condition, "1 for the cell's current condition.")
	}

	w.gauge("fairlead_slots", float64(s.Slots-s.IdleElsewhere),
		"Slots of the cell's live workers. A slot that several cells share counts in one of them.")
	w.gauge("fairlead_slots_available", float64(s.Slots),
		"Slots that run the cell's jobs or are idle. An idle shared slot counts in every cell.")
	w.gauge("fairlead_measures_start_timestamp_seconds", float64(s.Since.Time().Unix()),
		"When this leader started collecting statistics.")
	w.gauge("fairlead_measures_gap_seconds", s.Gap.Seconds(),
		"Time between the previous leader's last log entry and this leader's first statistics.")
	w.gauge("fairlead_measures_bytes", float64(s.Bytes), "Approximate memory used by statistics.")

	for i := range s.Plans {
		writePlan(w.with("plan", s.Plans[i].Name), &s.Plans[i])
	}

	writeLoads(w, s.Loads)

	for _, class := range cell.Classes() {
		of, c := w.with("class", class.String()), &s.Classes[class.Index()]
		writeJobs(of, c)
		writeObjectives(of, c)
		writeSlots(of, c)
		for i := range c.Operations {
			writeOperation(of.with("operation", c.Operations[i].Name), &c.Operations[i])
		}
	}
}

func writeJobs(w writer, c *measure.ClassSummary) {
	jobs := map[string]int64{
		"ready": c.Ready, "sidelined": c.Sidelined, "delayed": c.Delayed, "leased": c.Leased,
	}
	for state, n := range jobs {
		w.with("state", state).gauge("fairlead_jobs", float64(n),
			"Jobs that are delayed, ready, in the overflow queue (sidelined), or running (leased).")
	}

	w.counter("fairlead_jobs_submitted_total", float64(c.Submitted), "Accepted jobs.")
	w.counter("fairlead_jobs_sidelined_total", float64(c.SubmittedSidelined),
		"Jobs accepted into the overflow queue.")

	for _, count := range c.Refused {
		w.with("reason", count.Name).counter("fairlead_jobs_refused_total", float64(count.Value),
			"Jobs that the cell rejected.")
	}

	for _, p := range c.WaitParts {
		w.with("part", p.Name).counter("fairlead_wait_part_seconds_total", p.Seconds,
			"Total wait time of started jobs, by cause.")
	}

	w.gauge("fairlead_wait_oldest_seconds", c.OldestWait.Seconds(),
		"Current wait of the oldest ready job.")
	w.gauge("fairlead_wait_oldest_quiet_seconds", c.OldestQuietWait.Seconds(),
		"Current longest wait among tenants that are neither noisy nor at their own limits.")
}

func writeObjectives(w writer, c *measure.ClassSummary) {
	for condition := range measure.Condition(measure.ConditionCount) {
		in := w.with("condition", condition.String())
		in.counter("fairlead_jobs_started_total", float64(c.OnTime[condition]+c.Late[condition]),
			"Completed waits that were evaluated against an SLO.")
		in.counter("fairlead_jobs_late_total", float64(c.Late[condition]),
			"Completed waits that exceeded the tenant's SLO target.")
	}

	w.gauge("fairlead_jobs_overdue", float64(c.Overdue),
		"Ready jobs that have already exceeded their SLO target.")
	w.gauge("fairlead_tenants_active", float64(c.TenantsActive),
		"Tenants whose jobs started or waited in the last five minutes.")
	w.gauge("fairlead_tenants_noisy", float64(c.TenantsNoisy),
		"Tenants whose demand is far above their share.")

	for _, b := range c.TenantsBroken {
		w.with("cause", b.Name).gauge("fairlead_objective_tenants_broken", float64(b.Value),
			"Tenants whose SLO was breached over the last five minutes.")
	}

	w.counter("fairlead_objective_periods_kept_total", float64(c.PeriodsKept),
		"Periods in which a tenant's SLO was met, summed over tenants.")
	for _, m := range c.PeriodsMissed {
		w.with("cause", m.Name).counter("fairlead_objective_periods_missed_total", float64(m.Value),
			"Periods in which a tenant's SLO was missed, summed over tenants.")
	}
}

func writeSlots(w writer, c *measure.ClassSummary) {
	w.gauge("fairlead_slots_wanted", float64(c.SlotsWanted),
		"Slots needed to meet every SLO now, excluding demand above a flooding tenant's share.")
	w.gauge("fairlead_slots_nominal", float64(c.SlotsNominal),
		"The class's nominal share of the slots.")
	w.gauge("fairlead_slots_used", float64(c.SlotsUsed), "Slots that the class's jobs hold.")
	w.gauge("fairlead_slots_lent", float64(c.SlotsLent),
		"Slots of this class that are lent to the other class.")
	w.gauge("fairlead_slots_borrowed", float64(c.SlotsBorrowed),
		"Slots that this class has borrowed from the other class.")
	w.histogram("fairlead_slots_reclaim_seconds", &c.Reclaim,
		"How long the class waited to get lent slots back.")
	w.counter("fairlead_reservation_due_seconds_total", c.ReservationDue,
		"Reserved slot time for which tenants had jobs.")
	w.counter("fairlead_reservation_delivered_seconds_total", c.ReservationDelivered,
		"Reserved slot time that tenants received.")
}

func writeOperation(w writer, op *measure.OperationSummary) {
	w.histogram("fairlead_wait_seconds", &op.Wait,
		"Time from when a job is ready until it is leased.")
	w.histogram("fairlead_service_seconds", &op.Service, "Run time of attempts.")
	for outcome := range measure.Outcome(measure.OutcomeCount) {
		w.with("outcome", outcome.String()).counter(
			"fairlead_outcomes_total", float64(op.Outcomes[outcome]),
			"Finished attempts, and jobs that were cancelled or expired.")
	}
	w.counter("fairlead_cost_total", float64(op.Cost)/microsPerUnit,
		"Cost charged for attempts, in the cell's cost unit.")
	w.counter("fairlead_cost_estimate_error_total", float64(op.EstimateError)/microsPerUnit,
		"Difference between estimated and charged cost, in the cell's cost unit.")
}

func writeLoads(w writer, loads []measure.OperationLoad) {
	for i := range loads {
		of, l := w.with("operation", string(loads[i].Operation)), &loads[i]
		of.gauge("fairlead_operation_jobs_ready", float64(l.Ready), "The operation's ready jobs.")
		of.gauge("fairlead_operation_jobs_running", float64(l.Running),
			"The operation's jobs in the cell's slots.")
		of.gauge("fairlead_operation_wait_oldest_seconds", l.OldestWait.Seconds(),
			"Current wait of the operation's oldest ready job.")
		of.gauge("fairlead_operation_slots_wanted", thousandths(l.Wanted),
			"Slots that the operation needs to meet every SLO.")
		of.gauge("fairlead_operation_slots_wanted_with_backlog", thousandths(l.Wanted+l.Backlog),
			"The same, with the backlogs of floods.")
	}
}

func writeFloating(w writer, loads []measure.OperationLoad) {
	for i := range loads {
		l := loads[i].Floating
		if l == nil {
			continue
		}

		of := w.with("operation", string(loads[i].Operation))
		of.gauge("fairlead_operation_floating_jobs_running", thousandths(l.Running),
			"Running jobs beyond the slots of pinned workers. Absent unless those offer the operation.")
		of.gauge("fairlead_operation_floating_slots_wanted", thousandths(l.Wanted),
			"Wanted slots beyond those of pinned workers. Absent unless those offer the operation.")
		of.gauge("fairlead_operation_floating_slots_wanted_with_backlog", thousandths(l.WithBacklog),
			"The same, with the backlogs of floods.")
	}
}

// thousandths drops digits that would only lengthen the scrape.
func thousandths(slots float64) float64 { return math.Round(slots*1000) / 1000 }
