package cellserver

import (
	"context"
	"fmt"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/admit"
	"github.com/fairlead/fairlead/cell/engine"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// HeaderRefusal tells the gateway, which decodes no answer, that a submission was refused for want
// of room, or most of it: "JOBS;NANOSECONDS". The second is for how long the tenant's rate admits
// no new job at all, 0 when that is not certain.
const HeaderRefusal = "Fairlead-Refusal"

// RefusesKey reports whether the tenant's submit_rate refuses a job with this key now: the key
// stands for no job, and the rate is used up. It goes by what is committed. That is enough, because
// with the rate used up no entry in flight can hold a job of the tenant.
func (s *Server) RefusesKey(tenant cell.TenantID, key string) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	t := s.state.Tenant(tenant)
	if s.lead == nil || t == nil || !admit.RateSpent(s.now(), &t.Policy.Terms, t.Usage) {
		return false
	}
	f := engine.SubmitFact{Tenant: tenant, Spec: engine.Spec{Key: key}}
	for _, f.Class = range cell.Classes() {
		if _, answered := s.state.Precheck(&f, engine.Extra{}); answered {
			return false // a repetition, or a lane whose keys are elsewhere
		}
	}
	return true
}

// forRoom reports whether a refusal, which may be nil, is one that callers repeat until there is
// room.
func forRoom(r *fairleadv1.Rejection) bool { return r.GetLimit() != "" && r.GetRetryAfter() != nil }

// tellRefused sets HeaderRefusal for a call that is refused as a whole.
func tellRefused(ctx context.Context, jobs int, r *fairleadv1.Rejection) {
	switch {
	case r.GetLimit() == cell.LimitSubmitRate.String():
		setRefusal(ctx, jobs, r.GetRetryAfter().AsDuration())
	case forRoom(r):
		setRefusal(ctx, jobs, 0)
	}
}

// tellRefusedItems sets HeaderRefusal for a batch.
func tellRefusedItems(ctx context.Context, results []*fairleadv1.SubmitResult) {
	refused := 0
	for _, r := range results {
		if forRoom(r.GetRejection()) {
			refused++
		}
	}
	if 2*refused > len(results) {
		setRefusal(ctx, refused, 0)
	}
}

func setRefusal(ctx context.Context, jobs int, certain time.Duration) {
	if info, ok := connect.CallInfoForHandlerContext(ctx); ok {
		info.ResponseHeader().Set(HeaderRefusal, fmt.Sprintf("%d;%d", jobs, certain))
	}
}
