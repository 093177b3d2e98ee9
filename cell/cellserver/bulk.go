package cellserver

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cellserver/internal/convert"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/leader"
	"github.com/fairlead/fairlead/cell/replica"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const (
	// bulkJobsMax limits the jobs that one call changes, bulkPiece those sent to the leader
	// together, and bulkTime the call's duration. The caller thus sees progress, and a lost
	// response is cheap to retry.
	bulkJobsMax = 2000
	bulkPiece   = 500
	bulkTime    = time.Second
	// bulkScanMax limits the jobs that one call visits.
	bulkScanMax = 200_000
)

// walkPosition is the position of a walk over a tenant's jobs, lane by lane. The jobs after seq and
// up to last remain, in either direction. The walk covers only jobs accepted before it began, and
// finished jobs only if they had finished by then, so that a job is not retried twice.
type walkPosition struct {
	class cell.Class
	seq   uint64
	last  uint64       // the lane's last job to visit; 0 before the lane is first visited
	began cell.Instant // 0 before the walk has begun
}

func (p walkPosition) token() string {
	b := binary.AppendUvarint([]byte{byte(p.class)}, p.seq)
	return base64.RawURLEncoding.EncodeToString(binary.AppendUvarint(binary.AppendUvarint(b, p.last),
		uint64(p.began)))
}

// parseWalkPosition parses a token. An empty token starts at the filter's first class.
func parseWalkPosition(text string, f *filter) (walkPosition, error) {
	p := walkPosition{class: cell.ClassInteractive}
	if f.class != 0 {
		p.class = f.class
	}
	if text == "" {
		return p, nil
	}
	wrong := cell.Invalidf("page_token",
		"pass next_page_token "+
			"unchanged, or start without one",
		"does not belong to this call")
	b, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(b) == 0 || !cell.Class(b[0]).Valid() || f.class != 0 && f.class != cell.Class(b[0]) {
		return p, wrong
	}
	p.class, b = cell.Class(b[0]), b[1:]
	var numbers [3]uint64
	for i := range numbers {
		n, size := binary.Uvarint(b)
		if size <= 0 {
			return p, wrong
		}
		numbers[i], b = n, b[size:]
	}
	p.seq, p.last, p.began = numbers[0], numbers[1], cell.Instant(numbers[2]) //nolint:gosec // checked below
	if len(b) > 0 || p.began <= 0 || p.seq == math.MaxUint64 {
		return p, wrong
	}
	return p, nil
}

// walk finds a tenant's matching jobs, one lane per call. It holds the cell's lock in short steps.
type walk struct {
	filter
	walkPosition
	server      *Server
	tenant      cell.TenantID
	known       leader.Epochs
	batch       string // if set, only the jobs of this job batch are in scope
	scanMax     int    // the limit on scanned, which counts steps
	scanned     int
	spent       int  // steps during this hold of the lock; take may add to it
	done        bool // all lanes have been walked
	newestFirst bool
	// If total is set, it receives a lane's number of matches whenever that is known without a
	// walk.
	total *int64
}

func (s *Server) newWalk(ctx context.Context, f filter, token string) (*walk, error) {
	w := &walk{filter: f, server: s, scanMax: bulkScanMax}
	var err error
	if w.tenant, err = s.CallerTenant(ctx); err != nil {
		return nil, err
	}
	if w.known, err = EpochsOf(ctx); err != nil {
		return nil, err
	}
	w.walkPosition, err = parseWalkPosition(token, &w.filter)
	return w, err
}

// next calls take for each matching job until take returns false, the lane ends or scanMax is
// reached. At the end of a lane it moves on to the tenant's other lane. It returns an error if the
// lane is not served here.
func (w *walk) next(ctx context.Context, take func(*engine.Job) bool) error {
	return w.server.replica.Search(ctx, func(v replica.View) (more bool, err error) {
		t := v.State.Tenant(w.tenant)
		if t == nil {
			w.done = true
			return false, nil
		}
		l := t.Lane(w.walkPosition.class)
		if err := CheckReadable(l, w.known[w.walkPosition.class.Index()]); err != nil {
			return false, err
		}
		w.begin(v, l)
		if w.total != nil && w.seq == 0 && w.byStateAlone() &&
			(!w.exceptWebhooks || l.Callbacks() == 0) {
			for _, st := range slices.Compact(slices.Sorted(slices.Values(w.states))) {
				*w.total += l.Count(st)
			}
			w.nextLane(t)
			return false, nil
		}
		for w.spent = 0; w.spent < listPiece; {
			j := w.peek(l)
			if j == nil || j.Seq <= w.seq || j.Seq > w.last || !w.mayMatchLane(l) {
				w.nextLane(t)
				return false, nil
			}
			if w.scanned >= w.scanMax {
				return false, nil
			}
			steps := w.steps(j)
			w.scanned, w.spent = w.scanned+steps, w.spent+steps
			if w.selects(j) && !take(j) {
				return false, nil
			}
			w.pass(j)
		}
		return true, nil
	})
}

