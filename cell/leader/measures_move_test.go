package leader

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/measure"
)

// Both cells of a migration have statistics of the tenant, and clients add up their reports.
func TestOnlyTheServingCellCountsATenant(t *testing.T) {
	m := newManualMigration(t)
	m.worker("w", 1, 0).start()
	m.one(time.Millisecond)
	m.runFor(time.Second)

	for _, step := range []struct {
		mode cell.Mode
		want int64
	}{{cell.ModeFenced, 1}, {cell.ModeStandby, 0}, {cell.ModeOpen, 1}} {
		epoch := m.epoch
		for _, class := range cell.Classes() {
			m.lane.Class, m.epoch = class, epoch
			m.mode(step.mode)
		}

		stats, search := m.lead.Query().Measures(m.now), measure.Search{Size: 10}
		stats.Sample(m.now)
		search.Step(stats)
		if got := stats.Summary().Tenants; got != step.want || search.Total != step.want {
			t.Errorf("%v: got %d tenants and %d SLOs, want %d", step.mode, got, search.Total, step.want)
		}
	}
}
