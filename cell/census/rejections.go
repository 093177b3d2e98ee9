package census

import (
	"slices"
	"strings"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
)

// Rejections is a tenant's run of rejected submissions. The zero value has none.
type Rejections struct {
	Total   int64
	Trouble Trouble
	Message string // of the last one

	last   cell.Instant
	recent float64 // as of last
}

// Active reports whether a job was rejected within the last RejectionWindow.
func (r *Rejections) Active(now cell.Instant) bool {
	return r.Total > 0 && now.Sub(r.last) < RejectionWindow
}

// recentJobs gives older rejections less weight. A comparison with the accepted jobs thus follows a
// change within seconds, and for a tenant that rarely submits, the last outcome decides.
func (r *Rejections) recentJobs(now cell.Instant) float64 {
	return r.recent * cause.RecentWeight(now.Sub(r.last))
}

// Note counts rejected jobs.
func (r *Rejections) Note(now cell.Instant, reason, message string, jobs int64) {
	if !r.Active(now) {
		*r = Rejections{Trouble: Trouble{Rejected: true, Since: now}}
	}

	r.recent, r.last = r.recentJobs(now)+float64(jobs), now
	r.Total += jobs
	if message != "" || reason != r.Trouble.Reason {
		r.Message = message
	}
	r.Trouble.Reason, r.Trouble.OwnLimit = reason, containsFlood(reason)
}

// Block reports whether the tenant cannot submit, given [cause.Load.RecentJobs] of each lane. That
// is so if most of its submissions are rejected, unless a limit merely paces its batch work, which
// producers submit as fast as they may.
func (r *Rejections) Block(now cell.Instant, interactive, batch float64) bool {
	paced := r.Trouble.OwnLimit && batch > max(1, interactive)
	return r.Active(now) && r.recentJobs(now) > interactive+batch && !paced
}

// containsFlood reports whether a tenant can cause a rejection simply by submitting too much.
func containsFlood(reason string) bool {
	return strings.HasSuffix(reason, "_MAX") || strings.HasSuffix(reason, "_RATE") ||
		slices.Contains([]string{
			"QUOTA", "QUOTA_SHARE", "DEADLINE_UNREACHABLE", "EARLIER_JOB_REJECTED", "CELL_OVERLOADED",
		}, reason)
}

// Counts reports whether a rejection shows that a submission has failed. The others are followed by
// another attempt in the gateway, or leave the outcome open.
func Counts(reason string) bool {
	return !slices.Contains([]string{
		"", "CALLER_GONE", "OUTCOME_UNKNOWN", "MOVED", "BEHIND", "NOT_LEADER", "OTHER_LOG",
	}, reason)
}
