package report

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell/lib/text/display"
)

// reading summarizes the table in prose.
func (r *Report) reading() string {
	var sentences []string
	if light, heavy, ok := r.runs[0].contrastingCohorts(); ok {
		sentences = r.cohortReading(light.Name, heavy.Name)
	} else {
		sentences = r.plainReading()
	}
	return strings.Join(append(sentences, r.unfinishedReading()...), " ")
}

// cohortRun is a run with its light and heavy cohorts.
type cohortRun struct {
	*Summary
	light, heavy *Group
}

// cohortReading describes which policy protects the light cohort, and the cost to the heavy one.
func (r *Report) cohortReading(light, heavy string) []string {
	var runs []cohortRun
	for _, s := range r.runs {
		if l, h := find(s.Cohorts, light), find(s.Cohorts, heavy); l != nil && h != nil &&
			l.Completed > 0 && h.Completed > 0 {
			runs = append(runs, cohortRun{s, l, h})
		}
	}

	if len(runs) == 0 {
		return nil
	}

	lightName, heavyName := plain(light), plain(heavy)
	if len(runs) == 1 {
		run := runs[0]
		s := fmt.Sprintf("A job of %s waits at most %s", lightName, span(run.light.Wait.Max))
		if run.light.Wait.P95 != run.light.Wait.Max {
			s += fmt.Sprintf(", and %s at p95", span(run.light.Wait.P95))
		}
		return []string{fmt.Sprintf("%s; %s is done after %s, and the slots are busy %s of the time.",
			s, heavyName, span(run.heavy.Finished),
			percent(run.Utilisation))}
	}

	best, worst := extremes(runs)
	if best.light.Wait.P95 == worst.light.Wait.P95 {
		return []string{fmt.Sprintf("A job of %s waits %s at p95 under every policy.",
			lightName, span(best.light.Wait.P95))}
	}

	s := fmt.Sprintf("Under %s a job of %s waits %s at p95, under %s %s",
		plain(best.Policy), lightName, span(best.light.Wait.P95), plain(worst.Policy),
		span(worst.light.Wait.P95))
	if best.light.Wait.P95 > 0 && worst.light.Wait.P95 >= 2*best.light.Wait.P95 {
		s += fmt.Sprintf(", %s as long", times(worst.light.Wait.P95, best.light.Wait.P95))
	}

	price := heavyPays(heavyName, best.heavy.took(), worst.heavy.took())
	sentences := append([]string{s + "; " + price + "."}, wasteful(runs, heavyName)...)

	differsFromTable := span(best.heavy.took()) != span(best.heavy.Finished)
	if differsFromTable {
		sentences = append(sentences, fmt.Sprintf("These times count from the first job of %s. "+
			"DONE"+nb+"AFTER also includes the %s before that job.", heavyName, span(best.heavy.Began)))
	}
	return sentences
}

// extremes returns the runs in which the light cohort waits least and longest. Ties for best go to
// the run that finishes the heavy cohort first.
func extremes(runs []cohortRun) (best, worst cohortRun) {
	byWait := func(a, b cohortRun) int { return cmp.Compare(a.light.Wait.P95, b.light.Wait.P95) }
	best = slices.MinFunc(runs, func(a, b cohortRun) int {
		return cmp.Or(byWait(a, b), cmp.Compare(a.heavy.Finished, b.heavy.Finished))
	})
	return best, slices.MaxFunc(runs, byWait)
}

// heavyPays describes the heavy cohort's cost of shortening the light cohort's waits.
func heavyPays(name string, best, worst time.Duration) string {
	switch {
	case best == worst:
		return fmt.Sprintf("%s is done at the same time, after %s", name, span(best))
	case best < worst:
		return fmt.Sprintf("%s is done sooner as well, after %s instead of %s", name, span(best), span(worst))
	case best >= 2*worst:
		return fmt.Sprintf("in exchange, %s takes %s as long, %s instead of %s",
			name, times(best, worst), span(best), span(worst))
	default:
		return fmt.Sprintf("in exchange, %s takes %.1f"+nb+"%% longer, %s instead of %s", name,
			100*(float64(best)/float64(worst)-1), span(best), span(worst))
	}
}

// wasteMin is the smallest difference in utilization, in percent, that is worth mentioning.
const wasteMin = 10

// wasteful names the policies that buy their waits with idle slots.
func wasteful(runs []cohortRun, heavy string) []string {
	most := 0.0
	for _, run := range runs {
		most = max(most, run.Utilisation)
	}

	var out []string
	for _, run := range runs {
		if most-run.Utilisation >= wasteMin {
			out = append(out, fmt.Sprintf("%s leaves %.0f"+nb+
				"%% of the slots' time unused, and %s takes %s.",
				plain(run.Policy), 100-run.Utilisation, heavy, span(run.heavy.took())))
		}
	}
	return out
}

