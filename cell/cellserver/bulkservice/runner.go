package bulkservice

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/leader"
	"github.com/fairlead/fairlead/cell/replica"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/wire"
)

const (
	// bulkStepsPerSecond and bulkStepMax size a step. A step is one log entry, and delays all other
	// calls in that entry.
	bulkStepsPerSecond = 100
	bulkStepMax        = 200
	// bulkVisitsPerJob is the number of visited jobs that cost as much of the rate as one changed
	// job.
	bulkVisitsPerJob = 100
	// bulkPiggybackWait is how long a step waits for an entry that is written anyway, so that it
	// makes no other call wait for the disk.
	bulkPiggybackWait = 5 * time.Millisecond
	// bulkIdle is the interval between checks for operations that arrived with a migrated lane, and
	// the pause after an error.
	bulkIdle = time.Second
	// bulkRetry is the pause of an operation that cannot continue.
	bulkRetry = 2 * time.Second
)

// runBulks executes the stored operations one step at a time until ctx is done. Its only state is
// the pace: each step reads a record and writes it with a later due time, so operations take turns
// and any leader can continue them.
func (s *Service) runBulks(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	var freed <-chan struct{}
	for {
		select {
		case <-timer.C:
		case <-freed:
		case <-ctx.Done():
			return
		}

		b, release, idle := s.dueBulk()
		if b == nil {
			s.paces.prune(s.replica.Now())
			freed = s.locks.freed
			timer.Reset(idle)
			continue
		}

		began := time.Now()
		cost, err := s.stepBulk(ctx, b)
		release()
		rest := time.Duration(cost)*time.Second/time.Duration(s.cfg.Bulk.Rate) - time.Since(began)
		if err != nil && ctx.Err() == nil {
			s.cfg.Logger.Info("bulk operation step failed; retrying",
				"tenant", string(b.was.Lane.Tenant), "bulk", b.was.ID, "error", err)
			rest = bulkIdle
		}

		freed = nil
		timer.Reset(rest)
	}
}

// dueBulk returns the next due operation with its tenant's lock held, or else the time to sleep.
func (s *Service) dueBulk() (b *storedBulk, release func(), idle time.Duration) {
	s.replica.View(func(v replica.View) {
		now, looked := max(s.replica.Now(), v.State.Time()), 0
		v.State.DueLanes(engine.ObjectBulk, now, func(l *engine.Lane) bool {
			release = s.locks.try(l.ID.Tenant)
			if release != nil {
				l.DueObjects(engine.ObjectBulk, now, func(o *engine.Object) bool {
					b = storedBulkOf(o)
					return false
				})
			}
			looked++
			return b == nil && looked < listPiece
		})
		idle = bulkIdle
		if next := v.State.NextDue(engine.ObjectBulk); next > now {
			idle = min(idle, next.Sub(now))
		}
	})
	return b, release, idle
}

// bulkStep is the part of an operation that one entry performs.
type bulkStep struct {
	*storedBulk
	limits    cellserver.BulkLimits
	now       cell.Instant
	walk      *walk
	size      int64          // the most jobs that it may change
	pace      *pace          // nil unless the operation shares its rate with other tenants
	positions []walkPosition // before each job that the walk found
	wait      error          // the reason why the operation cannot continue now
}

// stepBulk advances an operation by one step, and returns the step's cost against the cell's rate.
func (s *Service) stepBulk(ctx context.Context, b *storedBulk) (cost int64, err error) {
	size := min(max(s.cfg.Bulk.Rate/bulkStepsPerSecond, 1), bulkStepMax)
	least := max(size/2, 1) // an entry costs about the same however few jobs it has
	unread := b.decode()
	action, f, unknown := storedPlan(b.GetBulk().GetSpec())
	if err := cmp.Or(unread, unknown); err != nil {
		s.cfg.Logger.Warn("bulk operation is not supported by this release; skipping it for an hour",
			"tenant", string(b.was.Lane.Tenant), "bulk", b.was.ID, "error", err)
		b.was.Due = s.replica.Now().Add(time.Hour)
		return least, s.writeBulk(ctx, b.was)
	}

	if b.ended() {
		return least, s.writeBulk(ctx, b.deletion())
	}

	spec := b.GetBulk().GetSpec()
	x := &leader.Bulk{
		Tenant: b.was.Lane.Tenant, Action: action, Priority: spec.GetPriority(), States: f.states,
		Overrides: cellserver.OverridesOf(spec),
	}
	step := &bulkStep{storedBulk: b, limits: s.cfg.Bulk, now: s.replica.Now()}
	step.walk = &walk{
		filter: f, walkPosition: b.position(), service: s, tenant: x.Tenant,
		scanMax: int(size * bulkVisitsPerJob), batch: b.GetBulk().GetBatchId(),
	}
	step.size, step.pace = size, s.paces.of(b, b.GetRateSharePpm(), step.now)
	if step.pace != nil {
		step.size = min(size, step.pace.stepSize())
	} else if rate := spec.GetRate(); rate > 0 {
		step.size = min(size, max(rate/rateStepsPerSecond, 1))
	}

	running := b.GetBulk().GetState() == pb.BulkState_BULK_STATE_RUNNING
	if running && step.pace != nil && step.pace.early(step.now) {
		b.was.Due = step.pace.queue(b, step.size)
		return least, s.writeBulk(ctx, b.was)
	}

	step.scan(ctx, x)
	if err := ctx.Err(); err != nil {
		return 0, err
	}

	x.Record = &leader.Record{Fact: b.was, Update: step.update}
	if err := s.replica.Piggyback(&leader.Call{Bulk: x}, bulkPiggybackWait); err != nil ||
		x.Record.Result.Err != nil {
		return 0, cmp.Or(err, x.Record.Result.Err)
	}
	if b.ended() {
		s.logBulkEnd(ctx, b)
	}
	return max(least, int64(len(x.Results)), int64(step.walk.scanned/bulkVisitsPerJob)), nil
}

