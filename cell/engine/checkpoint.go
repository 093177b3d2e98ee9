package engine

import "github.com/fairlead/fairlead/cell"

// A job's checkpoint is kept in Progress.Result until the job succeeds, and the result then
// replaces it. Snapshots, migrations, digests, eviction and erasure therefore need no second field.

const kindCheckpoint factKind = 32

// CheckpointFact replaces the checkpoint of a leased job. The leader checks the capacity that it
// takes.
type CheckpointFact struct {
	ID    cell.JobID
	Token Token
	State Payload
}

func (*CheckpointFact) kind() factKind { return kindCheckpoint }

func (f *CheckpointFact) fields(w *wire) {
	w.fixed(f.ID[:])
	w.token(&f.Token)
	w.payload(&f.State)
}

// Checkpoint returns the state that an attempt last stored, if the job has not succeeded.
func (j *Job) Checkpoint() Payload {
	if j.State == Succeeded {
		return Payload{}
	}
	return j.Result
}

// Output returns the job's result, if it has succeeded.
func (j *Job) Output() Payload {
	if j.State != Succeeded {
		return Payload{}
	}
	return j.Result
}

// Bytes returns the size that the payload counts against capacity.
func (p Payload) Bytes() int64 { return int64(len(p.Data) + len(p.ContentType)) }

func (s *State) applyCheckpoint(f *CheckpointFact) Result {
	j, r := s.leased(f.ID, f.Token)
	if r.Err == nil {
		s.touch(j)
		s.setResult(j, f.State)
	}
	return r
}

// leased returns the job that holds a live lease in an open lane, or a result with an error.
func (s *State) leased(id cell.JobID, t Token) (*Job, Result) {
	j := s.Job(id)
	if j == nil {
		return nil, Result{JobID: id, Err: ErrJobUnknown}
	}
	r := Result{JobID: j.ID, State: j.State, Err: j.Lane.CheckLane(0)}
	if r.Err == nil && (j.State != Leased || j.Lease.Token != t) {
		r.Err = ErrLeaseStale
	}
	return j, r
}

// setResult replaces the checkpoint of a leased job with another, or with its result, and updates
// the backlog's size.
func (s *State) setResult(j *Job, p Payload) {
	if s.inspections.current != nil {
		s.inspections.current.follow(j, -1, false)
		defer s.inspections.current.follow(j, 1, false)
	}

	growth := p.Bytes() - j.Result.Bytes()
	j.Result = p
	s.totals.liveBytes += growth
	j.Lane.liveBytes += growth
	j.Lane.backlog.Add(DataFootprint(growth), 1)
	s.totals.addHeld(j.Lane, DataFootprint(growth), 1)
	if o := j.Lane.Tenant.organization; o != nil {
		o.add(0, growth, 0)
	}
}

// PrecheckGrowth returns a *cell.LimitError if a job of the lane cannot grow by the given bytes.
func (s *State) PrecheckGrowth(l *Lane, bytes int64, extra Extra) error {
	// The number of jobs does not change, and may already be above a lowered limit.
	extra.LaneJobs, extra.CellJobs = -l.liveJobs, -s.totals.liveJobs
	return s.checkBacklog(l, bytes, extra)
}
