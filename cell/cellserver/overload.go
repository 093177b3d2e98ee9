package cellserver

import (
	"errors"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/admit"
	"github.com/fairlead/fairlead/cell/leader"
	"github.com/fairlead/fairlead/cell/shed"
	"github.com/fairlead/fairlead/cell/tenancy"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// countShed counts the jobs that were shed, or would miss their deadline, in their tenant's usage.
func (s *Server) countShed(tenant cell.TenantID, call *leader.Submit) {
	deadline := tenancy.LimitDeadline.String()
	for i := range call.Results {
		err := call.Results[i].Err
		if e, ok := errors.AsType[*shed.Error](err); ok {
			s.hits.add(s.replica.Now(), tenant, HitKind{e.Limit, admit.Refused}, 1, e)
		} else if e, ok := errors.AsType[*leader.DeadlineError](err); ok {
			s.hits.add(s.replica.Now(), tenant, HitKind{deadline, admit.Refused}, 1, e)
		}
	}
	if call.DeadlinesObserved > 0 {
		s.Hit(tenant, deadline, admit.Observed, call.DeadlinesObserved)
	}
}

func checkRank(r fairleadv1.Rank) error {
	if r >= 0 && r <= fairleadv1.Rank_RANK_TEST {
		return nil
	}
	return cell.Invalidf("rank", "use critical, interactive, batch or test",
		"is %d, which is not a rank", r)
}

// setRank passes a job's validated shedding priority to the leader.
func setRank(call *leader.Submit, id cell.JobID, r fairleadv1.Rank) {
	if r == fairleadv1.Rank_RANK_UNSPECIFIED {
		return
	}
	if call.Ranks == nil {
		call.Ranks = map[cell.JobID]shed.Rank{}
	}
	call.Ranks[id] = shed.Rank(r)
}
