package forward

import (
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/route"
)

func TestWatcherReportsDeletedTenants(t *testing.T) {
	globex := route.Lane{Tenant: "globex", Cell: "cell-a", Epoch: 1}
	acme := route.Lane{Tenant: "acme", Cell: "cell-a", Epoch: 1}
	for name, deletion := range map[string]route.Update{
		"by a change":    {Index: 2, TenantsRemoved: []cell.TenantID{"acme"}},
		"by a new table": {Index: 2, Reset: true, Complete: true, Lanes: []route.Lane{globex}},
	} {
		var gone func(cell.TenantID) bool
		w := newWatcher(t, newControl(), "", func(c *WatchConfig) {
			c.Forget = func(g func(cell.TenantID) bool) { gone = g }
		})
		first := route.Update{
			Index: 1, Reset: true, Complete: true, Lanes: []route.Lane{acme, globex},
		}
		if err := w.apply(first); err != nil {
			t.Fatal(err)
		}
		if err := w.apply(deletion); err != nil {
			t.Fatal(err)
		}
		if gone == nil || !gone("acme") || gone("globex") {
			t.Errorf("%s: the wrong tenant is reported as deleted", name)
		}
	}
}
