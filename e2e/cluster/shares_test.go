package cluster

import (
	"context"
	"math"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
)

// Batch jobs borrow the slots of the idle interactive class, and return them when it has work. The
// classes then divide the slots 3 to 2, whatever the weights of their tenants.
func TestClassesKeepTheirShares(t *testing.T) {
	simulated.RunInSample(t, testClassesKeepTheirShares)
}

func testClassesKeepTheirShares(t *testing.T) {
	c := startContest(t, "acme", "globex")
	c.run("tenant", "update", "acme", "--weight", "100")

	c.flood("acme", cell.ClassBatch, time.Second)
	c.wantSlots(map[string]float64{"acme": 20})

	c.flood("globex", cell.ClassInteractive, time.Second)
	c.wantSlots(map[string]float64{"acme": 8, "globex": 12})
}

// Plain round robin would give acme four times the slots of globex, because of its longer jobs.
func TestTenantsShareSlotTimeByWeight(t *testing.T) {
	simulated.RunInSample(t, testTenantsShareSlotTimeByWeight)
}

func testTenantsShareSlotTimeByWeight(t *testing.T) {
	c := startContest(t, "acme", "globex", "hooli")
	c.run("tenant", "update", "hooli", "--weight", "2")

	c.flood("globex", cell.ClassInteractive, 500*time.Millisecond)
	c.flood("hooli", cell.ClassInteractive, time.Second)
	c.flood("acme", cell.ClassInteractive, 2*time.Second)
	c.wantSlots(map[string]float64{"acme": 5, "globex": 5, "hooli": 10})
}

// An organization reserves 10 slots, of which its tenant acme reserves 4. acme and globex divide
// the other 6. By weight alone, hooli would get almost every slot.
func TestReservationsNest(t *testing.T) { simulated.RunInSample(t, testReservationsNest) }

func testReservationsNest(t *testing.T) {
	c := startContest(t, "acme", "globex", "hooli")
	c.run("organization", "create", "umbrella", "--reservation", "10")
	c.run("tenant", "update", "acme", "--organization", "umbrella", "--reservation", "4")
	c.run("tenant", "update", "globex", "--organization", "umbrella")
	c.run("tenant", "update", "hooli", "--weight", "100")

	for _, tenant := range []string{"hooli", "acme", "globex"} {
		c.flood(tenant, cell.ClassInteractive, time.Second)
	}
	c.wantSlots(map[string]float64{"acme": 7, "globex": 3, "hooli": 10})
}

// contest is a cell whose tenants compete for a worker of 20 slots. It counts their running jobs in
// the worker, and so does not depend on the scheduler's own accounts.
type contest struct {
	*population

	mu      sync.Mutex
	running map[string]int // by tenant
}

func startContest(t *testing.T, tenants ...string) *contest {
	cfg := harness.ClusterConfig{Cells: map[string]int{pool: 1}, Tenants: tenants}
	c := &contest{population: startPopulation(t, cfg), running: map[string]int{}}

	handlers := worker.NewRegistry()
	worker.Handle(handlers, "sleep", func(ctx context.Context, j *worker.Job[time.Duration]) error {
		c.addRunning(j.Tenant, 1)
		defer c.addRunning(j.Tenant, -1)
		return client.Pause(ctx, j.Args)
	})
	runWorker(t, worker.Config{Client: c.ClientConfig("worker"), Slots: 20}, handlers)
	return c
}

func (c *contest) addRunning(tenant string, jobs int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.running[tenant] += jobs
}

// flood gives a tenant a backlog that outlasts the test.
func (c *contest) flood(tenant string, class cell.Class, runTime time.Duration) {
	c.t.Helper()
	job := client.Job{Operation: "sleep", Class: class, Payload: client.JSON(runTime)}
	_, err := c.Client(tenant).SubmitAll(c.t.Context(), slices.Repeat([]client.Job{job}, 800))
	noError(c.t, err)
}

// wantSlots checks how many slots each tenant uses on average, once the shares have settled.
func (c *contest) wantSlots(want map[string]float64) {
	c.t.Helper()
	const (
		samples, interval = 1000, 10 * time.Millisecond
		// A share is a little smaller than its nominal size, because some slots are held free.
		tolerance = 0.2
	)
	harness.Pause(c.t, 8*time.Second)

	got := map[string]float64{}
	for range samples {
		harness.Pause(c.t, interval)
		c.mu.Lock()
		for tenant, jobs := range c.running {
			got[tenant] += float64(jobs) / samples
		}
		c.mu.Unlock()
	}

	for tenant, slots := range want {
		c.t.Logf("%s uses %.1f slots", tenant, got[tenant])
		if math.Abs(got[tenant]-slots) > tolerance*slots {
			c.t.Errorf("want about %v slots for %s", slots, tenant)
		}
	}
}
