package headroom

// This file keeps the held slots from breaking the bulkhead between the classes.
//
// Suppose that 9,000 tenants each submit one batch job to 30 slots. All of them are quiet, so they
// refill even the last slot. acme's interactive burst must leave that slot free, and would be
// refused until the last batch job had started. Its class therefore stops lending. The batch jobs'
// slots then stay free as they finish, and acme's first job starts when there are two.
//
// That applies only beside such a fan-out. A few quiet tenants soon leave the held slots again, and
// must not lose them because the other class has a flood. Reserved jobs and short ones of the
// fan-out's class still start.

// fanOutMin is the number of waiting tenants that is a fan-out in a pool of any size. A gateway can
// count that far, although a cell's bid covers only a sample of its tenants.
const fanOutMin = 128

// IsFanOut reports whether so many tenants wait for the held slots that none stays free.
func IsFanOut(tenants, slots int64) bool { return tenants > slots || tenants >= fanOutMin }

// AfterReturn returns the use once a class has returned the leases that it has borrowed. leases
// counts those of both classes, and exceeds the busy slots if workers prefetch.
//
// The slots of large tenants stay as they are, so a job that the floor refuses is still refused.
func (u Use) AfterReturn(leases, borrowed int64) Use {
	u.Busy = min(u.Busy, leases-borrowed)
	return u
}