// peek returns the lane's next job in the walk's direction, or nil.
func (w *walk) peek(l *engine.Lane) *engine.Job {
	if w.newestFirst {
		return l.AtOrBefore(w.last)
	}
	return l.After(w.seq)
}

// pass moves the walk beyond a job. It never lowers last to 0, which would mean the whole lane.
func (w *walk) pass(j *engine.Job) {
	if w.newestFirst {
		w.last = max(j.Seq-1, 1)
	}
	if !w.newestFirst || j.Seq == 1 {
		w.seq = j.Seq
	}
}

func (w *walk) selects(j *engine.Job) bool { return w.inScope(j) && w.matches(j) }

// begin fixes the walk's start time and the lane's last job on the first visit.
func (w *walk) begin(v replica.View, l *engine.Lane) {
	if w.began == 0 {
		w.began = max(1, w.server.replica.Now(), v.State.Time())
	}
	w.at = w.began
	if w.last != 0 {
		return
	}
	w.last = newestSeq(l)
}

// newestSeq returns the sequence number of the lane's newest job, or 0 if it has none.
func newestSeq(l *engine.Lane) (seq uint64) {
	l.List(0, func(j *engine.Job) bool {
		seq = j.Seq
		return false
	})
	return seq
}

// inScope reports whether the job existed, and if finished had finished, when the walk began.
func (w *walk) inScope(j *engine.Job) bool {
	return j.Created <= w.began && (!j.State.Ended() || j.Finished <= w.began) &&
		(w.batch == "" || j.InBatch(w.batch))
}

// nextLane moves on to the tenant's other lane, or ends the walk. Most tenants use one lane, and
// skipping the other halves the steps of an operation across many tenants.
func (w *walk) nextLane(t *engine.Tenant) {
	batch := t.Lane(cell.ClassBatch)
	if w.filter.class != 0 || w.walkPosition.class == cell.ClassBatch ||
		batch.Mode == cell.ModeOpen && !w.mayMatchLane(batch) {
		w.done = true
		return
	}
	w.walkPosition = walkPosition{class: cell.ClassBatch, began: w.began}
}

func (w *walk) token() string {
	if w.done {
		return ""
	}
	return w.walkPosition.token()
}

// CountJobs counts the matching jobs.
func (h Jobs) CountJobs(
	ctx context.Context, req *fairleadv1.CountJobsRequest,
) (*fairleadv1.CountJobsResponse, error) {
	s := h.server
	var resp *fairleadv1.CountJobsResponse
	err := s.replica.Read(ctx, func() error {
		f, err := filterOf(req.GetFilter())
		if err != nil {
			return convert.Under("filter.", err)
		}
		w, err := s.newWalk(ctx, f, req.GetPageToken())
		if err != nil {
			return err
		}
		resp = &fairleadv1.CountJobsResponse{}
		w.total = &resp.Jobs
		err = w.next(ctx, func(*engine.Job) bool {
			resp.Jobs++
			return true
		})
		resp.NextPageToken = w.token()
		return err
	})
	if err != nil {
		return nil, s.Fail(ctx, err)
	}
	return resp, nil
}

// CancelJobs cancels a page of the matching jobs.
func (h Jobs) CancelJobs(
	ctx context.Context, req *fairleadv1.CancelJobsRequest,
) (*fairleadv1.CancelJobsResponse, error) {
	b, err := h.bulk(ctx, req.GetFilter(), req.GetPageToken(), leader.ActionCancel, engine.RetryOverrides{})
	if err != nil {
		return nil, h.server.Fail(ctx, err)
	}
	return &fairleadv1.CancelJobsResponse{Cancelled: b.changed, Passed: b.passed, NextPageToken: b.token()}, nil
}

