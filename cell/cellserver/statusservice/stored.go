package statusservice

import (
	"time"

	"github.com/fairlead/fairlead/cell/engine"
)

// storedRunTime returns the run time of a job's last attempt. An outcome that was logged before run
// times were recorded has only its charge, which is slot time unless cost has another unit.
func (s *Service) storedRunTime(j *engine.Job) time.Duration {
	if j.Ran == 0 && !s.cfg.Leader.Costing.ByUnit {
		return time.Duration(j.Lease.Charged) * time.Microsecond
	}
	return j.Ran
}
