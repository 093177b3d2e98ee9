package sched

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// Providers fail and recover at random while budgets change. The invariants must hold, and no job
// may be left behind a gate.
func TestThrottlesAtRandom(t *testing.T) {
	paused := false
	for seed := range uint64(12) {
		random := rand.New(rand.NewPCG(seed, 1))
		p := newPlant(t, nil)
		p.checks = true
		p.hire(4, "call", "plain")
		p.crews = append(p.crews, &shift{
			tenant: "a", operations: []cell.Operation{"call"},
			classes: [2]bool{true, true}, slots: 1,
		})
		p.fund("shops", "20/s per key", nil)
		down, retries := true, map[cell.JobID]int32{}
		p.ended = func(r run) bool {
			if !down || retries[r.ID] == 3 {
				p.Succeeded(r.ID, retries[r.ID])
				return false
			}
			throttled := p.Rejected(r.ID, retries[r.ID], time.Second)
			paused = paused || throttled
			retries[r.ID]++
			r.Retried = true
			if _, err := p.Add(r.Item); err != nil {
				t.Fatal(err)
			}
			return false
		}
		for range 12 {
			limit := []string{"50/s", "3000/m", "300/s per tenant", "3"}[seed%4]
			p.fund("api", limit, ops("call", []string{"other", "another"}[random.IntN(2)]))
			for _, tenant := range []cell.TenantID{"a", "b", "c"} {
				it := work(tenant, []cell.Operation{"call", "call", "plain"}[random.IntN(3)])
				it.Budgets = []cell.Units{"", "", "shops/one=1"}[random.IntN(3)]
				it.Sidelined = random.IntN(8) == 0
				p.submit(random.IntN(14), it, 20*ms)
			}
			p.pass(time.Duration(random.IntN(5000)) * ms)
			down = random.IntN(4) > 0
			if random.IntN(8) == 0 {
				p.EndStops("api", "")
			}
		}
		down = false
		p.pass(3 * time.Minute)
		if p.Len() > 0 || len(p.Stops()) > 0 {
			t.Fatalf("seed %d: %d jobs still wait, with the stops %+v", seed, p.Len(), p.Stops())
		}
	}
	if !paused {
		t.Error("nothing was paused")
	}
}
