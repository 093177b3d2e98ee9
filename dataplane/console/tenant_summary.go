package console

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// worstLane picks the lane for a tenant's page: one with an SLO breach, else one delayed by its own
// backlog, else the busier one.
func worstLane(m *pb.GetTenantMeasuresResponse) *pb.LaneMeasures {
	rank := func(l *pb.LaneMeasures) []int64 {
		o := l.GetObjective()
		var level int64
		if isAffected(o.GetNow()) {
			level = 2
		} else if o.GetNow().GetBroken() {
			level = 1
		}
		return []int64{level, o.GetOverdue(), o.GetReady() + l.GetTotal().GetWait().GetCount()}
	}
	return slices.MaxFunc(m.GetLanes(), func(a, b *pb.LaneMeasures) int {
		return slices.Compare(rank(a), rank(b))
	})
}

func tenantSummary(c Caller, m *pb.GetTenantMeasuresResponse, waiting int64) summary {
	worst := worstLane(m)
	o := worst.GetObjective()
	now, sloTarget := o.GetNow(), duration(o.GetWithin())
	owner, holds := m.GetTenant()+"'s", "It holds %s of the slots; its share is %s."
	if c.Tenant != "" {
		owner, holds = "Your", "You hold %s of the slots; your share is %s."
	}

	subject := owner + " " + className(o.GetClass()) + " jobs"
	all := now.GetLate() + now.GetOnTime()
	v := summary{Tone: toneGood, Mark: "SLOs met"}
	migrating := slices.ContainsFunc(m.GetLanes(), (*pb.LaneMeasures).GetElsewhere)
	switch {
	case all+o.GetReady() == 0 && waiting > 0 && migrating:
		v.Headline = fmt.Sprintf("%s jobs are being migrated, and %s waiting.",
			owner, display.Count(waiting, "is", "are"))
	case all+o.GetReady() == 0 && waiting > 0:
		v.Headline = fmt.Sprintf("%s jobs are not late, but %s delayed or in the overflow queue.",
			owner, display.Count(waiting, "is", "are"))
		v.Lead = "The SLO does not cover that wait. "
	case all+o.GetReady() == 0:
		v.Headline = owner + " queue is idle: no job is waiting for a slot, and none started " +
			"recently."
	case !now.GetBroken():
		v.Headline = fmt.Sprintf("%s start within their target of %s.", subject, sloTarget)
		if exceedsTarget(o) {
			v.Headline = fmt.Sprintf("%s have not breached their SLO, but some have waited longer "+
				"than the target of %s.", subject, sloTarget)
		}
		v.Lead = fmt.Sprintf("The longest recent wait was %s. ", duration(o.GetLongestWait()))
	case o.GetOverdue() > 0:
		v.Tone, v.Mark = toneBad, "SLO breached: "+jobs(o.GetOverdue())+" late now"
		v.Headline = fmt.Sprintf("%s wait up to %s; the target is %s.",
			subject, duration(o.GetOldestWait()), sloTarget)
	default:
		v.Tone, v.Mark = toneBad, "SLO breached in the last few minutes; no job is late now"
		v.Headline = fmt.Sprintf("%s waited up to %s; the target is %s.",
			subject, duration(o.GetLongestWait()), sloTarget)
	}

	if now.GetBroken() {
		delay := problem.DelayOfLane(o)
		v.Lead = fmt.Sprintf("%s of %s started late or are still waiting: %s. ",
			display.Number(now.GetLate()), jobs(all), delay.Text())
		if !isAffected(now) {
			v.Tone, v.Mark = "", "Late ("+delay.Label()+"), which does not count as an SLO breach"
		} else if c.Operator() && delay.Cause.HasMitigations() {
			v.offer("Compare mitigations", href("incident", "cell", o.GetCell()))
		}
	}

	if o.GetSlotsUsed()+o.GetSlotsEntitled() > 0 {
		v.Lead += fmt.Sprintf(holds, amount(o.GetSlotsUsed()), amount(o.GetSlotsEntitled()))
	}

	v.addOtherLanes(m, worst, owner)
	return v
}

// exceedsTarget reports whether a job has recently waited longer than the SLO target. That need not
// breach the SLO.
func exceedsTarget(o *pb.ObjectiveStatus) bool {
	return o.GetLongestWait().AsDuration() > o.GetWithin().AsDuration()
}

// addTenantHealth lists the tenant's problems, and leads with the worst. Late jobs keep the page's
// own summary, which has more detail.
func (p *page) addTenantHealth(ctx context.Context, v *visit, tenant string) {
	h, err := healthOf(ctx, v, tenant)
	p.missing("current problems", err)
	if err != nil && p.Tone == toneGood {
		p.Tone = ""
	}

	p.setHealth(v, tenant, h)
	problems := h.GetProblems()
	if len(problems) == 0 {
		return
	}
	p.health.headlineFirst()

	worst, breached := problems[0], p.Tone == toneBad
	p.Tone = severityTone(worst)
	if worst.GetKind() != problem.LateJobs || !breached {
		p.Notes = append([]string{strings.TrimSpace(p.Headline + " " + p.Lead)}, p.Notes...)
		p.Headline, p.Lead = worst.GetSummary(), ""
		p.Mark = display.Count(int64(len(problems))+h.GetOmitted(), "problem", "problems")
		if v.Tenant == "" {
			p.Mark = tenant + " has " + p.Mark
		}
	}
}

func (s *summary) addOtherLanes(
	m *pb.GetTenantMeasuresResponse, worst *pb.LaneMeasures, owner string,
) {
	for _, l := range m.GetLanes() {
		o, subject := l.GetObjective(), owner+" "+className(l.GetClass())+" jobs"
		switch {
		case l.GetElsewhere():
			s.Gaps = append(s.Gaps, subject+" are in another cell during a migration and are not "+
				"counted.")
		case l == worst:
		case o.GetNow().GetBroken():
			s.Notes = append(s.Notes,
				subject+" are late too: "+problem.DelayOfLane(o).Text()+".")
		case o.GetNow().GetOnTime() > 0 && !exceedsTarget(o):
			s.Unaffected = subject + " start within their target of " + duration(o.GetWithin()) +
				"."
		}
	}

	if c := m.GetCoverage(); c.GetUnknown().AsDuration() > 0 {
		s.Notes = append(s.Notes, "Waits before "+clock(c.GetStartTime())+" are unknown.")
	}
}

// supportMessage returns a message that support can send to the customer. It names no tenant.
func supportMessage(o *pb.ObjectiveStatus) string {
	now := o.GetNow()
	if !now.GetBroken() {
		return ""
	}
	text := fmt.Sprintf("In the last few minutes your %s jobs waited up to %s to start: %s. ",
		className(o.GetClass()), duration(o.GetLongestWait()),
		problem.DelayOfLane(o).ForTenant().Text())
	if o.GetOverdue() == 0 {
		return text + "No job is late at the moment."
	}
	return text + "Waiting jobs keep their place in the queue, so you do not need to submit them " +
		"again."
}
