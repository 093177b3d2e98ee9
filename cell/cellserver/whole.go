package cellserver

import (
	"github.com/fairlead/fairlead/cell/engine"
)

const (
	// wholePageBytes ends a page with payloads and results early. It has at least one job.
	wholePageBytes = 1 << 20
	// stepBytes is how much of a payload is copied in the time of one step of a list.
	stepBytes = 1 << 10
)

// add puts a job on the page, and returns how many steps that counts for. The caller holds mu.
func (l *listing) add(j *engine.Job) (steps int) {
	l.resp.Jobs = append(l.resp.Jobs, l.server.jobWithProgress(j, l.resp.GetWhole()))
	if !l.resp.GetWhole() {
		return listedSteps
	}
	bytes := len(j.Spec.Content) + len(j.Result.Data)
	if l.bytes += bytes; l.bytes >= wholePageBytes {
		l.size = len(l.resp.GetJobs())
	}
	return listedSteps + bytes/stepBytes
}
