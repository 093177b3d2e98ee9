package cell

// A worker or a cell that cannot store a result puts the reason in its place, as text of this type.
// The cell stores, encrypts and evicts that text like any result.
const (
	ResultErrorType     = "application/vnd.fairlead.result-error"
	ResultErrorBytesMax = 512 // a longer text counts toward the limit on results
)
