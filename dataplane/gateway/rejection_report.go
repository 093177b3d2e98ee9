package gateway

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/census"
	"github.com/fairlead/fairlead/cell/lib/sleep"
	"github.com/fairlead/fairlead/cell/tally"
	"github.com/fairlead/fairlead/dataplane/internal/limit"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
)

// A cell keeps the statistics of tenants and plans, but never sees the submissions that admission
// control rejects. They are counted here and reported in bulk, so that a flood of rejections takes
// the cell's lock only once per reportDelay.
const (
	reportDelay = time.Second
	// reportTimeout limits one report. Counts that miss it are dropped.
	reportTimeout = 5 * time.Second
	// unreportedMax limits the pairs of a tenant and a reason in one report, which is far more than
	// are rejected in one reportDelay. Further pairs are not counted.
	unreportedMax = 10_000
)

type rejectedSubmission struct {
	tenant     cell.TenantID
	reason     string
	healthOnly bool // see [pb.TenantRejections]
}

// countSubmission counts a submission that was rejected before it reached the tenant's cell.
func (refusals *Refusals) countSubmission(s rejectedSubmission, message string) {
	// The control plane reports these, because it can name the API key.
	ofKey := s.reason == rejection.ReasonUnauthenticated || s.reason == rejection.ReasonScopeMissing
	if refusals == nil || ofKey || !census.Counts(s.reason) {
		return
	}

	refusals.mu.Lock()
	defer refusals.mu.Unlock()
	if refusals.unreported == nil {
		refusals.unreported = map[rejectedSubmission]*pb.TenantRejections{}
		limit.Notify(refusals.pending)
	}

	if row := refusals.unreported[s]; row != nil {
		row.Count++
	} else if len(refusals.unreported) < unreportedMax {
		refusals.unreported[s] = &pb.TenantRejections{
			Tenant: string(s.tenant), Reason: s.reason, Count: 1, HealthOnly: s.healthOnly,
			Message: tally.Shorten(message),
		}
	}
}

// countUnadmitted counts a submission that was rejected before it was authorized for a tenant. It
// ignores strangers, and believes only the platform's API keys which tenant was meant. A customer
// could otherwise invent a majority of rejected tenants.
func (g *Gateway) countUnadmitted(r *request, err error) {
	if !isSubmission(r.path) {
		return
	}
	secret, malformed := secretOf(first(r.origin.Header, "Authorization"))
	if malformed != nil {
		return
	}
	owner, valid := g.dir.Lookup(secret.Hash())
	if !valid {
		return
	}

	tenant, why := owner.Tenant, rejection.From(err)
	if tenant == "" && owner.Organization == "" && len(r.tenants) > 0 {
		tenant, _ = namedTenant(r.tenants) // an invalid name counts as none
	}
	g.cfg.Refusals.countSubmission(
		rejectedSubmission{tenant: tenant, reason: why.GetReason(), healthOnly: true}, why.GetMessage())
}

// Report passes the rejected submissions to send shortly after they occur, until ctx is done. Each
// is passed once, whether or not it reaches its cell.
func (refusals *Refusals) Report(
	ctx context.Context, send func(context.Context, []*pb.TenantRejections),
) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-refusals.pending:
		}

		if sleep.For(ctx, reportDelay) != nil {
			return
		}

		refusals.mu.Lock()
		counts := refusals.unreported
		refusals.unreported = nil
		refusals.mu.Unlock()

		limited, cancel := context.WithTimeout(ctx, reportTimeout)
		send(limited, slices.Collect(maps.Values(counts)))
		cancel()
	}
}
