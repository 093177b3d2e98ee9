package leader

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// Only a tenant at its limit of idempotency keys is told when the next one expires, whether the
// limit is its own or its share of the cell's.
func TestFullOfKeys(t *testing.T) {
	for name, own := range map[string]bool{"the tenant's own limit": true, "its share": false} {
		t.Run(name, func(t *testing.T) {
			limits := backlogLimits()
			if !own {
				limits.KeyRecordsMax = 100
			}
			c := newRoomCell(t, limits)
			c.tenant("a", "", cell.WeightDefault)
			if own {
				p := tenancy.TenantPolicy{Tenant: "a", Weight: cell.WeightDefault, Epoch: 2}
				p.Terms.Set(tenancy.TermKeysMax, 10)
				c.do(&Call{Policy: &Policy{Policies: []tenancy.TenantPolicy{p}}})
			}
			lane := cell.Lane{Tenant: "a", Class: cell.ClassBatch}
			first := c.ids + 1
			refused := func(want string) {
				t.Helper()
				_, err := c.submit(lane, 100, nil, true)
				if !strings.Contains(fmt.Sprint(err), want) {
					t.Errorf("%v does not contain %q", err, want)
				}
			}
			refused("no idempotency key expires before its job has finished")
			job := cell.JobID{byte(first)}
			c.do(&Call{Cancel: &Cancel{Tenant: "a", JobID: job}})
			if j := c.state.Job(job); j == nil || j.State != engine.Cancelled {
				t.Fatalf("%v is not cancelled", job)
			}
			c.now = c.now.Add(time.Hour)
			refused(fmt.Sprintf("the next idempotency key expires in %v",
				limits.KeyWindow-time.Hour))
		})
	}
}
