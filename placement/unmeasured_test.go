package placement_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/placement"
)

func TestNewTenantsAreSpread(t *testing.T) {
	for name, c := range map[string]struct {
		slots       [2]cell.Rate
		resident    placement.Tenant // of the first cell
		least, most int              // of 200 new tenants, in the first cell
	}{
		"untested cells":     {least: 98, most: 102},
		"a few stored bytes": {[2]cell.Rate{100, 100}, placement.Tenant{Bytes: 1 << 20}, 95, 105},
		"one slot in use":    {[2]cell.Rate{}, placement.Tenant{Reserved: cell.Unit}, 95, 105},
		"a larger cell":      {[2]cell.Rate{300, 100}, placement.Tenant{}, 145, 155},
		"a busy cell": {
			[2]cell.Rate{100, 100}, placement.Tenant{Reserved: 70 * cell.Unit}, 0, 0,
		},
	} {
		spec := &clusterSpec{cfg: placement.DefaultConfig(), cells: pooled(2, placement.Load{})}
		for i, slots := range c.slots {
			spec.cells[i].Capacity.Compute = slots * cell.Unit
		}
		c.resident.ID, c.resident.Home = "resident", spec.cells[0].ID
		for i := range 200 {
			spec.tenants = append(spec.tenants, placement.Tenant{
				ID: cell.TenantID(fmt.Sprintf("new-%03d", i)),
			})
		}
		spec.tenants = append(spec.tenants, c.resident)
		s := spec.snapshot()
		var atOnce, inTurn int
		for _, d := range s.PlaceAll().Decisions {
			if d.Target == c.resident.Home {
				atOnce++
			}
		}
		for _, tenant := range spec.tenants[:200] {
			d := s.Place(tenant)
			s.Assume(d)
			if d.Target == c.resident.Home {
				inTurn++
			}
		}
		if min(atOnce, inTurn) < c.least || max(atOnce, inTurn) > c.most {
			t.Errorf("%s: the first cell got %d at once and %d in turn, want %d to %d",
				name, atOnce, inTurn, c.least, c.most)
		}
	}
}

// During an upgrade, one leader of a cell reports slot time and the next its lifetime charges.
func TestMeterDoesNotMixSlotTimeAndCharges(t *testing.T) {
	var m placement.Meter
	var hours []placement.HourSample
	for at := time.Duration(0); at <= 61*time.Minute; at += time.Minute {
		r := placement.Reading{Charged: at.Microseconds(), Elapsed: at < 30*time.Minute}
		if !r.Elapsed {
			r.Charged += 1e12
		}
		hours = append(hours, m.Observe(cell.Instant(time.Hour+at), r)...)
	}
	if len(hours) != 1 {
		t.Fatalf("got the hours %+v, want one", hours)
	}
	if hours[0].Average.Compute != cell.Unit {
		t.Errorf("compute of one slot = %v, want %v", hours[0].Average.Compute, cell.Unit)
	}
}
