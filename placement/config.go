package placement

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// Config holds the placement settings. Shares are fractions, so 0.2 is a fifth. Each field's
// comment ends with its default.
type Config struct {
	// FillMax is the fraction of a cell's tested capacity that demand may fill in any hour. The
	// rest covers measurement error. After another cell is lost, the full capacity may be used.
	// 0.9.
	FillMax float64
	// FailureReserve keeps capacity free for the tenants of any one lost cell. It does not apply to
	// a tenant that no other open cell could take. True.
	FailureReserve bool
	// DemandMin is the lowest demand of any tenant, so that unmeasured tenants are spread out too.
	// It is small enough for tens of thousands of idle tenants to fit in a small cell. A
	// ten-thousandth of a slot.
	DemandMin Load
	// Assumed is the capacity used to score an untested cell. It is not a limit. 8 slots, 100,000
	// jobs, 1 GiB.
	Assumed Load

	// TenantsMax limits the tenants per cell, and with that the blast radius. 10,000.
	TenantsMax int
	// OrganizationShareMax limits the fraction of an organization's tenants in one pooled cell,
	// rounded up; 1 disables it. It applies to organizations with at least OrganizationTenantsMin
	// tenants if another open cell could take them. 0.5 and 10.
	OrganizationShareMax   float64
	OrganizationTenantsMin int

	// A tenant that needs at most Small of a cell is placed by best fit, and one that needs at
	// least Large goes to the emptiest cell. Sizes in between blend the two. 0.02 and 0.1.
	Small float64
	Large float64
	// Tolerance is how far above the average a cell's share may be before that counts against it.
	// 0.1.
	Tolerance float64
	// Weights of the parts of a score.
	Weights Weights

	// RebalanceOver is the multiple of the average share above which tenants are moved out of a
	// cell. It must be at least 1 + Tolerance. 1.2.
	RebalanceOver float64
	// GainMin is the least by which a move must lower the share of the fuller of its two cells.
	// 0.01.
	GainMin float64
	// GainPerGiBMin is the least gain per GiB moved. A move counts as at least BytesMin, because
	// even a small one has a cost. 0.01 and 64 MiB.
	GainPerGiBMin float64
	BytesMin      int64
	// MovesMax and MoveBytesMax are the budget for moves that begin in any MovePeriod, those under
	// way counted. 20 and 16 GiB in an hour.
	MovesMax     int
	MoveBytesMax int64
	MovePeriod   time.Duration
	// CoolDown is how long a tenant stays in a new cell, unless the cell is evacuated. 24 hours.
	CoolDown time.Duration

	// Hour is the length of a demand hour, from 1 s to 1 h. It scales the hours and days below, but
	// not MovePeriod or CoolDown. 1 h, also if 0.
	Hour HourLength
	// A tenant is a whale if it has WhaleShare of its cell's load for WhaleHours consecutive hours
	// of the last 24. It must also use WhaleFloor of the cell's capacity, so that the only tenant
	// of an idle cell is not one. 0.2, 6 and 0.1.
	WhaleShare float64
	WhaleHours int
	WhaleFloor float64
	// WhaleLimitedDays is the number of consecutive days at its limits that makes a tenant a whale,
	// at most [DaysKept]. 3.
	WhaleLimitedDays int
	// A tenant with a dedicated cell is proposed for the pool after ReturnDays days below
	// ReturnShare of the smallest pooled cell without reaching a limit. ReturnShare is well below
	// WhaleShare, and ReturnDays at most [DaysKept]. 0.1 and 7.
	ReturnShare float64
	ReturnDays  int
}

// Weights say how much each part of a score, from 0 to 1, counts.
type Weights struct {
	Fit       float64 // full cells for small tenants, empty ones for large. 1.
	Balance   float64 // staying below the average share and the tolerance; it is negative above. 10.
	Hours     float64 // peaking when the cell's other tenants do not. 0.5.
	Stability float64 // being there already. 0.25.
	Dedicated float64 // a cell of its own. 20.
}

// DefaultConfig returns the defaults documented on each field.
func DefaultConfig() Config {
	return Config{
		FillMax: 0.9, FailureReserve: true,
		DemandMin: Load{Compute: 100}, Assumed: Load{Compute: 8_000_000, Jobs: 100_000, Bytes: 1 << 30},
		TenantsMax: 10_000, OrganizationShareMax: 0.5, OrganizationTenantsMin: 10,
		Small: 0.02, Large: 0.1, Tolerance: 0.1,
		Weights:       Weights{Fit: 1, Balance: 10, Hours: 0.5, Stability: 0.25, Dedicated: 20},
		RebalanceOver: 1.2, GainMin: 0.01, GainPerGiBMin: 0.01, BytesMin: 64 << 20,
		MovesMax: 20, MoveBytesMax: 16 << 30, MovePeriod: time.Hour, CoolDown: 24 * time.Hour,
		Hour: HourMax, WhaleShare: 0.2, WhaleHours: 6, WhaleFloor: 0.1, WhaleLimitedDays: 3, ReturnShare: 0.1, ReturnDays: 7,
	}
}

