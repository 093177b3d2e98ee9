package budget

import (
	"time"

	"github.com/fairlead/fairlead/cell"
)

// contentionSpanMin is the shortest time for which usage is remembered. A budget with a longer
// period remembers it for that period.
const contentionSpanMin = time.Minute

// Contention remembers who has recently used a shared budget, in order to explain waits for it. No
// scheduling decision depends on it. The zero value is empty.
//
// It measures usage as load: the seconds that the whole budget needs to serve it. Five calls of a
// budget of ten a second are a load of 0.5, and so is one of ten connections for five seconds.
type Contention struct {
	current, previous contentionSpan
}

// contentionSpan is the usage since one time.
type contentionSpan struct {
	start cell.Instant
	users map[cell.TenantID]*contender
	load  float64
}

type contender struct {
	load float64
	solo Solo
}

// Solo is the queue that a tenant would have if it were the budget's only user.
type Solo struct {
	// backlog is the unserved load at the time arrived, when its newest started job became ready.
	backlog float64
	arrived cell.Instant
	// Started is when that tenant last started a job in reality.
	Started cell.Instant
	// Ran is how long its latest finished job held units, or 0.
	Ran time.Duration
}

// Ahead returns the load that a job would have found in the queue when it became ready.
func (s Solo) Ahead(ready cell.Instant) float64 {
	return max(0, s.backlog-max(0, ready.Sub(s.arrived).Seconds()))
}

// Load returns the load of units of a budget. run matters only for a concurrency limit.
func Load(limit cell.BudgetLimit, units int64, run time.Duration) float64 {
	if limit.Per > 0 {
		run = limit.Per
	}
	return float64(units) / float64(limit.Units) * run.Seconds()
}

// Burst returns the load that can be ahead of a job in an idle budget without delaying it.
func Burst(limit cell.BudgetLimit, units int64, run time.Duration) float64 {
	if limit.Per > 0 && !limit.Unpaced {
		return limit.Per.Seconds() / advanceParts
	}
	return Load(limit, limit.Units-units, run)
}

// Start adds a job that starts now to its tenant's solo queue, and forgets old usage.
func (c *Contention) Start(
	now, ready cell.Instant, per time.Duration, id cell.TenantID, load float64,
) {
	span := max(per, contentionSpanMin)
	if now.Sub(c.current.start) >= span {
		c.previous = c.current
		c.current = contentionSpan{start: now}

		// Old usage still explains a wait that began back then, however long that has lasted.
		if ready.Sub(c.previous.start) >= 2*span {
			c.previous = contentionSpan{}
		}
	}

	solo := &c.user(id).solo
	solo.backlog = solo.Ahead(ready) + load
	solo.arrived = max(solo.arrived, ready)
	solo.Started = now
}

// Use counts load that a tenant has consumed.
func (c *Contention) Use(id cell.TenantID, load float64) {
	c.user(id).load += load
	c.current.load += load
}

// Release counts the load of a job that has held units for the time ran.
func (c *Contention) Release(id cell.TenantID, load float64, ran time.Duration) {
	c.Use(id, load)
	c.user(id).solo.Ran = ran
}

// Correct adds the difference between a job's reported and estimated load, which may be negative.
func (c *Contention) Correct(id cell.TenantID, load float64) {
	c.Use(id, max(load, -c.Used(id)))
	c.user(id).solo.backlog += load
}

func (c *Contention) user(id cell.TenantID) *contender {
	if user := c.current.users[id]; user != nil {
		return user
	}
	if c.current.users == nil {
		c.current.users = map[cell.TenantID]*contender{}
	}
	user := &contender{solo: c.Solo(id)}
	c.current.users[id] = user
	return user
}

// Solo returns a tenant's solo queue.
func (c *Contention) Solo(id cell.TenantID) Solo {
	for _, user := range [...]*contender{c.current.users[id], c.previous.users[id]} {
		if user != nil {
			return user.solo
		}
	}
	return Solo{}
}

// Used returns a tenant's recent load.
func (c *Contention) Used(id cell.TenantID) (load float64) {
	for _, user := range [...]*contender{c.current.users[id], c.previous.users[id]} {
		if user != nil {
			load += user.load
		}
	}
	return max(0, load)
}

// Users returns the tenants with recent load, in no particular order.
func (c *Contention) Users() (ids []cell.TenantID) {
	for id := range c.current.users { // order-free: documented as unordered
		ids = append(ids, id)
	}
	for id := range c.previous.users { // order-free: documented as unordered
		if c.current.users[id] == nil {
			ids = append(ids, id)
		}
	}
	return ids
}

// Total returns the recent load of all tenants.
func (c *Contention) Total() float64 { return max(0, c.current.load+c.previous.load) }

// Forget removes a tenant's name. Its load stays in the total.
func (c *Contention) Forget(id cell.TenantID) {
	delete(c.current.users, id)
	delete(c.previous.users, id)
}

// Scaled returns a copy in which all loads are multiplied by factor, for a change of the limit.
func (c *Contention) Scaled(factor float64) Contention {
	return Contention{current: c.current.scaled(factor), previous: c.previous.scaled(factor)}
}

func (s contentionSpan) scaled(factor float64) contentionSpan {
	users := make(map[cell.TenantID]*contender, len(s.users))
	for id, user := range s.users { // order-free: entries are independent
		scaled := *user
		scaled.load *= factor
		scaled.solo.backlog *= factor
		users[id] = &scaled
	}
	return contentionSpan{start: s.start, users: users, load: s.load * factor}
}
