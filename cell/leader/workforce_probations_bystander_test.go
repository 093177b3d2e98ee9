package leader

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/budget"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/sharing"
	"github.com/fairlead/fairlead/e2e/testenv"
)

var (
	bystanderScenes = flag.Uint64("bystander-scenes", 30,
		"the `number` of incidents of each kind in TestProbationReleasesABystander")
	bystanderSeed = flag.Uint64("bystander-seed", 0, "the `seed` of its first incident")
)

// killerIncident has a tenant whose jobs kill workers, beside small tenants and a harmless backlog.
type killerIncident struct {
	harmless int           // that tenant's other jobs for each killer
	run      time.Duration // of a killer, on average
}

// play returns the deaths, and the percentage of the time that the backlog is on probation.
func (k killerIncident) play(t *testing.T, seed uint64) (deaths, restricted float64) {
	const seconds = 400
	quiet := []cell.TenantID{"q0", "q1", "q2", "q3", "q4", "q5"}
	w := handlersSimulation(t, seed, append(quiet, "busy", "bad")...)
	w.unchecked = true

	random := rand.New(rand.NewPCG(seed, 4))
	slots := 4 << random.IntN(2)
	backlogRun := 15 * time.Second << random.IntN(4)
	badClass := cell.Classes()[random.IntN(2)]
	for i := range 8 {
		w.sdkWorker(fmt.Sprint("w", i), slots)
	}

	jobOf := func(tenant cell.TenantID, class cell.Class, mean time.Duration, crashes bool) job {
		run := mean*2/3 + time.Duration(random.Int64N(int64(mean*2/3)))
		return job{plan{tenant: tenant, class: class, run: run, crashes: crashes}, engine.Spec{}}
	}

	var backlog, bad []job
	for range 600 {
		backlog = append(backlog, jobOf("busy", cell.ClassBatch, backlogRun, false))
	}
	for range 100 {
		for range k.harmless {
			bad = append(bad, jobOf("bad", badClass, 2*time.Second, false))
		}
		bad = append(bad, jobOf("bad", badClass, k.run, true))
	}

	w.submit(backlog...)
	w.runFor(20 * time.Second)
	for jobs := range slices.Chunk(bad, 100) {
		w.submit(jobs...)
	}

	ofBystander := func(s budget.Stop) bool { return s.Tenant == "busy" }
	for range seconds {
		if random.IntN(4) > 0 {
			w.submit(jobOf(quiet[random.IntN(len(quiet))], cell.ClassInteractive, 2*time.Second, false))
		}
		w.runFor(time.Second)
		if slices.ContainsFunc(w.lead.Query().Stops(), ofBystander) {
			restricted += 100.0 / seconds
		}
	}
	return float64(w.crashed), restricted
}

// meanAndWorst sums up one figure of several incidents.
type meanAndWorst struct{ mean, worst float64 }

func (m *meanAndWorst) add(value float64) {
	m.mean += value / float64(*bystanderScenes)
	m.worst = max(m.worst, value)
}

func (m *meanAndWorst) exceeds(limit meanAndWorst) bool {
	return m.mean > limit.mean || m.worst > limit.worst
}

// A rule that frees the bystander could also free the killers, so the deaths have limits too.
func TestProbationReleasesABystander(t *testing.T) {
	testenv.NeedFull(t, "it plays many incidents")
	const atOnce = 300 * time.Millisecond

	for name, c := range map[string]struct {
		incident                 killerIncident
		deathsMax, restrictedMax meanAndWorst
	}{
		"rare": {killerIncident{29, atOnce}, meanAndWorst{75, 260}, meanAndWorst{4.5, 50}},
		"slow": {killerIncident{0, time.Minute}, meanAndWorst{40, 60}, meanAndWorst{2, 30}},
	} {
		t.Run(name, func(t *testing.T) {
			var deaths, restricted meanAndWorst
			for i := range *bystanderScenes {
				died, percent := c.incident.play(t, *bystanderSeed+i)
				deaths.add(died)
				restricted.add(percent)
			}

			t.Logf("mean and worst: %.1f deaths, restricted for %.1f%%", deaths, restricted)
			if deaths.exceeds(c.deathsMax) || restricted.exceeds(c.restrictedMax) {
				t.Errorf("want at most %v and %v%%", c.deathsMax, c.restrictedMax)
			}
		})
	}
}

func TestDeathWithoutARestrictedJobIsAnAlibi(t *testing.T) {
	for name, c := range map[string]struct{ early, unfinished, proof, otherCells, cleared bool }{
		"for a doubtful probation":   {cleared: true},
		"not at first":               {early: true},
		"not if no job has finished": {unfinished: true},
		"not after a trial":          {proof: true},
		"not beside other cells":     {otherCells: true},
	} {
		t.Run(name, func(t *testing.T) {
			w := handlersSimulation(t, 1, "A")
			w.submitMany(50, plan{tenant: "A", run: time.Hour}, engine.Spec{})
			w.killAll(casualtiesMin, 4)
			if !c.early {
				w.runFor(alibiAfter)
				w.call(&Call{Budgets: &Budgets{}}, nil) // an idle leader's clock stands still
				w.runFor(time.Second)
			}

			ps := w.lead.workforce.leases.probations
			p := ps.all[0]
			p.finished, p.casualties[0].proof = !c.unfinished, c.proof
			ps.core.sched.Sharing().Observe(&sharing.Elsewhere{HasTenants: c.otherCells})

			var dead session
			dead.pool = 1
			ps.addCasualties(&dead)
			if p.active == c.cleared {
				t.Errorf("the probation is active: %v", p.active)
			}
		})
	}
}
