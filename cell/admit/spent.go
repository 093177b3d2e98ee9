package admit

import (
	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// RateSpent reports whether a tenant's submit_rate rejects every new job at now, given its usage.
// If so, it has also rejected every job since that usage was logged, because a bucket only fills
// over time.
func RateSpent(now cell.Instant, terms *tenancy.Terms, used *engine.Usage) bool {
	if used == nil {
		return false
	}
	bucket := used.Jobs
	r := jobRate(&bucket)
	if !r.configure(terms, tenancy.TermSubmitRate, tenancy.TermSubmitBurst) || r.action != Refused {
		return false
	}
	r.advance(now)
	return !r.fits(r.price(Demand{}, false))
}
