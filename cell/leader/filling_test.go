package leader

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
)

// waitingState returns a state in which so many jobs wait, spread over so many tenants.
func waitingState(tb testing.TB, tenants, jobs int) *engine.State {
	tb.Helper()
	state, err := engine.New(engine.DefaultLimits())
	if err != nil {
		tb.Fatal(err)
	}
	var facts []engine.Fact
	var items benchCell
	for n := range tenants + jobs {
		if n < tenants {
			p := cell.TenantPolicy{Tenant: tenantName(n), Weight: 1000, Epoch: 1}
			facts = append(facts, &engine.PolicyFact{Policy: p})
		} else {
			f := items.item(n/100%tenants, false)
			facts = append(facts, &f)
		}
		if len(facts) == 100 || n == tenants+jobs-1 {
			state.Apply(state.Index()+1, &engine.Entry{Time: epoch + cell.Instant(n), Facts: facts})
			facts = nil
		}
	}
	if ready := state.Count(engine.Ready); ready != int64(jobs) {
		tb.Fatalf("%d of %d jobs wait", ready, jobs)
	}
	return state
}

// BenchmarkFill is what it takes to make a leader from a state.
func BenchmarkFill(b *testing.B) {
	for _, c := range []struct{ tenants, jobs int }{{20, 1_000_000}, {100_000, 0}} {
		b.Run(fmt.Sprintf("tenants=%d/jobs=%d", c.tenants, c.jobs), func(b *testing.B) {
			state := waitingState(b, c.tenants, c.jobs)
			var before, after runtime.MemStats
			runtime.GC()
			runtime.ReadMemStats(&before)
			b.ReportAllocs()
			var l *Leader
			for b.Loop() {
				var err error
				if l, err = New(DefaultConfig(), state, state.Time()); err != nil {
					b.Fatal(err)
				}
			}
			runtime.GC()
			runtime.ReadMemStats(&after)
			b.ReportMetric(float64(after.HeapAlloc-before.HeapAlloc)/float64(c.tenants+c.jobs), "B-each")
			runtime.KeepAlive(l)
		})
	}
}
