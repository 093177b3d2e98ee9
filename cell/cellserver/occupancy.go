package cellserver

// Occupancy is how much of a cell's room is taken.
type Occupancy struct {
	Jobs, JobsMax   int64 // that have not ended
	Bytes, BytesMax int64 // of those jobs
	Keys, KeysMax   int64 // idempotency keys
}

// Occupancy returns what this replica holds, whether it leads or not. It takes constant time.
func (s *Server) Occupancy() Occupancy {
	s.mu.RLock()
	defer s.mu.RUnlock()
	jobs, bytes := s.state.Live()
	limits := s.state.Limits()
	return Occupancy{
		Jobs: jobs, JobsMax: limits.LiveJobsMax, Bytes: bytes, BytesMax: limits.LiveBytesMax,
		Keys: s.state.Keys(), KeysMax: limits.KeyRecordsMax,
	}
}
