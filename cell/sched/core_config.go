package sched

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched/drr"
	"github.com/fairlead/fairlead/cell/sched/tree"
)

// Policy is the rule by which tenants share a class.
type Policy uint8

// The policies. FIFO is a baseline for comparisons: all tenants share one lane per class, in order
// of acceptance. Reservations, limits, credits, weights, caps and concurrency keys do not apply to
// it.
const (
	PolicyFairlead Policy = 0
	PolicyFIFO     Policy = 1
)

func (p Policy) String() string {
	switch p {
	case PolicyFairlead:
		return "fairlead"
	case PolicyFIFO:
		return "fifo"
	default:
		return fmt.Sprintf("policy(%d)", uint8(p))
	}
}

// ParsePolicy returns the policy named s. It returns a *cell.FieldError for any other word.
func ParsePolicy(field, s string) (Policy, error) {
	for _, p := range []Policy{PolicyFairlead, PolicyFIFO} {
		if s == p.String() {
			return p, nil
		}
	}
	return 0, cell.Invalidf(field, "use fairlead or fifo", "%.40q is not a policy", s)
}

// Isolation is the trade-off between quiet tenants' waits and the use of slots.
type Isolation uint8

// The isolation modes.
const (
	// IsolationBalanced keeps the floor. It lends the headroom above it to jobs that are expected
	// to give their slots back in time.
	IsolationBalanced Isolation = iota
	// IsolationStrict never lends held slots, so a tenant whose jobs turn long cannot keep them.
	// Backlogs are then not prefetched.
	IsolationStrict
	// IsolationOff holds no slots.
	IsolationOff
)

func (i Isolation) String() string {
	switch i {
	case IsolationBalanced:
		return "balanced"
	case IsolationStrict:
		return "strict"
	case IsolationOff:
		return "off"
	default:
		return fmt.Sprintf("isolation(%d)", uint8(i))
	}
}

// ParseIsolation returns the mode named s. It returns a *cell.FieldError for any other word.
func ParseIsolation(field, s string) (Isolation, error) {
	for _, mode := range []Isolation{IsolationBalanced, IsolationStrict, IsolationOff} {
		if s == mode.String() {
			return mode, nil
		}
	}
	return 0, cell.Invalidf(field, "use balanced, strict or off",
		"%.40q is not an isolation mode", s)
}

// ParseExempt returns s as an entry of [Config.Exempt]: an operation, a prefix such as "report.*",
// or "*" for all operations. It returns a *cell.FieldError for anything else.
func ParseExempt(field, s string) (cell.Operation, error) {
	if s == "*" {
		return cell.Operation(s), nil
	}
	return cell.ParseOffered(field, s)
}

// OperationsMax limits the operations of one offer set, and the entries of [Config.Exempt].
const OperationsMax = 2000

// Bulkhead configures one class's share of the slots.
type Bulkhead struct {
	// NominalParts is the class's share of the live slots, relative to the other class's parts. The
	// class is always entitled to this nominal share, which is at least one slot. Defaults:
	// interactive 3, batch 2.
	NominalParts int64
	// LendablePercent is how much of the nominal share the other class may use while it is idle, 0
	// to 100. With the default of 100, no slot idles while a job is ready. Below 100, the other
	// class holds no more jobs than it may run: prefetched jobs count as running.
	LendablePercent int64
	// BorrowMaxPercent limits the class's leases beyond its nominal share, as a percentage of the
	// live slots. Default 100; 0 disables borrowing.
	BorrowMaxPercent int64
	// LendAfter is how long the class must be quiet before its idle slots are lent, so that a burst
	// that returns soon finds them free. The class is quiet while it has no job that the polling
	// worker could run. The default of 1 ms keeps a slot from changing class within one exchange
	// with a worker; longer values leave slots idle. 0 lends immediately.
	LendAfter time.Duration
	// PreemptAfter is how long the class may have runnable jobs while below its nominal share
	// before slots borrowed by the other class are revoked; see Scheduler.Preempt. This plus the
	// time a worker takes to stop a job limits how long the class waits for its share. Default 0:
	// never.
	PreemptAfter time.Duration
	// StartWithin is the target wait for short jobs of either class, regardless of other load. A
	// job is short if it runs at most twice this long. While such jobs arrive, slots are held from
	// longer ones; see Config.KeptMaxPercent. The interactive value must be the shorter one.
	// Defaults: 1 s and 30 s. Only the interactive value defines short jobs, and no slots are held
	// if it or that class's LendAfter is 0. In the batch class, 0 for either only disables the
	// headroom for quiet tenants' long jobs.
	StartWithin time.Duration
	// Burst is how much unused entitlement a tenant may catch up on at once in this class; see
	// tree.Config. It should be no shorter than the typical run time. 0 selects the default: 1 s
	// for interactive, 10 s for batch.
	Burst time.Duration
	// Capacity limits the class's total reservations, in cost per second. Default 0: not checked.
	Capacity cell.Rate
}

