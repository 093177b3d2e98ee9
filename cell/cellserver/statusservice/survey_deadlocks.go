package statusservice

import (
	"fmt"
	"strconv"

	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/replica"
	"github.com/fairlead/fairlead/proto/problem"
	"github.com/fairlead/fairlead/proto/wire"
)

// deadlockWork is what the search from one sequence's head counts towards surveyPiece.
const deadlockWork = 4

// deadlocks reports the lane's sequences that can never advance. from is empty, or the position at
// which an earlier step stopped.
func (x *survey) deadlocks(v replica.View, l *engine.Lane, from string) {
	seq, _ := strconv.ParseUint(from, 10, 64)
	for head := l.BlockedHead(seq); head != nil; head = l.BlockedHead(seq) {
		if !x.proceed(strconv.FormatUint(seq, 10)) {
			return
		}
		seq, x.work = head.Seq, x.work+deadlockWork
		if behind := v.State.Deadlock(head); behind != nil {
			s := x.subject(l.ID.Tenant)
			s.Class, s.Operation = wire.Class(l.ID.Class), string(head.Spec.Operation)
			s.JobId = head.ID.String()
			s.Detail = fmt.Sprintf("%v waits for %v, which is behind it", head.ID, behind.ID)
			x.report(x.warn(problem.Deadlocks, "", max(head.Created, behind.Created), s))
		}
	}
}
