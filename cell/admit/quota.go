package admit

import (
	"cmp"
	"fmt"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// LimitQuotaShare names a class's half of a quota while its tenant migrates. Unlike the quota
// itself, it is worth retrying soon.
const LimitQuotaShare = "quota_share"

const (
	quotaShareRetry = 2 * time.Second
	// estimatesRetry is the advice to a caller whose job may fit once other jobs have finished.
	estimatesRetry = time.Minute
)

// quota is a tenancy.Quota in its current period.
type quota struct {
	tenancy.Quota

	zone   *time.Location
	day    uint8 // as in engine.QuotaCount
	action Action
	count  int // its index in Usage.Counts
	until  cell.Instant
	reset  cell.Instant // the last reset by an operator
	remedy string       // built once per period, because rejections come in floods

	estimatesRemedy string // built once, for the same reason
}

func newQuota(q tenancy.Quota, p *tenancy.TenantPolicy, zones Zones) quota {
	terms, zone := &p.Terms, time.UTC
	if zones != nil {
		zone = cmp.Or(zones(q.Zone), zone)
	}

	observed := q.Observe || terms.Observes(tenancy.LimitQuota)
	overflow := cmp.Or(q.Overflow, terms.Of(tenancy.TermOverflow))
	if q.Max == 0 { // zero forbids the work, but the overflow queue would still run it
		overflow = q.Overflow
	}

	var day uint8
	if n := terms.Of(tenancy.TermBillingDay); n > 1 && q.Per == tenancy.PeriodMonth {
		day = uint8(min(n, engine.BillingDayMax))
	}

	return quota{
		Quota: q, zone: zone, day: day, action: actionOf(observed, overflow),
		reset: p.QuotaResets.Of(q.Meter),
	}
}

func (q *quota) periodEnd(at cell.Instant) cell.Instant {
	return PeriodEnd(at, q.Per, int(q.day), q.zone)
}

// followBillingDay moves a count to the billing month in which it began. That does not depend on
// when the day was changed, so every reader comes to the same end, however late it looks.
func (q *quota) followBillingDay(u *engine.Usage) {
	for i := range u.Counts {
		if c := &u.Counts[i]; c.BillingDay != q.day && c.Meter == q.Meter {
			c.BillingDay, c.Until = q.day, q.periodEnd(c.Since)
		}
	}
}

func (q *quota) advance(now cell.Instant, u *engine.Usage) {
	if now >= q.until {
		q.until, q.remedy = q.periodEnd(now), ""
	}

	q.count = u.Index(q.Meter)
	c := &u.Counts[q.count]
	q.repairPeriod(now, c)

	// Such a count began while the clock was far ahead, and would last until that date.
	premature := c.Since > now.Add(slack(q.Per)) && c.Since >= q.periodEnd(now)
	switch {
	case c.Until <= now || c.Reset < q.reset || premature:
		*c = engine.QuotaCount{
			Meter: q.Meter, Since: now, Until: q.periodEnd(now), Reset: q.reset, BillingDay: q.day,
		}
	case c.Until < q.until && q.until <= min(c.Until.Add(slack(q.Per)), q.latestEnd(c)):
		// The zone has changed. Ending at the old time would grant a second quota for a few hours.
		c.Until = q.until
	}

	// A count does not end early after a change of zone, or when the clock goes back a little.
	if q.until != c.Until {
		q.until, q.remedy = c.Until, ""
	}
}

// latestEnd returns the time beyond which no change of zone may extend a count.
func (q *quota) latestEnd(c *engine.QuotaCount) cell.Instant {
	return c.Since.Add(nominalLength(q.Per, int(q.day), c.Until) + slack(q.Per))
}

// check returns the zero Hit if the job fits.
func (q *quota) check(now cell.Instant, c *engine.QuotaCount, d Demand, apart bool) Hit {
	if !q.Counts(d.Operation) {
		return Hit{}
	}

	n := d.needs(q.Unit)
	_, reported := q.Unit.Resource()
	fitsLater := reported && c.Settled[0]+c.Settled[1]+n <= q.Max
	switch value := c.Total() + n; {
	case fitsLater && (d.Overdraws || d.Awaited):
		return Hit{} // the estimates of its own group must not reject it
	case value > q.Max && fitsLater:
		return Hit{Action: q.action, Err: q.rejectionByEstimates(now, value), Unsure: true}
	case value > q.Max:
		return Hit{Action: q.action, Err: q.rejection(now, n, value)}
	}

	half := (q.Max - c.AgreedTotal() + int64(d.Class.Index())) / 2 // one class gets the odd unit
	if value := c.SinceAgreed(d.Class) + n; apart && value > half {
		return Hit{Action: q.action, Err: &cell.LimitError{
			Limit: LimitQuotaShare, Scope: cell.ScopeTenant, Value: value, Bound: half,
			RetryAfter: quotaShareRetry,
			Remedy: "during a migration, each class gets half of the remaining quota; try " +
				"again",
		}}
	}
	return Hit{}
}

// rejectionByEstimates rejects a job that may fit once other jobs have finished.
func (q *quota) rejectionByEstimates(now cell.Instant, value int64) *cell.LimitError {
	if q.estimatesRemedy == "" {
		q.estimatesRemedy = "the estimates of unfinished jobs take the rest of the quota " +
			q.String() + "; wait for those jobs or cancel some, or ask for a larger quota"
	}
	return &cell.LimitError{
		Limit: tenancy.LimitQuota.String(), Scope: cell.ScopeTenant, Value: value, Bound: q.Max,
		RetryAfter: min(estimatesRetry, q.until.Sub(now)), Remedy: q.estimatesRemedy,
	}
}

func (q *quota) rejection(now cell.Instant, n, value int64) *cell.LimitError {
	if q.remedy == "" {
		q.remedy = fmt.Sprintf("the quota %v resets at %s; wait, or ask for a larger quota",
			q.Quota, q.until.Time().In(q.zone).Format(time.RFC3339))
	}

	err := &cell.LimitError{
		Limit: tenancy.LimitQuota.String(), Scope: cell.ScopeTenant, Value: value, Bound: q.Max,
		RetryAfter: q.until.Sub(now), Remedy: q.remedy,
	}
	if n > q.Max {
		err.RetryAfter = 0
		err.Remedy = "this job alone exceeds the quota " + q.String() + "; ask for a larger " +
			"quota"
	}
	return err
}

func (q *quota) standing(now cell.Instant, c *engine.QuotaCount) Standing {
	const percent = 100
	used := c.Total()
	warnAt, rest := mulDiv(q.Max, q.WarnPercent, percent)
	return Standing{
		Limit: tenancy.LimitQuota, Action: q.action, Unit: q.Unit, Used: used, Bound: q.Max,
		Quota: &q.Quota, Reset: q.until.Sub(now), Warn: used >= max(1, warnAt+min(rest, 1)),
	}
}
