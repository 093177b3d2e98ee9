package leader

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// waitingState returns a state with waiting jobs spread over the given number of tenants.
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
			p := tenancy.TenantPolicy{Tenant: tenantName(n), Weight: 1000, Epoch: 1}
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

// TestStepsAreSmall uses the bytes that each step allocates as a measure of its work.
func TestStepsAreSmall(t *testing.T) {
	const each, records, most = 10_000, 128, 1 << 20
	state := waitingState(t, each, 5*each)
	facts := make([]engine.Fact, each)
	for n := range facts {
		id := cell.OrganizationID(fmt.Sprint("o", n))
		p := tenancy.OrganizationPolicy{Organization: id, Weight: 1000, Epoch: 1}
		facts[n] = &engine.OrganizationFact{Policy: p}
	}
	state.Apply(state.Index()+1, &engine.Entry{Time: state.Time(), Facts: facts})
	f, err := Begin(DefaultConfig(), state, state.Time())
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for l := (*Leader)(nil); l == nil && err == nil; before = after {
		l, err = f.Step(state.Time(), records)
		runtime.ReadMemStats(&after)
		if after.TotalAlloc-before.TotalAlloc > most {
			t.Fatalf("a step allocates %d bytes, up to %d organizations, %d tenants and %d lanes",
				after.TotalAlloc-before.TotalAlloc, f.organizations, f.tenants, f.lanes)
		}
	}
	if err != nil || f.organizations != each || f.leader.core.sched.Len() != 5*each {
		t.Errorf("%d organizations are known, %d jobs wait: %v",
			f.organizations, f.leader.core.sched.Len(), err)
	}
}

// TestFirstPollWithManyTenants polls without waiting for an operation that has more tenants than
// one hold of the lock adds to an offer set.
func TestFirstPollWithManyTenants(t *testing.T) {
	state := waitingState(t, 300, 30_000)
	now := state.Time()
	l, err := New(DefaultConfig(), state, now)
	if err != nil {
		t.Fatal(err)
	}
	c := &Call{Poll: &Poll{
		Session: SessionID{Name: "w"}, Worker: "w", Operations: []cell.Operation{"report.render"},
		Classes: [2]bool{true, true}, Slots: 1, Want: 1, Until: now, LeaseDuration: time.Minute,
	}}
	l.Enqueue(c)
	for seals := 0; !c.done && seals < 100; seals++ {
		if entry, _ := l.Seal(now, 1); entry != nil {
			if _, err := l.Applied(now, state.Apply(state.Index()+1, entry)); err != nil {
				t.Fatal(err)
			}
		}
		now = max(now+1, l.Wake())
	}
	if len(c.Poll.Leases) != 1 {
		t.Errorf("%d leases: %v", len(c.Poll.Leases), c.Err)
	}
}

// BenchmarkFill measures building a leader from a state.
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
			b.ReportMetric(float64(after.HeapAlloc-before.HeapAlloc)/float64(c.tenants+c.jobs),
				"B-each")
			runtime.KeepAlive(l)
		})
	}
}
