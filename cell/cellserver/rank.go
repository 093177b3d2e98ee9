package cellserver

import (
	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/leader"
	"github.com/fairlead/fairlead/cell/shed"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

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