// WaitMax is the maximum of Bulkhead.LendAfter and PreemptAfter.
const WaitMax = 24 * time.Hour

// Config configures a Scheduler.
type Config struct {
	Policy    Policy
	Isolation Isolation
	Bulkheads [2]Bulkhead // by cell.Class.Index
	// Exempt lists the operations that are never limited, even if they hang or flood. See
	// [ParseExempt] for its entries.
	Exempt []cell.Operation `json:",omitempty"`
	// Quantum is the cost that a tenant of weight 1 may spend per round, in micro-units. Default
	// 10,000: 10 ms of a slot.
	Quantum int64
	// CostDefault is the charge at dispatch for a job with no declared cost and no history. The
	// actual cost is settled when the job finishes. Default 10,000.
	CostDefault cell.Cost
	// KeptMaxPercent limits the slots that are held idle for small tenants, as a percentage of the
	// slots that can run their jobs, rounded down. With the default of 25, nothing is held of fewer
	// than four slots. 0 holds none, not even the floor.
	KeptMaxPercent int64
	// KeepFor is how long the small tenants' past load and bursts count. The slot for short jobs is
	// held that long per slot that could run them, up to 24 h in total. Default 2 min.
	KeepFor time.Duration
	// LanesMax limits the number of lanes. Each tenant has two. Default 2,000,000.
	LanesMax int
	// OverrunMin is the minimum run time before a running attempt is charged for exceeding its
	// estimate. Shorter jobs are settled when they finish. Default 1 s; 0 means never, for a cell
	// whose cost is not slot time.
	OverrunMin time.Duration
	// YieldAfter is how long a tenant waits below its share before other tenants' jobs are asked to
	// yield; see yield.go. A job is not asked before it has run twice that long. Default 0: never.
	YieldAfter time.Duration
	// CostByUnit is set if cost is the usage of a resource. Unless OverrunMin is set, tenants'
	// turns then count slot time; see lease_turncost.go.
	CostByUnit bool
	// WaitsOff disables the measurement of waits and slot time. It does not affect decisions.
	WaitsOff bool
}

// DefaultConfig returns the defaults documented on the fields.
func DefaultConfig() Config {
	own := Bulkhead{LendablePercent: 100, BorrowMaxPercent: 100, LendAfter: time.Millisecond}
	c := Config{
		Bulkheads: [2]Bulkhead{own, own}, Quantum: drr.DefaultQuantum, CostDefault: 10_000,
		LanesMax: 2_000_000, OverrunMin: time.Second,
		KeptMaxPercent: 25, KeepFor: 2 * time.Minute,
	}
	c.Bulkheads[0].NominalParts, c.Bulkheads[1].NominalParts = 3, 2
	c.Bulkheads[0].StartWithin, c.Bulkheads[1].StartWithin = time.Second, 30*time.Second
	return c
}

