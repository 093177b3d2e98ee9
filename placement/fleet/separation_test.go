package fleet_test

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/placement/fleet"
)

func TestLabelsSeparateWorkers(t *testing.T) {
	const east, west = "zone=east", "zone=west"
	in := func(id cell.ID, zone string) fleet.Cell {
		c := active(id, 0, 0)
		c.Open, c.Labels = true, []string{zone}
		return c
	}

	for name, c := range map[string]struct {
		workers             [][]string // the labels of each pool
		exclusive, separate cell.ID    // the names of such cells, joined
	}{
		"one fleet":              {workers: [][]string{{east, west}}},
		"a zone without workers": {workers: [][]string{{east}}},
		"a fleet for each zone":  {[][]string{{east}, {west}}, "c", "abc"},
	} {
		r := newRig(t, in("a", east), in("b", east), in("c", west))
		for _, labels := range c.workers {
			r.add(4, fleet.Worker{Shared: true, Labels: labels})
		}
		r.run(time.Second)

		var exclusive, separate cell.ID
		for _, id := range []cell.ID{"a", "b", "c"} {
			staffing := r.fleet.Status().Cells[id]
			if staffing.Exclusive {
				exclusive += id
			}
			if staffing.Separate {
				separate += id
			}
		}
		if exclusive != c.exclusive || separate != c.separate {
			t.Errorf("%s: %q are exclusive and %q separate, want %q and %q",
				name, exclusive, separate, c.exclusive, c.separate)
		}
	}
}
