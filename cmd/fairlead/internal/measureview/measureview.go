// Package measureview prints the responses of MeasureService in any format. Start with
// [Tenant] and [Cell].
package measureview

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/measure"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// periodsNote explains why a tenant's metrics can differ from the status and from its SLO report.
const periodsNote output.Text = `"Now" covers up to the last 5 minutes. All figures, including
"This period", restart when the tenant is migrated or after a failover.`

// Tenant prints a tenant's metrics.
func Tenant(p *output.Printer, m *pb.GetTenantMeasuresResponse) error {
	var head output.Fields
	head.Line("Tenant", m.GetTenant())
	addCoverage(&head, m.GetCoverage())
	if m.Credit != nil {
		head.Line("Credit", units(m.GetCredit())+" "+m.GetCoverage().GetCostUnit())
	}

	var rows [][]string
	for _, l := range m.GetLanes() {
		head.Append(laneLines(l))
		for _, w := range l.GetOperations() {
			rows = append(rows, workRow(l.GetClass(), w))
		}
	}
	return p.Result(m.GetTenant(), m, head, workTable(rows), periodsNote)
}

func laneLines(l *pb.LaneMeasures) (fields output.Fields) {
	o := l.GetObjective()
	fields.Line("Class", cell.Class(l.GetClass()).String())
	fields.Line("SLO", objective(o))
	if l.GetElsewhere() {
		fields.Line("Moving", "another cell serves this class now, so its statistics are not shown")
	}

	fields.Line("Now", attainment(o, o.GetNow()))
	if o.GetNow().GetLate() > 0 {
		fields.Line("Reason", problem.DelayOfLane(o).Text())
	}

	fields.Line("This period", attainment(o, o.GetPeriod()))
	if ended := o.GetPeriodsKept() + o.GetPeriodsMissed(); ended > 0 {
		fields.Linef("Periods met", "%d of %d", o.GetPeriodsKept(), ended)
	}

	for _, a := range l.GetMissed() {
		fields.Line("Missed", a.GetStartTime().AsTime().Format(time.RFC3339)+" "+attainment(nil, a))
	}

	if o.GetReady() > 0 {
		// The overdue count is left out, because it falls between samples while these two do not.
		fields.Linef("Waiting", "%d at the last sample, the oldest for %s",
			o.GetReady(), output.ProtoDuration(o.GetOldestWait()))
	}

	addWork(&fields, l.GetTotal(), l.GetShare())
	return fields
}

// Cell prints a cell's metrics.
func Cell(p *output.Printer, m *pb.GetCellMeasuresResponse) error {
	var head output.Fields
	head.Line("Cell", m.GetCell())
	head.Line("Condition", m.GetCondition())
	head.Linef("Slots", "%d", m.GetSlots())
	addCoverage(&head, m.GetCoverage())
	if p.Wide() {
		head.Linef("Memory", "%s for %d tenants", output.Bytes(m.GetMemoryBytes()), m.GetTenants())
	}

	var rows [][]string
	for _, c := range m.GetClasses() {
		head.Append(classLines(c))
		rows = append(rows, workRow(c.GetClass(), c.GetTotal()))
	}
	return p.Result(m.GetCell(), m, head, workTable(rows))
}

func classLines(c *pb.ClassMeasures) (fields output.Fields) {
	fields.Line("Class", cell.Class(c.GetClass()).String())
	fields.Line("Now", views(c.GetNow()))
	fields.Line("This period", views(c.GetPeriod()))
	fields.Line("Breach causes", largestFirst(c.GetTenantsBroken(), number))

	if c.GetReady() > 0 {
		fields.Linef("Waiting", "%d, %d of them late", c.GetReady(), c.GetOverdue())
		fields.Linef("Oldest wait", "%s; excluding noisy tenants, %s",
			output.ProtoDuration(c.GetOldestWait()), output.ProtoDuration(c.GetOldestQuietWait()))
	}

	fields.Linef("Slots", "%d nominal, %d used, %d lent, %d borrowed, %d wanted",
		c.GetSlotsNominal(), c.GetSlotsUsed(), c.GetSlotsLent(),
		c.GetSlotsBorrowed(), c.GetSlotsWanted())
	if r := c.GetReclaim(); r.GetCount() > 0 {
		fields.Linef("Reclaimed", "%d times, within %s",
			r.GetCount(), output.ProtoDuration(r.GetMax()))
	}

	addWork(&fields, c.GetTotal(), c.GetShare())
	return fields
}

