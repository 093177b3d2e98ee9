package fairness

import (
	"cmp"
	"flag"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// This file adds restarts, failovers, late statuses and several gateways to the scenes of
// cells_rush_test.go.

var rushFirst = flag.Uint64("rush.first", 0, "begin the scenes with faults at this `seed`")

const outageLasts = 5 * time.Second

// rushFaults describes a scene's faults. The zero value has none.
type rushFaults struct {
	Gateways int
	Extra    int // vip reserves so many slots beyond those that it needs

	// Late has the workers' polls overtake the cells' statuses in a tenth of the steps.
	Late bool
	// Restart is when vip's cell goes down for outageLasts, and Failover is when FailoverCell elects
	// a new leader. Either may be 0 for never.
	Restart, Failover time.Duration
	FailoverCell      int
	// Regulars gives every tenant a stored run time of "work". Otherwise that operation may be new to
	// the next leader.
	Regulars bool
}

func generateFaults(s rushScene) rushScene {
	random := rand.New(rand.NewPCG(s.Seed, 4))
	sometimes := func(from, span time.Duration) time.Duration {
		at := from + time.Duration(random.Int64N(int64(span))).Truncate(fleetStep)
		return at * time.Duration(random.IntN(2))
	}

	s.rushFaults = rushFaults{
		Gateways: min(s.Workers, 1+random.IntN(3)), Late: random.IntN(2) == 0,
		Restart: sometimes(rushBegins-outageLasts, s.Run),
		// A failover just before the rush makes its operation new again.
		Failover: sometimes(rushBegins-outageLasts, 2*outageLasts), FailoverCell: random.IntN(s.Cells),
	}
	s.Regulars = random.IntN(2) == 0
	return s
}

// recommendedExtra returns the extra slots that the manual recommends: one for each further
// gateway, and one for a new operation's first job. They fall short in about one scene of fifty.
func (f rushFaults) recommendedExtra() int {
	if elects := f.Restart != 0 || f.Failover != 0; elects && !f.Regulars {
		return f.Gateways
	}
	return f.Gateways - 1
}

func TestReservationsHoldThroughFaults(t *testing.T) {
	for i := range cmp.Or(*rushScenes, testenv.Size[uint64](6, 24)) {
		scene := generateFaults(generateRush(*rushFirst + i))
		scene.Extra = scene.recommendedExtra()
		for _, cells := range []int{1, scene.Cells} {
			t.Run(fmt.Sprint(scene.Seed, "/", cells, " cells"), func(t *testing.T) {
				scene.play(t, cells).checkReservedSlots()
				if t.Failed() {
					t.Logf("%+v", scene)
				}
			})
		}
	}
}

// BenchmarkLongWaits counts the jobs that wait for over 10 s in scenes with faults, to compare
// releases. vip reserves no extra slot. Use -benchtime 1x.
func BenchmarkLongWaits(b *testing.B) {
	const cellsMax = 8
	for _, layout := range []struct{ cells, gateways int }{
		{1, 1}, {2, 1}, {4, 1}, {8, 1}, {2, 3}, {4, 3}, {8, 3},
	} {
		b.Run(fmt.Sprintf("cells=%d/gateways=%d", layout.cells, layout.gateways), func(b *testing.B) {
			var vip, short int
			for i := range cmp.Or(*rushScenes, 100) {
				scene := generateRush(*rushFirst + i)
				scene.FanOutCells, scene.Cells = scene.FanOutCells*cellsMax/scene.Cells, cellsMax
				scene = generateFaults(scene)
				scene.Gateways = min(scene.Workers, layout.gateways)

				r := scene.play(b, layout.cells)
				vip += r.longWaits(r.vip)
				short += r.longWaits(r.short)
			}
			b.ReportMetric(float64(vip), "vip-jobs")
			b.ReportMetric(float64(short), "short-jobs")
		})
	}
}

func (r *rush) longWaits(jobs []*fleetJob) int {
	brief := func(wait time.Duration) bool { return wait <= 10*time.Second }
	return len(slices.DeleteFunc(r.waits(jobs), brief))
}

func (r *rush) planFaults() {
	plan := func(at time.Duration, event func()) { r.events[at] = append(r.events[at], event) }

	if r.Restart != 0 {
		plan(r.Restart, func() { r.vipCell.down = true })
		plan(r.Restart+outageLasts, func() { r.elect(r.vipCell) })
	}
	if c := r.cellOf(r.FailoverCell); r.Failover != 0 {
		plan(r.Failover, func() {
			if !c.down {
				r.elect(c)
			}
		})
	}

	if r.Regulars {
		for _, c := range r.cells {
			c.stored.addHistory("work", 8*time.Second)
		}
	}

	random := rand.New(rand.NewPCG(r.Seed, 5))
	for at := rushBegins; r.Late && at < r.length(); at += fleetStep {
		if random.IntN(10) == 0 {
			plan(at, func() { r.pollsFirst = true })
		}
	}
}

// noteOutage marks the times at which an outage suspends the guarantee. vip's jobs cannot start
// while its cell is down. The slots of that cell's jobs also leave the pool. If hardly any remain,
// the other cells may still use two, and keep them until their jobs end.
func (r *rush) noteOutage() {
	if !r.vipCell.down {
		return
	}

	until := r.now
	if len(r.cells) > 1 && r.listedSlots() < int64(r.Reserved+r.Extra+2) {
		until = r.now.Add(r.Run)
	}
	for at := r.now; at <= until; at = at.Add(fleetStep) {
		r.outage[at] = true
	}
}

// fleetStore is the state that outlives a cell's leader.
type fleetStore struct {
	organizations []tenancy.OrganizationPolicy
	tenants       []tenancy.TenantPolicy
	jobs          []*fleetJob
}

// addHistory stores a finished job for every tenant.
func (s *fleetStore) addHistory(op cell.Operation, run time.Duration) {
	for _, policy := range s.tenants {
		item := sched.Item{Operation: op, Lane: cell.Lane{Tenant: policy.Tenant}}
		s.jobs = append(s.jobs, &fleetJob{item: item, run: run, ends: 1, recorded: true})
	}
}

// elect gives a cell a new leader, which rebuilds its scheduler and then meets the workers.
func (f *fleet) elect(c *fleetCell) {
	s, err := sched.New(sched.DefaultConfig(), f.now)
	f.check(err)
	c.Scheduler, c.slots, c.down = s, 0, false
	c.leader++
	leased := f.rebuild(c)

	c.offer, err = s.Sharing().Open(fleetOffer.ID(), fleetOffer.Operations, fleetOffer.Classes, 0)
	f.check(err)
	c.staff(f.listedSlots())
	for _, j := range leased {
		s.Adopt(j.item.ID, c.offer, fleetOffer.Classes)
		if j.ends <= f.now {
			c.finish(j)
		}
	}
}

// rebuild loads a cell's stored state, and returns the jobs that are leased.
func (f *fleet) rebuild(c *fleetCell) (leased []*fleetJob) {
	for _, policy := range c.stored.organizations {
		f.check(c.SetOrganization(policy))
	}
	for _, policy := range c.stored.tenants {
		f.check(c.SetTenant(policy))
		c.Restore(sched.Saved{Tenant: policy.Tenant, Estimates: c.stored.estimates(policy.Tenant)})
	}

	for _, j := range c.stored.jobs {
		switch it := j.item; {
		case j.ends == 0:
			_, err := c.Add(it)
			f.check(err)
		case !j.recorded:
			leased = append(leased, j)
			c.AddLease(sched.Lease{
				Job: it.ID, Lane: it.Lane, Operation: it.Operation, Seq: it.Seq,
				Granted: j.ends.Add(-j.run),
			})
		}
	}
	if c.leader > 1 {
		c.InheritHeadroom()
	}
	return leased
}

// estimates yields the mean costs of a tenant's finished jobs.
func (s *fleetStore) estimates(tenant cell.TenantID) iter.Seq2[cell.Operation, cell.Estimate] {
	all := map[cell.Operation]cell.Estimate{}
	for _, j := range s.jobs {
		if j.recorded && j.item.Lane.Tenant == tenant {
			all[j.item.Operation] = all[j.item.Operation].Observe(j.cost())
		}
	}
	return maps.All(all)
}

// listedSlots leaves out the slots that run jobs of a cell that is down, as the gateways do.
func (f *fleet) listedSlots() int64 {
	slots := int64(len(f.running) * fleetWorkerSlots)
	for _, jobs := range f.running {
		for _, j := range jobs {
			if f.cellOf(j.tenant).down {
				slots--
			}
		}
	}
	return slots
}
