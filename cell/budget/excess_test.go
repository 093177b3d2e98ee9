package budget

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
)

func TestExcessIsSubtractedFromOtherShares(t *testing.T) {
	waiting := Use{Jobs: 9, Tenants: 1, NextUnits: 1, Weight: cell.WeightDefault}
	for name, c := range map[string]struct {
		limit int64
		parts []Part
		uses  map[cell.ID]Use
		most  int64 // the largest safe share of cell b
	}{
		"a limit lowered from 100": {
			40,
			[]Part{{"a", 38, 95}, {"b", 2, 5}},
			map[cell.ID]Use{"a": {Used: 50}, "b": waiting},
			0,
		},
		"both cells are above their shares": {
			40,
			[]Part{{"a", 20, 50}, {"b", 20, 50}},
			map[cell.ID]Use{"a": {Used: 30}, "b": {Used: 30}},
			10,
		},
		"running jobs moved to another cell": {
			2, []Part{{"a", 0, 0}, {"b", 2, 2}}, map[cell.ID]Use{"a": {Used: 2}, "b": waiting}, 0,
		},
		"their source is restarting": {
			2, []Part{{"a", 0, 0}, {"b", 2, 2}}, map[cell.ID]Use{"a": {Used: 2}}, 0,
		},
		"a silent cell has its old share": {
			40, []Part{{"a", 14, 35}, {"b", 26, 65}}, map[cell.ID]Use{"b": waiting}, 5,
		},
	} {
		if got := new(Divider).divideOne(c.limit, c.parts, c.uses); got[1].Share > c.most {
			t.Errorf("%s: parts are %v, want a share of at most %d for b", name, got, c.most)
		}
	}
}

// Whatever the cells use, no share lets a job start above the limit.
func TestNoShareAllowsAStartAboveTheLimit(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		limit := rapid.Int64Range(1, 50).Draw(t, "limit")
		var parts []Part
		uses, left := map[cell.ID]Use{}, limit
		for _, id := range []cell.ID{"a", "b", "c"} {
			share := rapid.Int64Range(0, left).Draw(t, "share")
			left -= share
			parts = append(parts, Part{id, share, share + rapid.Int64Range(0, 20).Draw(t, "held")})
			if rapid.Bool().Draw(t, "answers") {
				uses[id] = Use{
					Used: rapid.Int64Range(0, 60).Draw(t, "used"),
					Jobs: rapid.Int64Range(0, 9).Draw(t, "jobs"), NextUnits: 1,
				}
			}
		}
		parts = new(Divider).divideOne(limit, parts, uses)
		for _, p := range parts {
			total := p.Share
			for _, other := range parts {
				if use, answered := uses[other.Cell]; other != p && answered {
					total += max(other.Share, use.Used)
				} else if other != p {
					total += other.Held
				}
			}
			if p.Share > 0 && total > limit {
				t.Fatalf("cell %s may bring the total to %d: %v", p.Cell, total, parts)
			}
		}
	})
}

// A cell keeps a share for its tenants' unused reservations, however busy the other cells are.
func TestKeptUnitsStayWithTheirCell(t *testing.T) {
	for _, units := range []int64{1, 80} {
		var d Divider
		parts := []Part{{Cell: "a"}, {Cell: "b"}}
		for range 20 {
			parts = d.divideOne(100, parts, map[cell.ID]Use{
				"a": {Used: 20, Kept: 20, Reserved: 20},
				"b": {Jobs: 1000, Tenants: 1, NextUnits: units, Weight: cell.WeightDefault},
			})
		}
		if parts[0].Share != 20 || parts[1].Share != 80 {
			t.Errorf("with jobs of %d units the shares are %v", units, parts)
		}
	}
}