// Objectives returns the table view of SLOs.
func Objectives() output.View[*pb.ObjectiveStatus] {
	name := (*pb.ObjectiveStatus).GetTenant
	return output.NewView(name, func(o *pb.ObjectiveStatus, f *output.Fields) {
		f.Column("TENANT", o.GetTenant())
		f.Column("CLASS", cell.Class(o.GetClass()).String())
		f.Column("SLO", objective(o))
		f.Column("NOW", complianceText(o.GetNow()))
		f.Column("PERIOD", complianceText(o.GetPeriod()))
		f.Column("LATE", o.GetNow().GetLate())
		f.Column("LONGEST WAIT", output.ProtoDuration(o.GetLongestWait()))
		f.Column("REASON", cmp.Or(cause(o, o.GetNow()), cause(o, o.GetPeriod()), output.None))
		f.Column("PROBLEM", problem.Title(o.GetProblem()))
		f.Column("[CELL]", o.GetCell())
		f.Column("[WAITING]", o.GetReady())
		f.Column("[SLOTS]", fmt.Sprintf("%.1f", o.GetSlotsUsed()))
		f.Column("[SHARE]", fmt.Sprintf("%.1f", o.GetSlotsEntitled()))
		f.Column("[NOISY]", strconv.FormatBool(o.GetNoisy()))
		f.Column("[PERIODS MET]", o.GetPeriodsKept())
		f.Column("[PERIODS MISSED]", o.GetPeriodsMissed())
		f.Column("[PLAN]", o.GetPlan())
	})
}

// WorstFirst orders the lanes of several cells as each cell orders its own.
func WorstFirst(a, b *pb.ObjectiveStatus) int { return rank(a).Compare(rank(b)) }

func rank(o *pb.ObjectiveStatus) measure.Rank {
	s := measure.Standing{
		Lane:      cell.Lane{Tenant: cell.TenantID(o.GetTenant()), Class: cell.Class(o.GetClass())},
		Objective: tenancy.Objective{Within: o.GetWithin().AsDuration()},
		Now:       measure.Attainment{Broken: o.GetNow().GetBroken(), Late: o.GetNow().GetLate()},
		Period:    measure.Attainment{Late: o.GetPeriod().GetLate()},
		Longest:   o.GetLongestWait().AsDuration(),
	}
	return s.Rank()
}

// Gap describes the part of a response's window that has no data, or returns "" if there is none.
func Gap(c *pb.MeasureCoverage) string {
	if c.GetUnknown().AsDuration() <= 0 {
		return ""
	}
	text := "no data before " + c.GetStartTime().AsTime().Format(time.RFC3339)
	if c.GetLeaderGap() != nil && c.GetStartTime().AsTime().Equal(c.GetKnownSince().AsTime()) {
		text += ", when this leader took over, " + output.ProtoDuration(c.GetLeaderGap()) +
			" after the previous leader's last log entry"
	}
	return text
}

func addCoverage(fields *output.Fields, c *pb.MeasureCoverage) {
	fields.Linef("Covers", "the last %s; quantiles are accurate to %.0f%%",
		output.Duration(c.GetEndTime().AsTime().Sub(c.GetStartTime().AsTime())),
		100*c.GetRelativeError())
	fields.Line("Gap", Gap(c))
}

func addWork(fields *output.Fields, w *pb.WorkMeasures, s *pb.ShareMeasures) {
	fields.Line("Wait causes", largestFirst(w.GetWaitSeconds(), seconds))
	if w.GetWaitSeconds()[cell.WaitSuspended.String()] > 0 {
		fields.Line("Suspended",
			"a sum over all jobs, which may include their wait in the former cell")
	}

	fields.Line("Late during", largestFirst(w.GetLate(), number))
	fields.Line("Rejected", largestFirst(w.GetRefused(), number))
	if s.GetDelivered()+s.GetEntitled() > 0 {
		fields.Linef("Slot time", "%s delivered, %s entitled",
			seconds(s.GetDelivered()), seconds(s.GetEntitled()))
	}
	if s.GetReservationDue() > 0 {
		fields.Linef("Reservation", "%s delivered, %s due",
			seconds(s.GetReservationDelivered()), seconds(s.GetReservationDue()))
	}
}

func workTable(rows [][]string) output.Block {
	if len(rows) == 0 {
		return output.Text("No job was submitted, started or finished in this window.")
	}
	return output.NewTable(
		"CLASS", "OPERATION", "STARTED", "WAIT P50", "P95", "P99", "RUN P50", "P99",
		"SUCCEEDED", "FAILED", "[LOST]", "[EXPIRED]", "[SUBMITTED]", "[WAIT MAX]", "[COST]",
		"[ESTIMATE ERROR]", "[THROTTLED]",
	).AddRows(rows...)
}