// RetryJobs retries a page of the matching jobs.
func (h Jobs) RetryJobs(
	ctx context.Context, req *fairleadv1.RetryJobsRequest,
) (*fairleadv1.RetryJobsResponse, error) {
	s := h.server
	err := s.replica.CheckCapacity()
	var b *bulk
	if err == nil {
		b, err = h.bulk(ctx, req.GetFilter(), req.GetPageToken(), leader.ActionRetry, overridesOf(req))
	}
	if err != nil {
		return nil, s.Fail(ctx, err)
	}
	return &fairleadv1.RetryJobsResponse{
		Retried: b.changed, Passed: b.passed, Refused: b.refused,
		Rejection: s.itemRejection(ctx, b.why), NextPageToken: b.token(),
	}, nil
}

// bulk is the progress of one CancelJobs or RetryJobs call.
type bulk struct {
	*walk
	action                   leader.Action
	overrides                engine.RetryOverrides
	changed, passed, refused int64
	why                      error // the last rejection
	full                     bool  // a limit allows no more jobs
}

// statesFor returns the job states that allow an action, and the default states for a filter
// without any.
func statesFor(action leader.Action) (may, usual []engine.JobState) {
	live := []engine.JobState{engine.Delayed, engine.Ready, engine.Leased}
	ended := []engine.JobState{
		engine.Failed, engine.Expired, engine.Quarantined, engine.Cancelled, engine.Succeeded,
	}
	switch action {
	case leader.ActionRetry:
		return ended[:4], ended[:3]
	case leader.ActionDelete:
		return ended, ended
	case leader.ActionPrioritize:
		return live[:2], live[:2]
	case leader.ActionRunNow:
		return live[:1], live[:1]
	case leader.ActionCancel:
	}
	return live, live
}

// filterFor returns the filter of an action, which always has states.
func filterFor(action leader.Action, m *fairleadv1.JobFilter) (filter, error) {
	f, err := filterOf(m)
	if err != nil {
		return f, convert.Under("filter.", err)
	}
	may, usual := statesFor(action)
	for _, st := range f.states {
		if !slices.Contains(may, st) {
			return f, &cell.FieldError{Field: "filter.states", Problem: "has " + st.String() +
				", which does not allow this " +
				"change", Remedy: "leave it out"}
		}
	}
	if len(f.states) == 0 {
		f.states = usual
	}
	// A pending webhook reports on work that has already finished.
	f.exceptWebhooks = action == leader.ActionCancel && !NamesWebhooks(m)
	return f, nil
}

// bulk changes matching jobs until it reaches the limits of one call.
func (h Jobs) bulk(
	ctx context.Context, m *fairleadv1.JobFilter, token string, action leader.Action,
	overrides engine.RetryOverrides,
) (*bulk, error) {
	s := h.server
	f, err := filterFor(action, m)
	if err != nil {
		return nil, err
	}
	w, err := s.newWalk(ctx, f, token)
	if err != nil {
		return nil, err
	}
	b := &bulk{walk: w, action: action, overrides: overrides}
	term, until, first := s.replica.Term(), time.Now().Add(bulkTime), w.walkPosition.class
	for !b.full && !w.done && w.walkPosition.class == first && w.scanned < bulkScanMax &&
		b.changed < bulkJobsMax && time.Now().Before(until) {
		if err := b.piece(ctx); err != nil {
			if b.changed == 0 {
				return nil, err
			}
			break // report the progress; the next call finds the error again
		}
	}
	return b, s.replica.ConfirmRejection(ctx, term)
}

// piece changes the next group of jobs.
func (b *bulk) piece(ctx context.Context) error {
	x := &leader.Bulk{
		Tenant: b.tenant, Action: b.action, Overrides: b.overrides, States: b.states, Epochs: b.known,
	}
	positions, err := b.collect(ctx, x, bulkPiece)
	if len(x.Jobs) == 0 {
		return err
	}
	if err == nil {
		err = b.server.replica.Do(ctx, &leader.Call{Bulk: x})
	}
	if err != nil {
		b.walkPosition, b.done = positions[0], false
		return err
	}
	for i, r := range x.Results {
		switch full := leader.TemporaryLimit(r.Err); {
		case full != nil, errors.As(r.Err, new(*engine.LaneError)):
			b.walkPosition, b.done = positions[i], false
			if full == nil {
				return r.Err
			}
			b.why, b.full = full, true
		case r.Duplicate:
			b.passed++
		case r.Err != nil:
			b.refused, b.why = b.refused+1, r.Err
		default:
			b.changed++
		}
	}
	return nil
}
