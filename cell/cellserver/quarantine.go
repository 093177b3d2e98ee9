package cellserver

import "github.com/fairlead/fairlead/cell/engine"

// quarantineError stands in for the error that a lost worker could not report.
const quarantineError = "its workers repeatedly died or stopped extending its lease: check their " +
	"logs for a crash, a lack of memory, or code that blocks the process for longer than the lease"

// errorOf returns a job's last error, or else the reason for its quarantine.
func errorOf(j *engine.Job) string {
	if j.Error == "" && j.State == engine.Quarantined {
		return quarantineError
	}
	return j.Error
}