// Validate returns every fault of the configuration, each a *[cell.FieldError], joined; nil for
// none.
func (c Config) Validate() error {
	var faults []error
	fault := func(field string, value any, bound, remedy string) {
		faults = append(faults, cell.Invalidf(field, remedy, "is %v, outside %s", value, bound))
	}
	share := func(field string, f float64, remedy string) {
		if !(f > 0 && f <= 1) {
			fault(field, f, "0 to 1, 0 excluded", remedy)
		}
	}
	positive := func(field string, f float64) {
		if !(f >= 0 && f <= math.MaxFloat32) {
			fault(field, f, "0 to 3e38", "give a number of 0 or more")
		}
	}
	count := func(field string, n int64, most int64) {
		if n < 1 || n > most {
			fault(field, n, fmt.Sprintf("1 to %d", most), "give a whole number in that range")
		}
	}
	share("fill_max", c.FillMax, "give the fraction of the declared capacity that demand may fill")
	share("organization_share_max", c.OrganizationShareMax,
		"give the fraction of an organization that one cell may hold, or 1")
	share("large", c.Large, "give the share of a cell at which a tenant counts as large")
	share("whale_share", c.WhaleShare,
		"give the share of a cell's load at which a tenant counts as a whale")
	share("return_share", c.ReturnShare, "give the share of a pooled cell below which a tenant returns")
	positive("small", c.Small)
	positive("tolerance", c.Tolerance)
	positive("whale_floor", c.WhaleFloor)
	positive("gain_min", c.GainMin)
	positive("gain_per_gib_min", c.GainPerGiBMin)
	for _, p := range c.Weights.parts(Weights{1, 1, 1, 1, 1}) {
		positive("weights."+p.Name, p.Value)
	}
	count("tenants_max", int64(c.TenantsMax), 1_000_000)
	count("organization_tenants_min", int64(c.OrganizationTenantsMin), 1_000_000)
	count("moves_max", int64(c.MovesMax), 1_000_000)
	count("bytes_min", c.BytesMin, AmountMax)
	count("move_bytes_max", c.MoveBytesMax, AmountMax)
	count("move_period", int64(c.MovePeriod), int64(365*24*time.Hour))
	count("cool_down", int64(c.CoolDown), int64(365*24*time.Hour))
	if c.Hour != 0 && (c.Hour < HourMin || c.Hour > HourMax) {
		fault("hour", time.Duration(c.Hour), fmt.Sprintf("%v to %v", HourMin.Length(), HourMax.Length()),
			"leave it at 1h, except in a demo")
	}
	count("whale_hours", int64(c.WhaleHours), HoursPerDay)
	count("whale_limited_days", int64(c.WhaleLimitedDays), DaysKept)
	count("return_days", int64(c.ReturnDays), DaysKept)
	if c.DemandMin != c.DemandMin.bounded() {
		fault("demand_min", c.DemandMin, fmt.Sprintf("0 to %d of each", int64(AmountMax)),
			"give the minimum demand that every tenant counts for")
	}
	if a := c.Assumed.bounded(); c.Assumed != a || a.Compute == 0 || a.Jobs == 0 || a.Bytes == 0 {
		fault("assumed", c.Assumed, fmt.Sprintf("1 to %d of each", int64(AmountMax)),
			"give the capacity assumed for a cell that declares none")
	}
	if c.Small >= c.Large {
		fault("small", c.Small, fmt.Sprintf("0 to large, %v", c.Large), "make it less than large")
	}
	if !(c.RebalanceOver >= 1+c.Tolerance) {
		fault("rebalance_over", c.RebalanceOver, "1 + tolerance and more",
			"make the rebalancing threshold higher than the placement tolerance")
	}
	if c.ReturnShare > c.WhaleShare/2 {
		fault("return_share", c.ReturnShare, "half of whale_share",
			"make the return threshold well below the whale threshold")
	}
	return errors.Join(faults...)
}

// partsOfScore is how many parts a score has.
const partsOfScore = 5

// parts returns the named, weighted parts of a score in display order.
func (w *Weights) parts(of Weights) [partsOfScore]Part {
	return [partsOfScore]Part{
		{"fit", w.Fit * of.Fit},
		{"balance", w.Balance * of.Balance},
		{"hours", w.Hours * of.Hours},
		{"stability", w.Stability * of.Stability},
		{"dedicated", w.Dedicated * of.Dedicated},
	}
}
