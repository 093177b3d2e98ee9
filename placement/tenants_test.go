package placement

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// Adding tenants to a snapshot gives the same placements as building a new snapshot for each.
func TestAddedTenantsCount(t *testing.T) {
	cells := make([]Cell, 3)
	for i := range cells {
		cells[i] = Cell{
			ID: cell.ID(fmt.Sprint("c", i)), Kind: KindPooled, Phase: PhaseOpen,
			Capacity: Load{Compute: 10 * cell.Unit},
		}
	}
	cfg := DefaultConfig()
	cfg.FailureReserve = false
	tenants := []Tenant{{ID: "m", Home: "c0"}}
	kept := NewSnapshot(cfg, 1, cells, slices.Clone(tenants), nil)
	refused := 0
	for i := range 40 {
		next := Tenant{ID: cell.TenantID(fmt.Sprint(string("za"[i%2]), i)), Reserved: cell.Unit}
		got, want := kept.Place(next), NewSnapshot(cfg, 1, cells, tenants, nil).Place(next)
		if got.String() != want.String() {
			t.Fatalf("%v\nwant %v", got, want)
		}
		kept.Add(next)
		kept.Add(next)
		kept.Assume(got)
		next.Home = got.Target
		if got.Target == "" {
			refused++
		}
		tenants = append(tenants, next)
	}
	if refused == 0 {
		t.Error("the cells never filled")
	}
}

// Dropping an idle tenant's windows does not change its samples, even with bursts, gaps and counter
// resets.
func TestIdleMeterGivesTheSameSamples(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	var lazy, eager Meter
	var r Reading
	now, samples, without := HourMax.instantOf(1000), 0, 0
	for step := range 20_000 {
		now = now.Add(time.Duration(random.IntN(300)) * time.Second)
		r.Jobs, r.Bytes = 0, 0
		switch random.IntN(150) {
		case 0:
			now = now.Add(time.Duration(random.IntN(90)) * time.Minute)
		case 1:
			r.Charged += random.Int64N(1e9)
		case 2:
			r.Jobs = 3
		case 3:
			r.Bytes = 100
		case 4:
			r.Limited++
		case 5:
			r = Reading{}
		}
		if eager.started && eager.windows == nil {
			eager.openWindows()
		}
		got, want := lazy.Observe(now, r), eager.Observe(now, r)
		if !slices.Equal(got, want) {
			t.Fatalf("step %d: %v, want %v", step, got, want)
		}
		samples += len(got)
		if lazy.windows == nil {
			without++
		}
	}
	if samples < 500 {
		t.Errorf("got %d samples, want at least 500", samples)
	}
	if without < 10_000 {
		t.Errorf("%d readings left no windows, want at least 10,000", without)
	}
}
