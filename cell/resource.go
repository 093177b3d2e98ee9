package cell

import (
	"fmt"
	"math"
	"math/bits"
	"strings"
	"time"
)

// Resource is a kind of resource that running jobs consume. The numbers are part of the log's
// format.
type Resource uint8

// The components of a resource vector.
const (
	ResourceCPU          Resource = 0 // cpu_ms
	ResourceTokens       Resource = 1
	ResourceMemory       Resource = 2 // memory_byte_ms
	ResourceReadBytes    Resource = 3
	ResourceWriteBytes   Resource = 4
	ResourceNetworkBytes Resource = 5
	ResourceCalls        Resource = 6
)

// resources is the number of resources.
const resources = 7

func resourceNames() [resources]string {
	return [resources]string{
		"cpu_ms", "tokens", "memory_byte_ms", "read_bytes", "write_bytes", "network_bytes", "calls",
	}
}

// AllResources lists every resource.
func AllResources() []Resource {
	all := make([]Resource, resources)
	for i := range all {
		all[i] = Resource(i)
	}
	return all
}

func (r Resource) String() string {
	if r >= resources {
		return fmt.Sprintf("resource(%d)", uint8(r))
	}
	return resourceNames()[r]
}

// ParseResource returns the resource named s. It returns a *[FieldError] for any other word.
func ParseResource(field, s string) (Resource, error) {
	names := resourceNames()
	for i, name := range names {
		if s == name {
			return Resource(i), nil
		}
	}
	return 0, Invalidf(field, "use "+strings.Join(names[:], ", "), "%.40q is not a resource", s)
}

// ResourceMax limits each component of a vector.
const ResourceMax int64 = 1e15

// Resources is a job's expected or actual usage, by Resource, in micro-units: 0.6 cpu_ms is
// 600,000.
type Resources [resources]int64

// Check returns a *[FieldError] unless every component is 0 to [ResourceMax].
func (r Resources) Check(field string) error {
	for i, v := range r {
		if v < 0 || v > ResourceMax {
			return Invalidf(field+"."+Resource(i).String(),
				"give the job's expected usage, or leave it out",
				"is %d micro-units, outside 0 to %d", v, ResourceMax)
		}
	}
	return nil
}

// OrNil returns a pointer to a copy of r, or nil if every component is 0.
func (r Resources) OrNil() *Resources {
	if r == (Resources{}) {
		return nil
	}
	return new(r)
}

// Costing defines how a cell converts time and resources to a single cost. The zero value charges
// slot time.
type Costing struct {
	// ByUnit charges the usage of Unit instead of slot time.
	ByUnit bool
	Unit   Resource
	// Whole is the cost per second of the whole cell, and Capacity is the cell's supply of each
	// resource per second. A resource with capacity 0 is not charged. If Whole is 0, none is.
	Whole    Rate
	Capacity Resources
}

// Of returns the cost of a job from its run time and usage. The cost is the job's dominant share
// (Ghodsi et al., "Dominant Resource Fairness", NSDI 2011, section 3): the largest fraction of any
// one resource that it used, where one second of the whole cell costs Whole. Slot time, or the
// usage of Unit, counts as one of the resources.
func (c Costing) Of(run time.Duration, used Resources) Cost {
	cost := Cost(max(0, run.Microseconds()))
	if c.ByUnit {
		cost = Cost(used[c.Unit])
	}
	if c.Whole > 0 {
		for i, capacity := range c.Capacity {
			if capacity > 0 && used[i] > 0 {
				cost = max(cost, share(used[i], int64(c.Whole), capacity))
			}
		}
	}
	return min(cost, CostMax)
}

// share returns used x whole / capacity, rounded up and saturating.
func share(used, whole, capacity int64) Cost {
	hi, lo := bits.Mul64(uint64(used), uint64(whole))
	if hi >= uint64(capacity) {
		return math.MaxInt64
	}
	q, r := bits.Div64(hi, lo, uint64(capacity))
	if r > 0 {
		q++
	}
	return Cost(min(q, math.MaxInt64))
}

// Validate returns a *[FieldError] for the first invalid field of c.
func (c Costing) Validate(field string) error {
	if c.Unit >= resources {
		return Invalidf(field+".unit", "name a resource", "is %v", c.Unit)
	}
	if c.Whole < 0 || c.Whole > RateMax*1000 {
		return Invalidf(field+".whole",
			"give the cost of one second of the whole cell, in micro-units",
			"is %d, outside 0 to %d", c.Whole, RateMax*1000)
	}
	return c.Capacity.Check(field + ".capacity")
}
