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
// keep results, a neighbor's failed jobs take almost half of the allowance, and then backlogs grow
// until the cell rejects them.
func CrowdedDay(seed uint64) *Plan {
	g := newDay(seed, 16)
	g.plan.Site.Cells[CellB] = 1
	g.plan.Site.DiskBytes = crowdedDiskBytes

	small := dayOrder(time.Millisecond)
	small.resultBytes = 48 << 10
	tenants := g.count(1, 3)
	for range tenants {
		t := g.addDayTenant(1, CellB, "crowded day", "keeps results")
		for at := time.Second; at < Length; at += 3 * time.Second {
			g.addDayWave(t, at, 24/tenants, small)
		}
	}

	failing := dayOrder(time.Millisecond)
	failing.mishap = givesUp
	failing.mishaps = always
	g.addLargeJobs(g.addDayTenant(2, CellB, "crowded day", "keeps failed jobs"),
		time.Second, g.count(114, 122), failing)

	waiting := dayOrder(time.Millisecond)
	waiting.Operation = opOrphan
	for range 2 {
		g.addLargeJobs(g.addDayTenant(3, CellB, "crowded day", "backlog"), Length/2, 84, waiting)
	}
	return g.plan
}

// addLargeJobs lets the tenant submit about the given size of payloads, at 8 MiB per second.
func (g *generator) addLargeJobs(t *tenant, begin time.Duration, mebibytes int, model order) {
	model.PayloadBytes = largePayloadBytes
	for i := range mebibytes / 2 {
		g.addDayWave(t, begin+time.Duration(i)*time.Second/4, 2<<20/largePayloadBytes, model)
	}
}
