package measure

import "testing"

// The floating workers with the cell's label have scaled to zero, and others still offer reports.
func TestALabeledCellWakesItsFloatingWorkers(t *testing.T) {
	r := &Round{
		loads: []OperationLoad{{Operation: "report", Wanted: 32, Backlog: 500}},
		fleet: FleetShare{Labels: []string{"residency=eu"}, Barred: []string{"report"}},
	}
	r.deductPinned()
	if got := r.loads[0].Floating; got != nil && got.Wanted == 0 {
		t.Errorf("the floating load is %+v, so no worker would start", got)
	}
}
