package cause

import "testing"

func TestHeldSlotsDoNotExcuseTripledDemand(t *testing.T) {
	for demand, want := range map[float32]bool{4: true, 6: false, 20: false} {
		lane := &Lane{Load: Load{demand: demand, usual: mean{value: 2, seconds: 60}}}
		v := Verdict{pool: &Pool{Lanes: []*Lane{lane}, Slots: 24, Held: Held{Quiet: 4}}, used: 20}
		if got := v.excuses(lane); got != want {
			t.Errorf("a demand of %v instead of 2: excused = %v, want %v", demand, got, want)
		}
	}
}
