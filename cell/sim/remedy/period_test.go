package remedy

import (
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sim/replay"
)

func TestBriefLatenessIsExaminedInDetail(t *testing.T) {
	const step = 10
	lane := func(tenant cell.TenantID, late int64, first, last cell.Instant) *replay.Lane {
		return &replay.Lane{
			ID: cell.Lane{Tenant: tenant}, Late: late, FirstLate: first, LastLate: last,
		}
	}
	for name, c := range map[string]struct {
		lanes    []*replay.Lane
		from, to cell.Instant // both 0 for none
	}{
		"brief":                    {[]*replay.Lane{lane("own", 5, 100, 105)}, 80, 115},
		"four steps long":          {[]*replay.Lane{lane("own", 5, 100, 140)}, 0, 0},
		"never late":               {[]*replay.Lane{lane("own", 0, 0, 0)}, 0, 0},
		"caused by another tenant": {[]*replay.Lane{lane("affected", 5, 100, 105)}, 0, 0},
		"at the beginning":         {[]*replay.Lane{lane("own", 5, 3, 4)}, 0, 14},
		"at the end":               {[]*replay.Lane{lane("own", 5, 595, 599)}, 575, 600},
		"the worse of two": {
			[]*replay.Lane{lane("own", 9, 300, 301), lane("own too", 5, 100, 105)}, 280, 311,
		},
	} {
		d := Diagnosis{Own: map[cell.Lane]bool{{Tenant: "own"}: true, {Tenant: "own too"}: true}}
		from, to, found := d.Brief(&replay.Observed{To: step * replay.Steps, Lanes: c.lanes})
		if from != c.from || to != c.to || found != (c.to != 0) {
			t.Errorf("%s: from %d to %d (%v), want %d to %d", name, from, to, found, c.from, c.to)
		}
	}
}
