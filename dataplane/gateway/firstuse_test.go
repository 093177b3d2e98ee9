package gateway

import "testing"

func TestEveryCreatingProcedureChecksItsWork(t *testing.T) {
	for procedure, n := range permissions {
		if checked := firstUseHandlers()[procedure] != nil; checked != n.CreatesTenant {
			t.Errorf("%s: creates tenants %v, has a handler %v",
				procedure, n.CreatesTenant, checked)
		}
	}
}

func TestOneKeyLeavesLookupsToOthers(t *testing.T) {
	g, held := open(t, fakeDirectory{}, func(*Config) {}), 0
	for g.enterLookup("flood") {
		held++
	}
	if !g.enterLookup("other") {
		t.Errorf("one API key holds %d lookup slots and leaves none free", held)
	}
	for range held {
		g.leaveLookup("flood")
	}
	g.leaveLookup("other")
	if g.lookups.Len() != 0 || g.lookups.Total() != 0 {
		t.Errorf("%v are held at the end", g.lookups)
	}
}
