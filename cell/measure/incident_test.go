package measure

import (
	"fmt"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
)

func TestAnIncidentCountsTheTenantsOfAllItsLateJobs(t *testing.T) {
	const others = 3 * PartiesMax

	f := newLeader(nil)
	startLate := func(tenant cell.TenantID) {
		f.c.Started(Job{Lane: batch(tenant)}, new(waitFor(cell.WaitUnasked, 2*time.Minute)))
	}
	for n := range others {
		startLate(cell.TenantID(fmt.Sprint("t", n)))
	}
	for range 60 {
		startLate("acme")
		f.pass(time.Second)
	}

	all := f.c.Situation().Incidents
	if len(all) != 1 || all[0].Late != others+60 || all[0].Lanes != others+1 {
		t.Errorf("got %d incidents, the first with %d late jobs of %d tenants",
			len(all), all[0].Late, all[0].Lanes)
	}
}
