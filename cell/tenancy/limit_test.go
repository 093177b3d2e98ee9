package tenancy

import "testing"

func TestObservingAllKeepsItsValueAndCoversLaterLimits(t *testing.T) {
	const released = 2047
	all, err := FormLimits.Parse("observe", "all")
	if err != nil || all != released || FormLimits.Format(released) != "all" {
		t.Fatalf("all is %d, %v, but releases store %d", all, err, released)
	}

	var ts Terms
	ts.Set(TermObserve, all)
	for l := range limitsEnd + 1 {
		if !ts.Observes(l) {
			t.Errorf("all does not cover limit %d", l)
		}
	}
}
