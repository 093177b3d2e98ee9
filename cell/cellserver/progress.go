package cellserver

import (
	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/leader"
	"github.com/fairlead/fairlead/cell/replica"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// addHandlers copies what a request's extensions say about their handlers into the parsed report.
func (h Workers) addHandlers(r *leader.Report, extensions []*pb.Extension) {
	for i, x := range extensions {
		if x.GetStart() {
			r.Starting = append(r.Starting, r.Extensions[i])
		}

		state := leader.Handler{
			Unstarted: x.GetUnstarted() || x.GetStart(), CanYield: x.GetCanYield(),
			Log:      h.parseLog(r.Extensions[i].JobID, x),
			Progress: h.parseProgress(r.Extensions[i].JobID, x.GetProgress()), Stepped: x.GetStepped(),
		}
		if state == (leader.Handler{}) {
			continue
		}
		if r.Handlers == nil {
			r.Handlers = map[leader.LeaseRef]leader.Handler{}
		}
		r.Handlers[r.Extensions[i]] = state
	}
}

// addUsage copies the usage of extensions into the report. It ignores invalid usage, which must not
// cost the worker its leases. The outcome that repeats it is rejected.
func addUsage(r *leader.Report, extensions []*pb.Extension) {
	for i, x := range extensions {
		used, _ := resourcesOf("resources", x.GetResources())
		if used == nil {
			continue
		}
		if r.Used == nil {
			r.Used = map[leader.LeaseRef]*cell.Resources{}
		}
		r.Used[r.Extensions[i]] = used
	}
}

// reportedZeros returns the resources that have an entry of zero, as opposed to none.
func reportedZeros(amounts map[string]float64) (zeros []cell.Resource) {
	if len(amounts) == 0 {
		return nil
	}
	for _, r := range cell.AllResources() {
		if n, ok := amounts[r.String()]; ok && n == 0 {
			zeros = append(zeros, r)
		}
	}
	return zeros
}

// parseProgress returns a job's progress, encrypted if its tenant has a key, or nil if m is nil.
func (h Workers) parseProgress(id cell.JobID, m *pb.Progress) *cell.Progress {
	if m == nil {
		return nil
	}
	p := cell.NewProgress(m.GetFraction(), m.GetText())
	h.server.keys.EncryptProgress(id, p)
	return p
}

// JobWithProgress converts a job for the API, with the progress of its running attempt, which only
// the leader knows, or else that of an earlier attempt.
func (s *Server) JobWithProgress(v replica.View, j *engine.Job, whole bool) *pb.Job {
	var p *cell.Progress
	if v.Leader != nil && j.State == engine.Leased {
		p = v.Leader.Query().Progress(j.ID)
	}
	if stored := j.Carryover().Progress; p == nil && stored != (cell.Progress{}) {
		p = &stored
	}

	m := jobTo(j, whole)
	if p != nil {
		text := s.keys.ProgressText(j.Lane.ID.Tenant, *p)
		m.Progress = &pb.Progress{Fraction: p.Fraction, Text: text}
	}
	return m
}
