package engine

import (
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/fairlead/fairlead/cell"
)

// A job keeps its first attempt and nine later ones: the latest, and then failures before others.
// An attempt is recorded when it ends, except for a success without a log: the job's own fields
// describe that one, as they do a running attempt. A job that succeeds at once stores nothing.
//
// The history counts towards the job's size. Its details, which are the logs and all but the
// outline of each error, are the part that can be given up when capacity is short.

const (
	// AttemptsKept is the number of attempts that a job keeps.
	AttemptsKept = 10
	// attemptErrorBytes limits an error in the history, and briefErrorBytes one without details.
	attemptErrorBytes = 2 << 10
	briefErrorBytes   = 128
	// briefWorkerBytes limits the worker's name in an attempt for which there is no capacity.
	briefWorkerBytes = 64
	// detailParts limits details to 1/detailParts of a lane's finished jobs once those are evicted.
	// Logs would otherwise displace the payloads that a retry needs.
	detailParts = 4
)

// LabelKeepLog tells a job's worker to send the log of a successful attempt too.
const LabelKeepLog = "fairlead.keep-log"

// AttemptOutcome is how an attempt ended. The numbers are those of the API, and are part of the
// snapshot and export formats.
type AttemptOutcome uint8

// The outcomes of an attempt.
const (
	AttemptRunning   AttemptOutcome = 1
	AttemptSucceeded AttemptOutcome = 2
	AttemptFailed    AttemptOutcome = 3
	AttemptTimedOut  AttemptOutcome = 4
	AttemptThrottled AttemptOutcome = 5
	AttemptReleased  AttemptOutcome = 6
	AttemptLost      AttemptOutcome = 7
	AttemptCrashed   AttemptOutcome = 8
	AttemptPreempted AttemptOutcome = 9
	AttemptCancelled AttemptOutcome = 10
)

// interrupted reports whether the cell may have ended the attempt while its handler was running.
// The worker may then deliver the log later.
func (o AttemptOutcome) interrupted() bool { return o == AttemptTimedOut || o >= AttemptLost }

// Attempt is one run of a job.
type Attempt struct {
	Number  int32
	Outcome AttemptOutcome
	Worker  string
	Started cell.Instant
	Ran     time.Duration // 0 while it is running
	Error   string
	Log     Log

	nonce uint64 // of its token, if it was interrupted
}

// Log is the end of what an attempt's handler logged. The zero value means none.
type Log struct {
	// Text is PayloadData, which may be encrypted.
	Text Payload
	// Truncated is set if the handler logged more. Dropped is set, and Text is empty, if there was
	// no capacity for the log.
	Truncated, Dropped bool
}

// Bytes returns the size of the log's text as it was sent.
func (l *Log) Bytes() int { return sentBytes(len(l.Text.Data), []byte(l.Text.ContentType)) }

// attemptOutcome classifies an outcome without the flags of its fact.
func (k OutcomeKind) attemptOutcome() AttemptOutcome {
	return [...]AttemptOutcome{
		OutcomeNone: AttemptCancelled, OutcomeSuccess: AttemptSucceeded,
		OutcomeFailure: AttemptFailed, OutcomeFatal: AttemptFailed, OutcomeRelease: AttemptReleased,
		OutcomeLoss: AttemptLost, OutcomeCrash: AttemptCrashed, OutcomePreempt: AttemptPreempted,
	}[min(k, OutcomePreempt)]
}

// RetriedByFramework reports whether the job's last outcome was [OutcomeFact.RetriedByFramework].
func (j *Job) RetriedByFramework() bool {
	return j.State == Succeeded && cell.IsRetriedError(j.Error)
}

// Attempts returns the attempts that the job keeps, oldest first.
func (j *Job) Attempts() []Attempt {
	all := j.attempts(true)
	if j.RetriedByFramework() && len(all) > 0 {
		// The stored history has a success, because that is how the job ended.
		last := &all[len(all)-1]
		last.Outcome = AttemptFailed
		last.Error = j.Error
		return all
	}

	for i, a := range slices.Backward(all) {
		if a.Error == "" {
			continue
		}
		if a.Error == shorten(j.Error, attemptErrorBytes) ||
			a.Error == shorten(j.Error, briefErrorBytes) {
			all[i].Error = j.Error
		}
		break
	}
	return all
}

// attempts returns the recorded attempts, followed by the job's last one if it is not among them.
func (j *Job) attempts(keepFailures bool) []Attempt {
	all := j.history().attempts()
	if j.Attempt == 0 || (len(all) > 0 && all[len(all)-1].Number == j.Attempt) {
		return all
	}

	a := j.lastAttempt(j.LastOutcome.attemptOutcome(), j.Ran)
	switch {
	case j.State == Leased:
		a.Outcome, a.Ran = AttemptRunning, 0
	case a.Outcome == AttemptFailed: // it ended before Limits.AttemptHistory was set
		a.Error = shorten(j.Error, attemptErrorBytes)
	case a.Outcome == AttemptCancelled:
		a.Ran = max(0, j.Finished.Sub(j.LeasedAt))
	}
	return withAttempt(all, a, keepFailures)
}