// plainReading describes any other scenario: how many tenants wait less or longer under each policy
// than under the first. Tenants are counted, since an average would hide individual effects.
func (r *Report) plainReading() []string {
	first := r.runs[0]
	if len(r.runs) == 1 || len(first.Tenants) < 2 || first.All.Completed == 0 {
		return nil
	}

	var out []string
	for _, s := range r.runs[1:] {
		less, longer := 0, 0
		for i := range s.Tenants {
			if before := find(first.Tenants, s.Tenants[i].Name); before != nil {
				switch d := cmp.Compare(comparedWait(&s.Tenants[i]), comparedWait(before)); {
				case d < 0:
					less++
				case d > 0:
					longer++
				}
			}
		}

		if less+longer == 0 {
			out = append(out, fmt.Sprintf("Under %s every tenant waits as long at p95 as under %s.",
				plain(s.Policy), plain(first.Policy)))
			continue
		}

		group, before := worstFirst(s.Tenants)[0], worstFirst(first.Tenants)[0]
		out = append(out, fmt.Sprintf(
			"Under %s %s of %s less at p95 than under %s, and %s longer; the longest of these waits is %s (%s) instead of %s (%s).",
			plain(s.Policy), number(less),
			display.Count(len(first.Tenants), "tenant waits", "tenants wait"),
			plain(first.Policy), number(longer),
			span(group.Wait.P95), plain(group.Name), span(before.Wait.P95), plain(before.Name),
		))
	}
	return out
}

// comparedWait returns a group's p95 wait for a comparison. A group that never started a job has no
// measured wait, and must not count as the best.
func comparedWait(g *Group) time.Duration {
	if g.Completed+g.Running == 0 && g.Waiting+g.Expired > 0 {
		return math.MaxInt64
	}
	return g.Wait.P95
}

// unfinishedReading warns of waits that are not in the figures.
func (r *Report) unfinishedReading() []string {
	var which []string
	for _, s := range r.runs {
		if n := s.All.Waiting; n > 0 {
			which = append(which, fmt.Sprintf("%s under %s", number(n), plain(s.Policy)))
		}
	}
	if len(which) == 0 {
		return nil
	}
	return []string{"Jobs that had not started when the simulation ended are not counted in the " +
		"waits: " + listed(which) + "."}
}

// objective shows both views of the objective.
func (r *Report) objective() string {
	views := make([]*View, len(r.runs))
	g := &grid{columns: []column{
		{head: "POLICY", left: true},
		{head: "P99", over: "all work"},
		{head: "ON TIME", over: "all work"},
		{head: "SLO", over: "all work", left: true},
		{head: "IN BREACH", over: "tenants"},
		{head: "SLO", over: "tenants", left: true},
		{head: "WORST P99", over: "tenants"},
		{head: "TENANT", over: "tenants", left: true},
	}}
	verdict := map[bool]string{true: "met", false: "MISSED"}
	for i, s := range r.runs {
		v := Look(s, r.o.Objective)
		views[i] = v
		cells := []string{
			plain(s.Policy), span(v.Work.P99), percent(float64(v.Work.percent())), verdict[!v.Work.Late],
			fmt.Sprintf("%s of %s", number(len(v.Breaches)), number(v.Tenants)), verdict[v.Met()], "-", "-",
		}
		if len(v.Breaches) > 0 {
			cells[6], cells[7] = v.Breaches[0].p99(), cut(plain(v.Breaches[0].Name), nameWidthMax)
		}
		g.add(cells...)
	}

	head := fmt.Sprintf("SLO: %d %% of jobs done within %s of their arrival\n\n",
		ObjectivePercent, span(r.o.Objective))
	return spaced(head) + g.String() + r.breaches(views)
}

func (s *Standing) p99() string {
	if s.P99 == 0 {
		return "-"
	}
	return span(s.P99)
}

// namesMax is how many tenants in breach are named.
const namesMax = 12

// breaches names the tenants in breach under each policy, and says where the view of all work hides
// them.
func (r *Report) breaches(views []*View) string {
	var b strings.Builder
	for i, v := range views {
		if v.Met() {
			continue
		}

		var names []string
		for k := range v.Breaches {
			if k == namesMax && !r.o.Wide {
				names = append(names, number(len(v.Breaches)-k)+" more")
				break
			}
			s := &v.Breaches[k]
			names = append(names, plain(s.Name)+nb+s.p99())
		}

		lead := "In breach under " + plain(r.runs[i].Policy) + ", worst p99 first"
		if !v.Work.Late {
			lead += ", and hidden in the overall figures"
		}
		b.WriteString("\n" + wrap(lead+": "+listed(names)+".", r.width()) + "\n")
	}
	return b.String()
}