// position returns the position of the operation's walk.
func (b *storedBulk) position() walkPosition {
	p := walkPosition{
		class: cell.Class(b.GetClass()), seq: b.GetSeq(), last: b.GetLastInteractive(),
		began: cell.InstantOf(b.GetBulk().GetStartTime().AsTime()),
	}
	if p.class == cell.ClassBatch {
		p.last = b.GetLastBatch()
	}
	return p
}

// scan counts the next matching jobs, or adds the step's jobs to x.
func (s *bulkStep) scan(ctx context.Context, x *leader.Bulk) {
	m := s.GetBulk()
	if m.GetState() == pb.BulkState_BULK_STATE_COUNTING {
		s.walk.total = &m.Matched
		s.wait = s.walk.next(ctx, func(*engine.Job) bool {
			m.Matched++
			return true
		})
		return
	}

	if x.Action == leader.ActionRetry {
		s.wait = s.walk.service.replica.CheckCapacity()
		if s.wait != nil {
			return
		}
	}
	s.positions, s.wait = s.walk.collect(ctx, x, int(s.size))
}

// update updates the record to reflect the jobs that the leader has sealed.
func (s *bulkStep) update(results []engine.Result, f *engine.ObjectFact) {
	m, handled := s.GetBulk(), s.count(results)
	if s.walk.stranded != nil { // a count does not follow a chain from one step to the next
		m.Matched = max(m.GetMatched(), m.GetChanged()+m.GetPassed()+m.GetRefused())
	}

	if s.pace != nil && handled > 0 {
		s.pace.spend(s.now, handled)
	}

	at, done := s.walk.walkPosition, s.walk.done
	if handled < len(s.positions) {
		at, done = s.positions[handled], false
	}

	if at.class == cell.ClassBatch {
		s.LastBatch = cmp.Or(at.last, s.GetLastBatch())
	} else {
		s.LastInteractive = at.last
	}

	s.Class, s.Seq, m.Waiting = wire.Class(at.class), at.seq, nil
	due := s.now
	switch rate := m.GetSpec().GetRate(); {
	case s.wait != nil:
		m.Waiting, due = s.walk.service.bulkWaiting(s.wait), due.Add(bulkRetry)
	case done && m.GetState() == pb.BulkState_BULK_STATE_COUNTING && m.GetMatched() > 0:
		m.State = pb.BulkState_BULK_STATE_RUNNING
		s.rewind()
	case done && s.needsAnotherPass():
		s.ChangedBeforePass = m.GetChanged()
		m.Refused, m.Refusal = 0, "" // the next pass meets those jobs again
		s.rewind()
	case done:
		s.end(pb.BulkState_BULK_STATE_DONE, s.now)
		due = due.Add(s.limits.Retention)
	case s.pace != nil && handled > 0:
		due = s.pace.queue(s.storedBulk, s.size)
	case rate > 0:
		due = due.Add(time.Duration(handled) * time.Second / time.Duration(rate))
	}
	*f = s.fact(due)
}

// rewind returns the record to the first job of the first lane.
func (s *bulkStep) rewind() {
	s.Class = wire.Class(cmp.Or(s.walk.filter.class, cell.ClassInteractive))
	s.Seq = 0
}

// count adds results to the record, up to the first job that must wait, and returns how many it
// added.
func (s *bulkStep) count(results []engine.Result) int {
	m := s.GetBulk()
	for i, r := range results {
		switch {
		case errors.As(r.Err, new(*engine.LaneError)), leader.TemporaryLimit(r.Err) != nil:
			s.wait = r.Err
			return i
		case r.Err != nil:
			m.Refused, m.Refusal = m.GetRefused()+1, strings.ToValidUTF8(r.Err.Error(), "")
		case r.Duplicate:
			m.Passed++
		default:
			m.Changed++
		}
	}
	return len(results)
}

// bulkWaiting returns the reason for an operation's wait, as shown to its tenant.
func (s *Service) bulkWaiting(err error) *pb.Rejection {
	code, r := s.server.RejectionOf(err)
	if errors.As(err, new(*engine.LaneError)) {
		r = &pb.Rejection{Reason: cellserver.ReasonMoving, Message: "the tenant is being migrated"}
	}
	r.Code = code.String()
	return r
}
