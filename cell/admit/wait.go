package admit

// WaitJobsMax is how many jobs one call may wait for.
const WaitJobsMax = 1000

// WaitJobs returns a *cell.FieldError when a call waits for no job, or for too many.
func WaitJobs(field string, n int) error { return within(field, int64(n), 1, WaitJobsMax, " long") }
