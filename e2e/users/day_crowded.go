package users

import "time"

const (
	// crowdedDiskBytes gives a cell its smallest disk allowance, 256 MiB, and leaves enough free
	// space that no other limit applies.
	crowdedDiskBytes = 2 << 30
	// largePayloadBytes fills that allowance with few jobs.
	largePayloadBytes = 512 << 10
)

// CrowdedDay returns the plan of a day on which a cell's disk cannot hold everything. Small tenants
// keep results, a neighbor's failed jobs take almost half of the allowance, and then its backlog
// grows until the cell rejects it.
func CrowdedDay(seed uint64) *Plan {
	g := newDay(seed, 16)
	g.plan.Site.Cells[CellB] = 1
	g.plan.Site.DiskBytes = crowdedDiskBytes

	small := dayOrder(time.Millisecond)
	small.resultBytes = 48 << 10
	tenants := g.count(1, 3)
	for range tenants {
		t := g.addDayTenant(1, CellB, "crowded day", "keeps results")
		g.addDayWave(t, time.Second, 360/tenants, small)
	}

	g.addCrowdingTenant()
	return g.plan
}

// addCrowdingTenant adds the neighbor. It submits everything in one call and cancels its backlog
// afterward, so that the disk fills however slow the machine is.
func (g *generator) addCrowdingTenant() {
	const jobsPerMiB = 1 << 20 / largePayloadBytes

	t := g.addDayTenant(2, CellB, "crowded day", "keeps failed jobs")
	t.Weight = 4 // for a larger backlog

	job := dayOrder(time.Millisecond)
	job.PayloadBytes = largePayloadBytes
	job.mishap = givesUp
	job.mishaps = always
	failing := g.dayOrders(t, g.count(118, 122)*jobsPerMiB, job)

	job.Delay = time.Hour
	backlog := g.dayOrders(t, 170*jobsPerMiB, job)

	t.waves = []wave{
		{at: 10 * time.Second, orders: append(failing, backlog...), purgeAfter: 10 * time.Second},
	}
}