// lastAttempt describes the attempt of the job's last lease.
func (j *Job) lastAttempt(o AttemptOutcome, ran time.Duration) Attempt {
	a := Attempt{Number: j.Attempt, Outcome: o, Worker: j.Lease.Worker, Started: j.LeasedAt, Ran: ran}
	if o.interrupted() {
		a.nonce = j.Lease.Token.Nonce
	}
	return a
}

// withAttempt appends an attempt to a history, and evicts another if the history is full.
func withAttempt(all []Attempt, a Attempt, keepFailures bool) []Attempt {
	if len(all) < AttemptsKept {
		return append(all, a)
	}
	evicted := 1
	for i := 2; keepFailures && i < len(all); i++ {
		if all[i].Outcome.importance() < all[evicted].Outcome.importance() {
			evicted = i
		}
	}
	return append(slices.Delete(all, evicted, evicted+1), a)
}

// importance ranks outcomes by how much they say about a fault of the job.
func (o AttemptOutcome) importance() int {
	switch o {
	case AttemptFailed, AttemptTimedOut, AttemptCrashed:
		return 2
	case AttemptLost, AttemptThrottled, AttemptCancelled:
		return 1
	case AttemptRunning, AttemptSucceeded, AttemptReleased, AttemptPreempted:
	}
	return 0
}

// shorten cuts the middle out of a text that has more than n bytes. The start matters most in a
// stack trace, and the end in a program's output.
func shorten(text string, n int) string {
	const mark = " ... "
	if len(text) <= n {
		return text
	}
	half := (n - len(mark)) / 2
	tail := len(text) - half
	for tail < len(text) && !utf8.RuneStart(text[tail]) {
		tail++
	}
	return cutText(text, half) + mark + text[tail:]
}

// ErrorBytes returns the most that an error's outline and its details take in a history.
func ErrorBytes(text string) (outline, details int) {
	outline = min(len(text), briefErrorBytes)
	return outline, min(len(text), attemptErrorBytes) - outline
}

// recordOutcome adds the attempt that f ends to the history of its job, which is still leased.
func (s *State) recordOutcome(j *Job, f *OutcomeFact) {
	before := j.attemptBytes()
	if f.Error != "" {
		s.setError(j, cutText(f.Error, s.limits.ErrorBytesMax))
	}
	if f.Kind == OutcomeSuccess {
		return
	}

	outcome := f.Kind.attemptOutcome()
	if f.Throttled {
		outcome = AttemptThrottled
	} else if f.TimedOut {
		outcome = AttemptTimedOut
	}

	a := j.lastAttempt(outcome, j.Ran)
	if f.Error != "" {
		a.Error = j.Error
	}
	if f.Brief {
		a.Error = shorten(a.Error, briefErrorBytes)
	}

	s.recordAttempt(j, a)
	if f.Brief && s.limits.HasAllowances() {
		s.shrinkAttempts(j, before)
	}
}

// shrinkAttempts undoes the growth that a job's latest attempt caused beyond its reservation. The
// last error becomes brief, and the oldest attempts are discarded.
func (s *State) shrinkAttempts(j *Job, before int64) {
	s.count(j, -1)
	defer s.count(j, 1)
	j.Error = shorten(j.Error, briefErrorBytes)
	for all := j.history().attempts(); len(all) > 0; all = all[1:] {
		last := &all[len(all)-1]
		last.Error = shorten(last.Error, briefErrorBytes)
		last.Worker = cutText(last.Worker, briefWorkerBytes)
		j.setHistory(packHistory(all))
		if j.attemptBytes() <= max(before, attemptReserveBytes) {
			return
		}
	}
}

// recordPost adds a delivery to the history of a callback. Deliveries have no lease.
func (s *State) recordPost(j *Job, f *PostFact) {
	a := Attempt{
		Number: j.Attempt, Outcome: AttemptFailed, Started: s.time.Add(-f.Ran), Ran: f.Ran,
		Error: cutText(f.Error, s.limits.ErrorBytesMax),
	}
	if f.Error == "" {
		a.Outcome = AttemptSucceeded
	} else if f.Throttled {
		a.Outcome = AttemptThrottled
	}

	before := j.attemptBytes()
	if f.Error != "" {
		s.setError(j, a.Error)
	}

	s.recordAttempt(j, a)
	if f.Brief {
		s.shrinkAttempts(j, before)
	}
}

func (s *State) recordAttempt(j *Job, a Attempt) {
	if s.limits.AttemptHistory {
		a.Error = shorten(a.Error, attemptErrorBytes)
		s.setAttempts(j, withAttempt(j.history().attempts(), a, s.limits.KeepFailures))
	}
}

