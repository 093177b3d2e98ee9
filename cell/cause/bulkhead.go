package cause

import "github.com/fairlead/fairlead/cell"

// Bulkhead describes an operation that the scheduler limits, so that the others keep their slots.
// The zero value means none.
type Bulkhead struct {
	Operation cell.Operation
	Reason    Reason // OperationHangs or OperationFloods
	// Jobs counts a lane's jobs that wait for such a limit.
	Jobs int64
}

// holdsMost reports whether the limit holds back most of a lane's ready jobs.
func (b Bulkhead) holdsMost(ready float64) bool { return float64(2*b.Jobs) > ready }

// explains reports whether the limit took much of the late jobs' waits for slots. It need not be
// their largest part, because a wait includes the time before the limit.
func (b Bulkhead) explains(e *Evidence) bool {
	held := e.longest[cell.WaitHeldBack].Seconds()
	return b.Reason != Unknown && held > otherPartMin*e.grouped()[WaitSlots].Seconds()
}
