package cellserver

// These names are exported for the tests of the complete cell, in package cellserver_test.
const (
	WaitPiece = waitPiece
)

var (
	AddLeases = addLeases
	BodyHash  = hashWork
	Concerns  = appliesTo
	LabelsTo  = labelsTo
)

func (s *Server) OpenWaits() int { return len(s.waiters) }
func (s *Server) OpenPolls() int { return len(s.polls) }
