package measure

import "testing"

func TestAClosedCellWithoutItsWorkersWantsNoFloatingOnes(t *testing.T) {
	r := &Round{
		loads: []OperationLoad{{Operation: "report", Wanted: 32, Backlog: 500}},
		fleet: FleetShare{Labels: []string{"pool=whale"}, Barred: []string{"report"}},
	}
	r.deductPinned()
	if got := r.loads[0].Floating; got == nil || *got != (FloatingLoad{}) {
		t.Errorf("the floating load is %+v, want zeros", got)
	}
}
