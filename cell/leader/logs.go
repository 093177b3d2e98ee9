package leader

import (
	"strings"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
)

// A worker sends an attempt's log with its outcome. It also sends the log so far with lease
// extensions, which the leader holds in memory and stores if it has to end the attempt itself.
// Neither a log nor a long error ever delays or rejects an outcome: what does not fit is dropped.

const (
	// liveLogBytesMax limits the logs of one lane's running attempts that the leader holds.
	liveLogBytesMax = 16 << 20
	// All lanes share 1/liveLogParts of the cell's memory for those logs.
	liveLogParts = 8
	// detailBytesFree is the size of the logs and long errors that a lane may have beyond its
	// limits. A tenant whose jobs fail often has a full backlog, and still needs to see why.
	detailBytesFree = 1 << 20
	// attemptBytesMax is the most that an attempt's record takes, besides its worker and its error.
	attemptBytesMax = 64
)

// logBytesMax returns how much of an attempt's log workers are asked to send.
func (l *Leader) logBytesMax() int {
	if !l.state.Limits().AttemptHistory {
		return 0
	}
	return l.cfg.LogBytesMax
}

// holdLog replaces the log of a running attempt, if there is capacity for it. nil discards it.
func (l *Leader) holdLog(le *lease, log *engine.Log) {
	more := 0
	if log != nil {
		more = len(log.Text.Data)
	}
	if le.log != nil {
		more -= len(le.log.Text.Data)
	}

	if b := le.laneState; more <= 0 || b.liveLogBytes+more <= l.liveLogShare() {
		le.log = log
		b.liveLogBytes += more
		l.liveLogBytes += more
	}
}

// liveLogShare returns the size of the running attempts' logs that a lane may hold. It is no more
// than is still free, so that other lanes find space.
func (l *Leader) liveLogShare() int {
	if l.cfg.Capacity.MemoryBytes == 0 {
		return liveLogBytesMax
	}
	return min(liveLogBytesMax, int(l.cfg.Capacity.MemoryBytes/liveLogParts)-l.liveLogBytes)
}

// RunningLog returns the log that the running attempt of a job last sent to this leader, or nil.
func (l *Leader) RunningLog(id cell.JobID) *engine.Log {
	if le := l.leases.get(id); le != nil && !le.revoked() {
		return le.log
	}
	return nil
}

// addOutcome adds the fact that ends an attempt of j, followed by its log, which may be nil.
func (l *Leader) addOutcome(j *engine.Job, f *engine.OutcomeFact, log *engine.Log, to ref) {
	finishes := !l.state.Decision(j, f).RunsAgain()
	if !l.state.Limits().AttemptHistory {
		f.TimedOut = false
	} else if !finishes {
		f.Brief = !l.reserveAttempt(j, f.Error)
	}
	l.reserveCarryover(j, f.Carryover)
	l.draft.add(f, factBytes+dataCost(len(f.Result.Data))+len(f.Error)+int(f.Carryover.Bytes()), to)
	l.addLog(j, f.Token, log, finishes)
}

// reserveCarryover counts a job's new carryover, which may be nil, against its backlog. It drops
// the text of the progress if that does not fit or may not be stored.
func (l *Leader) reserveCarryover(j *engine.Job, c *engine.Carryover) {
	if c == nil {
		return
	}

	old := j.Carryover()
	if text := c.Progress.Text; text != old.Progress.Text && !l.mayStoreText(j.Lane.Tenant, text) {
		c.Progress.Text = ""
	}

	b, more := l.laneState(j.Lane.ID), c.Bytes()-old.Bytes()
	if more > 0 && l.checkCheckpointShare(j.Lane, b, more) != nil {
		c.Progress.Text = ""
	}
	l.growHistory(j.Lane, max(0, c.Bytes()-old.Bytes()))
}

// mayStoreText reports whether a new progress text may enter the log. An encrypted tenant's text is
// in the clear if it arrived before the tenant's key did.
func (l *Leader) mayStoreText(t *engine.Tenant, text string) bool {
	if strings.HasPrefix(text, cell.EncryptedTextMark) {
		return l.Level() >= cell.Level9
	}
	return t.Policy.DataKey == ""
}

// reserveAttempt counts the record of an attempt against the backlog of a job that runs again, and
// reports whether the whole error fits. The outline is recorded in any case, but with allowances
// it may displace earlier attempts.
func (l *Leader) reserveAttempt(j *engine.Job, failure string) (whole bool) {
	outline, details := engine.ErrorBytes(failure)
	outline += attemptBytesMax + len(j.Lease.Worker)
	if limits := l.state.Limits(); limits.HasAllowances() {
		lastError := min(len(failure), limits.ErrorBytesMax)
		if l.reserveDetails(j.Lane, int64(outline+details+lastError)) {
			return true
		}
		l.growHistory(j.Lane, int64(outline))
		return false
	}
	l.growHistory(j.Lane, int64(outline))
	return details == 0 || l.reserveDetails(j.Lane, int64(details))
}

// addLog stores the log, which may be nil, of an attempt that has ended. A finished job needs no
// capacity, because it evicts older ones.
func (l *Leader) addLog(j *engine.Job, t engine.Token, log *engine.Log, finished bool) {
	if log == nil || l.logBytesMax() == 0 {
		return
	}
	b, bytes := l.laneState(j.Lane.ID), log.Text.Bytes()+attemptBytesMax
	f := &engine.LogFact{ID: j.ID, Token: t, Log: *log}
	if !b.logs.allows(l.draft.now) || !finished && !l.reserveDetails(j.Lane, bytes) {
		f.Log = engine.Log{Dropped: true}
	} else {
		b.logs.spend(l.draft.now, bytes, l.cfg.LogBytesPerSecond)
	}
	l.draft.add(f, factBytes+len(f.Log.Text.Data), ref{})
}

// addLateLog stores the log in a rejected outcome, if the cell had interrupted that attempt. j may
// be nil.
func (l *Leader) addLateLog(j *engine.Job, o *Outcome) {
	if o.Log != nil && j != nil && j.Lane.CheckLane(0) == nil && j.AwaitsLog(o.Token) {
		finished := j.State.Ended() && !j.Pinned() // a pinned job counts as backlog
		if finished {
			l.draft.claim(j.ID) // a retry must wait until the job's size includes the log
		}
		l.addLog(j, o.Token, o.Log, finished)
	}
}

// reserveDetails counts a log or a long error against the lane's backlog, and reports whether it
// fits. Beyond detailBytesFree, they may take half of the capacity that the lane's jobs leave, so
// that failures alone do not get its submissions rejected.
func (l *Leader) reserveDetails(lane *engine.Lane, more int64) bool {
	b, capacity := l.laneState(lane.ID), l.state.Limits().LiveBytesMax
	details := lane.DetailBytes() + b.details + more
	_, used := l.state.Live()
	// The free part of many lanes must not fill the cell.
	free := details <= detailBytesFree && used+l.draft.cell.CellBytes+more <= capacity-capacity/10
	if l.state.Limits().HasAllowances() {
		details = lane.Held().Details + b.details + more
		free = details <= min(detailBytesFree, l.overdraftMax())
	}
	if !free && (l.state.PrecheckGrowth(lane, more+details, l.draft.extra(b)) != nil ||
		l.checkShare(b, dataGrowth(more+details)) != nil) {
		return false
	}
	l.growHistory(lane, more)
	b.details += more
	return true
}

func (l *Leader) growHistory(lane *engine.Lane, bytes int64) {
	l.grow(l.laneState(lane.ID), dataGrowth(bytes))
}
