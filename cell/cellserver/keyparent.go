package cellserver

import (
	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/replica"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// knownParent is the last parent that a request named. Its jobs nearly always have the same one,
// and a lookup takes the cell's lock.
type knownParent struct {
	id     cell.JobID
	stored engine.KeyParent
}

// parentJobOf returns the job whose handler submits a job, or the zero ID. links may be nil.
func parentJobOf(job *pb.JobSpec, links *engine.Links) (cell.JobID, error) {
	switch id := job.GetParentJobId(); {
	case id != "":
		return cell.ParseJobID("parent_job_id", id)
	case links != nil && links.Parent != nil:
		return links.Parent.Job, nil
	default:
		return cell.JobID{}, nil
	}
}

// keyParent returns the stored form of the parent of the intake's job, or 0 if it has none.
func (s *Server) keyParent(tenant cell.TenantID, in *intake) engine.KeyParent {
	if in.parent == (cell.JobID{}) || s.replica.Level() < cell.Level16 {
		return 0
	}

	if in.known.id != in.parent {
		in.known = knownParent{in.parent, replica.Query(s.replica, func(v replica.View) engine.KeyParent {
			return v.State.KeyParent(tenant, in.parent)
		})}
	}
	return in.known.stored
}
