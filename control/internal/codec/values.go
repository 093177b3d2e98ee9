package codec

import (
	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/migrate"
	"github.com/fairlead/fairlead/placement"
)

// This file describes the values that the log and snapshots store in the same form.

// Class describes a class, or 0 for none.
func Class(w *Wire, num int, c *cell.Class) { Enum(w, num, c, 0, cell.ClassBatch) }

// Credit describes a credit in three fields from num on.
func Credit(w *Wire, num int, c *tenancy.Credit) {
	Number(w, num, &c.Max)
	Number(w, num+1, &c.Refill)
	Number(w, num+2, &c.Extra)
}

// Starts describes a rate of starts in two fields from num on.
func Starts(w *Wire, num int, s *tenancy.StartRate) {
	Number(w, num, &s.Jobs)
	Number(w, num+1, &s.Per)
}

// Terms describes a tenant's terms, each by its number.
func Terms(w *Wire, num int, ts *tenancy.Terms) {
	was := ts.Values()
	values := was
	Sparse(w, num, values[:], 1, Number)
	if values != was {
		*ts = values.Terms()
	}
}

// Load describes a load in three fields from num on.
func Load(w *Wire, num int, l *placement.Load) {
	Number(w, num, &l.Compute)
	Number(w, num+1, &l.Jobs)
	Number(w, num+2, &l.Bytes)
}

// Rules describes placement rules in four fields from num on.
func Rules(w *Wire, num int, r *placement.Rules) {
	List(w, num, &r.Require, Label)
	Text(w, num+1, &r.Apart)
	Number(w, num+2, &r.ComputeMin)
	Text(w, num+3, &r.Cell)
}

// Label describes a label as a part.
func Label(w *Wire, num int, l *placement.Label) {
	w.Part(num, func() {
		Text(w, 1, &l.Key)
		Text(w, 2, &l.Value)
	})
}

// Options describes a migration's options as a part.
func Options(w *Wire, num int, o *migrate.Options) {
	w.Part(num, func() {
		Flag(w, 1, &o.Manual)
		Number(w, 2, &o.PauseMax)
		Number(w, 3, &o.CanaryJobs)
		Number(w, 4, &o.CanaryTime)
		Number(w, 5, &o.RollbackWindow)
		Number(w, 6, &o.BytesPerSecond)
		Number(w, 7, &o.Priority)
		Number(w, 8, &o.WipeDelayMax)
	})
}

// Gate describes a migration's gate as a part.
func Gate(w *Wire, num int, g *migrate.Gate) {
	w.Part(num, func() {
		Text(w, 1, &g.Name)
		Number(w, 2, &g.Verdict)
		Text(w, 3, &g.Evidence)
	})
}

// ProgressAmounts describes fields 1 to 7 of a migration's progress. The log and snapshots number
// the remaining two differently.
func ProgressAmounts(w *Wire, p *migrate.Progress) {
	Number(w, 1, &p.JobsTotal)
	Number(w, 2, &p.JobsCopied)
	Number(w, 3, &p.BytesCopied)
	Number(w, 4, &p.LagRecords)
	Number(w, 5, &p.LagBytes)
	Number(w, 6, &p.LagTime)
	Number(w, 7, &p.BytesPerSecond)
}

// Policy describes a tenant's policy as a part.
func Policy(w *Wire, num int, p *tenancy.TenantPolicy) {
	w.Part(num, func() {
		Text(w, 1, &p.Tenant)
		Text(w, 2, &p.Organization)
		Number(w, 3, &p.Weight)
		Pair(w, 4, &p.Reservation, Number)
		Number(w, 6, &p.Limit)
		Credit(w, 7, &p.Credit)
		Number(w, 10, &p.RunningMax)
		Starts(w, 11, &p.Starts)
		Number(w, 13, &p.BacklogJobsMax)
		Number(w, 14, &p.BacklogBytesMax)
		Terms(w, 15, &p.Terms)
		Text(w, 16, &p.Quotas)
		Number(w, 17, &p.Groups)
		Text(w, 18, &p.Pauses)
		Number(w, 19, &p.Epoch)
		Text(w, 40, &p.DataKey)
		Text(w, 50, &p.QuotaResets)
		TextSettings(w, p)
		Text(w, 121, &p.PlanSchedules)
		Number(w, 122, &p.PlanJoined)
		Text(w, 140, &p.Plan)
		Number(w, 150, &p.PredecessorEpoch)
		Restore(w, &p.Restore)
	})
}

// Restore describes a tenant's latest restore, which has the same numbers in every record.
func Restore(w *Wire, r *tenancy.Restore) {
	Number(w, 170, &r.Saved)
	Number(w, 171, &r.At)
}

// TextSettings describes a policy's text settings, which have the same numbers in every record.
func TextSettings(w *Wire, p *tenancy.TenantPolicy) {
	for _, t := range p.TextSettings() {
		Text(w, t.Field, t.Value)
	}
}
