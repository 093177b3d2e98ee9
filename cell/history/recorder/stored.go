package recorder

import "github.com/fairlead/fairlead/cell"

// This file repairs the hours that releases up to 0.13 wrote or rewrote. Their files lack the
// fields that describe a copy: its start, its outages and its totals.

// upgrade fills in those fields if they are missing. s must have all its rows.
func (s *sums) upgrade(hour cell.Instant) {
	if s.Since == 0 {
		s.Since, s.Legacy = hour, true
		s.addUp()
	}
}

// readTotals reads enough of an hour's file to describe it. That is any one part, unless the totals
// are missing and must be added up from all rows.
func readTotals(dir string, hour cell.Instant) (sums, error) {
	s, err := readSumsOf(dir, hour, "")
	if err == nil && s.Since == 0 {
		return readSums(dir, hour)
	}
	return s, err
}
