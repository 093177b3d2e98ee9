package leader

import (
	"time"

	"github.com/fairlead/fairlead/cell"
)

// contentionWindow is how long a tenant counts as active after a call.
const contentionWindow = 10 * time.Second

// contentionDetector detects whether several tenants are using the cell.
type contentionDetector struct {
	last         cell.TenantID // the tenant of the last call
	at, othersAt cell.Instant  // last call by last, and by any other tenant; 0 for never
}

// note records calls and reports whether more than one tenant is active.
func (c *contentionDetector) note(calls []*Call, now cell.Instant) bool {
	for _, call := range calls {
		switch call.tenant() {
		case "":
			continue
		case c.last:
		default:
			c.last, c.othersAt = call.tenant(), c.at
		}
		c.at = now
	}
	return c.several(now)
}

// several reports whether more than one tenant is active.
func (c *contentionDetector) several(now cell.Instant) bool {
	return c.othersAt != 0 && now.Sub(c.othersAt) < contentionWindow
}