// unrecordLoss removes the record of a lost attempt that resumes.
func (s *State) unrecordLoss(j *Job) {
	if all := j.history().attempts(); len(all) > 0 && all[len(all)-1].Number == j.Attempt {
		s.setAttempts(j, all[:len(all)-1])
	}
}

// setAttempts replaces the history of a job that has been touched, and updates its size.
func (s *State) setAttempts(j *Job, all []Attempt) {
	s.count(j, -1)
	j.setHistory(packHistory(all))
	s.count(j, 1)
}

// withoutDetails returns the history with brief errors and no logs.
func (h history) withoutDetails() history {
	all := h.attempts()
	for i := range all {
		a := &all[i]
		a.Error = shorten(a.Error, briefErrorBytes)
		if a.Log.Text.Kind != PayloadNone {
			a.Log = Log{Dropped: true}
		}
	}
	return packHistory(all)
}

// trimDetails discards the details of the lane's oldest finished job that has any, if details take
// more than bytesMax. It reports whether it did.
func (s *State) trimDetails(l *Lane, bytesMax int64) bool {
	if l.finishedDetails <= bytesMax {
		return false
	}
	j := l.detailed.First()
	s.touch(j)
	s.count(j, -1)
	if s.limits.HasAllowances() {
		j.Error = shorten(j.Error, briefErrorBytes)
	}
	j.setHistory(j.history().withoutDetails())
	s.count(j, 1)
	return true
}

// addDetails counts the details of a job n times.
func (s *laneSums) addDetails(j *Job, n int64) {
	if bytes := n * j.history().detailBytes(); j.State.Ended() && !j.Pinned() {
		s.finishedDetails += bytes
	} else {
		s.liveDetails += bytes
	}
}

// countDetails is the part of State.count for a job that has a history.
func (l *Lane) countDetails(j *Job, n int64) {
	l.addDetails(j, n)
	switch {
	case !j.State.Ended() || j.Pinned() || j.history().detailBytes() == 0:
	case n > 0:
		l.detailed.Put(j.Seq, j)
	default:
		l.detailed.Take(j.Seq)
	}
}

// DetailBytes returns the part of the lane's backlog bytes that logs and long errors take.
func (l *Lane) DetailBytes() int64 { return l.liveDetails }

const kindLog factKind = 50

// LogFact stores the log of an attempt that has ended. It follows the fact that ends the attempt,
// in the same entry or a later one. The leader checks the capacity that it takes.
type LogFact struct {
	ID    cell.JobID
	Token Token
	Log   Log
}

func (*LogFact) kind() factKind { return kindLog }

func (f *LogFact) fields(w *wire) {
	w.fixed(f.ID[:])
	w.token(&f.Token)
	w.payload(&f.Log.Text)
	w.bool(&f.Log.Truncated)
	w.bool(&f.Log.Dropped)
}

// AwaitsLog reports whether t is the token of an attempt that the cell interrupted, and that is
// still in the job's history.
func (j *Job) AwaitsLog(t Token) bool {
	return slices.ContainsFunc(j.history().attempts(), func(a Attempt) bool { return a.awaits(t) })
}

func (a *Attempt) awaits(t Token) bool {
	return a.Number == t.Attempt && a.Outcome.interrupted() && a.nonce == t.Nonce
}

// applyLog ignores a fact whose attempt is gone, since an earlier fact may have evicted the job.
// If the job has only lost its details, the log is marked as dropped.
func (s *State) applyLog(f *LogFact) Result {
	ignored := Result{JobID: f.ID, Duplicate: true}
	j := s.Job(f.ID)
	if j == nil || (j.Dropped && !s.limits.KeepFailures) || j.Lane.CheckLane(0) != nil {
		return ignored
	}

	all := j.attempts(s.limits.KeepFailures)
	if j.State == Leased || j.Dropped {
		all = j.history().attempts()
	}

	at := slices.IndexFunc(all, func(a Attempt) bool {
		return a.awaits(f.Token) || (a.Number == j.Attempt && j.Lease.Token == f.Token)
	})
	if at < 0 || (f.Log.Dropped && all[at].Log.Text.Kind != PayloadNone) {
		return ignored
	}

	all[at].Log = f.Log
	if j.Dropped {
		all[at].Log = Log{Dropped: true}
	}

	s.touch(j)
	s.setAttempts(j, all)
	if j.State.Ended() {
		s.trimFinished(j.Lane)
	}
	return Result{JobID: j.ID, State: j.State}
}

// cutText truncates text to at most n bytes at a rune boundary, so that it stays valid UTF-8.
func cutText(text string, n int) string {
	if len(text) <= n {
		return text
	}
	for n > 0 && !utf8.RuneStart(text[n]) {
		n--
	}
	return strings.Clone(text[:n])
}
