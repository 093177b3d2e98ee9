package sched

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// Providers fail and recover at random while budgets change. The invariants must hold, and no job
// may stay throttled.
func TestThrottlesAtRandom(t *testing.T) {
	paused := false
	for seed := range uint64(12) {
		random := rand.New(rand.NewPCG(seed, 1))
		sim := newSimulation(t, nil)
		sim.checkEachStep = testenv.Full()
		sim.addWorker(4, "call", "plain")
		sim.addPrivateWorker("a", 1, "call")
		sim.setBudget("shops", "20/s per key", nil)
		down, retries := true, map[cell.JobID]int32{}
		sim.onFinish = func(r attempt) bool {
			if !down || retries[r.ID] == 3 {
				sim.Throttles().succeeded(sim.store.leaseOf(r.ID), retries[r.ID])
				return false
			}
			evidence := sim.Throttles().Rejected(r.ID, retries[r.ID], time.Second)
			paused = paused || evidence.Own || evidence.Shared
			retries[r.ID]++
			r.Retried = true
			if _, err := sim.Add(r.Item); err != nil {
				t.Fatal(err)
			}
			return false
		}
		for range 12 {
			limit := []string{"50/s", "3000/m", "300/s per tenant", "3"}[seed%4]
			sim.setBudget("api", limit,
				parseUnits("call", []string{"other", "another"}[random.IntN(2)]))
			for _, tenant := range []cell.TenantID{"a", "b", "c"} {
				it := batchJob(tenant, []cell.Operation{"call", "call", "plain"}[random.IntN(3)])
				it.Budgets = []cell.Units{"", "", "shops/one=1"}[random.IntN(3)]
				it.Sidelined = random.IntN(8) == 0
				sim.submit(random.IntN(14), it, 20*ms)
			}
			sim.runFor(time.Duration(random.IntN(5000)) * ms)
			down = random.IntN(4) > 0
			if random.IntN(8) == 0 {
				sim.Throttles().EndStops("api", "")
			}
		}
		down = false
		sim.runFor(3 * time.Minute)
		sim.check()
		if sim.Len() > 0 || len(sim.Throttles().Stops()) > 0 {
			t.Fatalf("seed %d: %d jobs still wait, with the stops %+v",
				seed, sim.Len(), sim.Throttles().Stops())
		}
	}
	if !paused {
		t.Error("nothing was paused")
	}
}