func workRow(class pb.Class, w *pb.WorkMeasures) []string {
	d, wait, run := output.ProtoDuration, w.GetWait(), w.GetService()
	ended := func(o measure.Outcome) string { return number(w.GetOutcomes()[o.String()]) }
	failed := w.GetOutcomes()[measure.Failed.String()] - w.GetThrottled()
	return []string{
		cell.Class(class).String(), cmp.Or(w.GetOperation(), "(all)"), number(wait.GetCount()),
		d(wait.GetP50()), d(wait.GetP95()), d(wait.GetP99()), d(run.GetP50()), d(run.GetP99()),
		ended(measure.Succeeded), number(failed), ended(measure.Lost), ended(measure.Expired),
		number(w.GetSubmitted()), d(wait.GetMax()), units(w.GetCost()),
		percent(w.GetEstimateError(), w.GetCost()), number(w.GetThrottled()),
	}
}

func objective(o *pb.ObjectiveStatus) string {
	ppm := int64(math.Round(o.GetPercent() * 1e4))
	text := tenancy.Objective{PPM: ppm, Within: o.GetWithin().AsDuration()}.String()
	return strings.Replace(text, ",", " in ", 1)
}

func complianceText(a *pb.Attainment) string {
	switch jobs := a.GetOnTime() + a.GetLate(); {
	case jobs == 0:
		return output.None
	case a.GetBroken():
		return "BREACHED " + percent(a.GetOnTime(), jobs)
	default:
		return "met " + percent(a.GetOnTime(), jobs)
	}
}

// attainment describes a period. o supplies the details of a cause that persists, and may be nil.
func attainment(o *pb.ObjectiveStatus, a *pb.Attainment) string {
	text := fmt.Sprintf("%s: %d on time, %d late", complianceText(a), a.GetOnTime(), a.GetLate())
	switch {
	case a.GetLate() > 0:
		return text + "; reason: " + cause(o, a) + "; condition: " + a.GetCondition()
	case a.GetOnTime() > 0:
		return text
	default:
		return "no job started or is late"
	}
}

// AddDiagnosis adds the account of each class that has late jobs.
func AddDiagnosis(desc *output.Fields, m *pb.GetTenantMeasuresResponse) {
	for _, l := range m.GetLanes() {
		o := l.GetObjective()
		if o.GetNow().GetLate() == 0 {
			continue
		}

		delay := problem.DelayOfLane(o)
		desc.Line("SLO, "+output.Enum(l.GetClass(), "CLASS_"), attainment(o, o.GetNow()))
		desc.Line("Reason", delay.Text())
		if len(delay.Parts) > 0 {
			desc.Line("Wait", delay.Parts.Text())
		}
	}
}

func cause(o *pb.ObjectiveStatus, a *pb.Attainment) string {
	if a.GetCause() == "" {
		return ""
	}
	return problem.DelayOfPeriod(o, a).Label()
}

func views(v *pb.ObjectiveViews) string {
	jobs := v.GetJobsOnTime() + v.GetJobsLate()
	if jobs == 0 {
		return "no job started or is late"
	}
	return fmt.Sprintf("%s of %d jobs on time; SLO met for %d of %d tenants",
		percent(v.GetJobsOnTime(), jobs), jobs,
		v.GetTenantsKept(), v.GetTenantsKept()+v.GetTenantsBroken())
}

// percent rounds down, so that a breached SLO never appears to meet its target.
func percent(part, all int64) string {
	if all == 0 {
		return output.None
	}
	return strconv.FormatFloat(math.Floor(1e4*float64(part)/float64(all))/100, 'f', -1, 64) + "%"
}

func largestFirst[V cmp.Ordered](m map[string]V, format func(V) string) string {
	names := slices.SortedFunc(maps.Keys(m), func(a, b string) int {
		return cmp.Or(cmp.Compare(m[b], m[a]), cmp.Compare(a, b))
	})
	for i, name := range names {
		names[i] = words(name) + " " + format(m[name])
	}
	return strings.Join(names, ", ")
}

func words(name string) string { return strings.ToLower(strings.ReplaceAll(name, "_", " ")) }
func number(n int64) string    { return strconv.FormatInt(n, 10) }
func units(micro int64) string { return fmt.Sprintf("%.2f", float64(micro)/1e6) }

func seconds(s float64) string {
	const most = 9e9 // the limit of a time.Duration, which the total wait of a flood can exceed
	return output.Duration(time.Duration(min(s, most) * float64(time.Second)))
}