// Validate returns all errors in c joined together, or nil.
func (c Config) Validate() error {
	var errs []error
	for i, b := range c.Bulkheads {
		errs = append(errs, b.validate(cell.Classes()[i].String()))
	}
	first, second := c.Bulkheads[0].StartWithin, c.Bulkheads[1].StartWithin
	if second > 0 && first >= second {
		errs = append(errs, cell.Invalidf("interactive.start_within",
			"give interactive the shorter duration, or 0 to turn it off",
			"is %v, but the batch class has %v", first, second))
	}
	if c.Policy > PolicyFIFO {
		errs = append(errs, cell.Invalidf("policy", "use fairlead or fifo",
			"%d is not a policy", c.Policy))
	}
	if len(c.Exempt) > OperationsMax {
		errs = append(errs, cell.Invalidf("exempt_operations", "use prefixes, such as report.*",
			"has %d entries, but the limit is %d", len(c.Exempt), OperationsMax))
	}

	within := rangeOf("")
	errs = append(
		errs,
		within("cost.default", int64(c.CostDefault), 1, int64(cell.CostMax),
			"give the cost of a typical job"),
		within("short_jobs.kept_max_percent", c.KeptMaxPercent, 0, 100,
			"give a percentage, or 0 for none"),
		within("short_jobs.keep_for", int64(c.KeepFor), 0, int64(WaitMax), "give a duration"),
		within("overrun_min", int64(c.OverrunMin), 0, int64(WaitMax), "give a duration, or 0 for never"),
		c.tree().Validate(),
	)
	return errors.Join(errs...)
}

func (b Bulkhead) validate(class string) error {
	within := rangeOf(class + ".")
	return errors.Join(
		within("nominal", b.NominalParts, 1, 1000, "give the class's share of the slots"),
		within("lendable_percent", b.LendablePercent, 0, 100,
			"give a percentage of the nominal share"),
		within("borrow_max_percent", b.BorrowMaxPercent, 0, 100,
			"give a percentage of the live slots"),
		within("lend_after", int64(b.LendAfter), 0, int64(WaitMax),
			"give a duration, or 0 for immediately"),
		within("preempt_after", int64(b.PreemptAfter), 0, int64(WaitMax), "give a duration, or 0 for never"),
		within("start_within", int64(b.StartWithin), 0, int64(WaitMax/2), "give 0 to turn it off"),
		within("capacity", int64(b.Capacity), 0, int64(cell.RateMax),
			"give the class's capacity per second, or 0 to skip the check"),
	)
}

// rangeOf returns a function that returns a *cell.FieldError for a number out of range.
func rangeOf(prefix string) func(field string, n, least, most int64, remedy string) error {
	return func(field string, n, least, most int64, remedy string) error {
		if n >= least && n <= most {
			return nil
		}
		return cell.Invalidf(prefix+field, remedy, "is %d, outside %d to %d", n, least, most)
	}
}

// EffectiveIsolation returns the isolation mode, which is off if another setting disables it.
func (c *Config) EffectiveIsolation() Isolation {
	interactive := &c.Bulkheads[0]
	if c.Policy == PolicyFIFO || interactive.LendAfter == 0 || interactive.StartWithin == 0 {
		return IsolationOff
	}
	return c.Isolation
}

// exempts reports whether an operation is never limited.
func (c Config) exempts(op cell.Operation) bool {
	return slices.ContainsFunc(c.Exempt, func(x cell.Operation) bool { return x.Covers(op) })
}

func (c Config) tree() tree.Config {
	t := tree.DefaultConfig()
	t.Quantum, t.LanesMax = c.Quantum, c.LanesMax
	for i, b := range c.Bulkheads {
		if b.Burst != 0 {
			t.Burst[i] = b.Burst
		}
	}
	return t
}

// Nominal returns each class's nominal share of the given slots, by cell.Class.Index.
func (c Config) Nominal(slots int64) [2]int64 {
	b := bulkheads{cfg: c.Bulkheads}
	b.resize(slots, slots)
	return b.nominal
}
