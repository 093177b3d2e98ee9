package metrics

import (
	"strconv"
	"strings"

	"github.com/fairlead/fairlead/cell/cellserver/statusservice"
	"github.com/fairlead/fairlead/cell/measure"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// writeHealth exports a leader's part of the health summary, so that alerts agree with fairlead
// status. A summary has at most three problems of a kind, which limits the series.
func writeHealth(w writer, h *pb.Health) {
	w.gauge("fairlead_health_problems", float64(int64(len(h.GetProblems()))+h.GetOmitted()),
		"Problems that this leader contributes to the health summary.")
	for _, p := range h.GetProblems() {
		severity := strings.ToLower(strings.TrimPrefix(p.GetSeverity().String(), "SEVERITY_"))
		of := w.with("kind", problem.Label(p.GetKind())).with("severity", severity)
		of.with("name", p.GetName()).gauge("fairlead_health_problem", float64(p.GetCount()),
			"The size of a current problem, as `fairlead status` shows it. Absent when there is none.")
	}
}

// writeCensus exports the counts instead of their result, because only the sum of all cells shows
// whether most tenants are affected.
func writeCensus(w writer, c *pb.TenantCensus) {
	w.gauge("fairlead_health_tenants_active", float64(c.GetActive()),
		"Tenants that submitted in the last minute, or have ready or running jobs.")
	for state, rejected := range map[string]bool{problem.MostLate: false, problem.MostRejected: true} {
		tenants := map[bool]int64{false: 0, true: 0}
		for _, g := range c.GetGroups() {
			if g.GetRejected() == rejected {
				tenants[g.GetOwnLimit()] += g.GetTenants()
			}
		}

		for ownLimit, n := range tenants {
			of := w.with("state", state).with("own_limit", strconv.FormatBool(ownLimit))
			of.gauge("fairlead_health_tenants_affected", float64(n),
				"Active tenants that are late or cannot submit, whatever the cause.")
		}
	}
}

func writeReport(w writer, r *statusservice.Report) {
	writeHealth(w, r.Health)
	writeCensus(w, r.Census)
	t := &r.Totals
	for result, n := range map[string]int64{
		"delivered": t.WebhooksDelivered, "retried": t.WebhooksRetried, "abandoned": t.WebhooksAbandoned,
	} {
		w.with("result", result).counter("fairlead_webhook_attempts_total", float64(n),
			"Attempts to deliver a webhook.")
	}

	for result, n := range map[string]int64{
		"succeeded": t.BatchesSucceeded,
		"failed":    t.BatchesFailed,
	} {
		w.with("result", result).counter("fairlead_batches_finished_total", float64(n),
			"Job batches that finished.")
	}

	if r.Inventory != nil {
		writeInventory(w, r.Inventory)
	}
}

func writeInventory(w writer, inventory *statusservice.Inventory) {
	for state, n := range map[string]int64{
		"active":  inventory.SchedulesActive,
		"paused":  inventory.SchedulesPaused,
		"stalled": inventory.SchedulesStalled,
	} {
		w.with("state", state).gauge("fairlead_schedules", float64(n), "Schedules by state.")
	}

	for state, n := range map[string]int64{
		"open":    inventory.BatchesOpen,
		"closed":  inventory.BatchesClosed,
		"stalled": inventory.BatchesStalled,
	} {
		w.with("state", state).gauge("fairlead_batches", float64(n),
			"Unfinished job batches. A stalled one is open and has been idle for an hour.")
	}

	w.gauge("fairlead_webhooks_pending", float64(inventory.Webhooks),
		"Webhooks that wait for their job to finish, or for delivery.")
	for _, b := range inventory.Budgets[:min(len(inventory.Budgets), SeriesMax)] {
		of := w.with("budget", string(b.ID))
		of.gauge("fairlead_budget_share", float64(b.Share), "Units of the budget that the cell may use.")
		of.gauge("fairlead_budget_used", float64(b.Used),
			"Units of a shared budget that running jobs hold, or that started in its last period.")
		of.gauge("fairlead_budget_waiting_jobs", float64(b.Jobs), "Jobs that wait for the budget.")
	}
}

func writePlan(w writer, p *measure.PlanSummary) {
	w.histogram("fairlead_plan_wait_seconds", &p.Wait, "Waits of the plan's jobs.")
	w.counter("fairlead_plan_cost_total", float64(p.Cost)/microsPerUnit,
		"Cost charged to the plan's tenants, in the cell's cost unit.")
	for event, n := range map[string]int64{
		"submitted": p.Submitted, "rejected": p.Rejected, "late": p.Late, "succeeded": p.Succeeded,
		"failed": p.Failed,
	} {
		w.with("event", event).counter("fairlead_plan_jobs_total", float64(n),
			"Jobs of the plan's tenants that were submitted or rejected, and attempts that were "+
				"late, succeeded or failed.")
	}
}
