package schedule

import (
	"math/rand/v2"
	"time"

	"github.com/fairlead/fairlead/cell"
)

const (
	secondsPerDay = 24 * 60 * 60
	// choices is how many seconds are compared. The best of a few random ones leaves the fullest
	// second close to the mean (Azar, Broder, Karlin and Upfal, "Balanced Allocations", 1994).
	choices = 32
)

// Load counts the schedules of a cell by the second of the day in which they next submit a job.
type Load [secondsPerDay]int32

func (l *Load) at(t cell.Instant) *int32 { return &l[max(t, 0)/second%secondsPerDay] }

// Add counts a schedule that submits at t.
func (l *Load) Add(t cell.Instant) { *l.at(t)++ }

// Place chooses the offset of a schedule with spread, and counts it in the load. The offset is less
// than the time to the following fire time.
func (s *Schedule) Place(now cell.Instant, load *Load, seed uint64) {
	first, window := s.Calendar.Next(s.beginning(now)), s.Spread
	if following := s.Calendar.Next(first); following != 0 {
		window = min(window, following.Sub(first))
	}
	random := rand.New(rand.NewPCG(seed, 0))
	for i := range choices {
		offset := time.Duration(random.Int64N(max(1, window.Milliseconds()))) * time.Millisecond
		if i == 0 || *load.at(first.Add(offset)) < *load.at(first.Add(s.Offset)) {
			s.Offset = offset
		}
	}
	load.Add(first.Add(s.Offset))
}

// gapsCompared is how many fire times FixOffset examines to find the shortest interval.
const gapsCompared = 8

// FixOffset gives a schedule the offset that a uniformly distributed hash selects within the
// spread. Unlike Place, it gives the same offset in every cell. The offset is less than the
// intervals between the first fire times after since.
func (s *Schedule) FixOffset(since cell.Instant, hash uint64) {
	window, t := s.Spread, s.Calendar.Next(since)
	for range gapsCompared {
		following := s.Calendar.Next(t)
		if t == 0 || following == 0 {
			break
		}
		window, t = min(window, following.Sub(t)), following
	}
	milliseconds := uint64(max(1, window.Milliseconds()))
	s.Offset = time.Duration(hash%milliseconds) * time.Millisecond //nolint:gosec // below the spread
}
