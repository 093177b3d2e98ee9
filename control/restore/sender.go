package restore

import (
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/fairlead/fairlead/cell/engine"
)

// A lane's imports follow each other, so a distant cell gets several chunks in one call.
const (
	// chunkEvery is the part of a round trip that each chunk of a call stands for. Chunks of 64 KiB
	// then arrive at about 12 MiB/s.
	chunkEvery = 5 * time.Millisecond
	// joinedBytesMax is the size beyond which no more chunks are joined. It keeps a call within the
	// limit of an import.
	joinedBytesMax = 512 << 10
)

// sender imports a lane's chunks in order, while the caller reads the next ones.
type sender struct {
	calls *errgroup.Group
	send  func(engine.LaneChunk) error

	joined engine.LaneChunk
	chunks int // in joined

	// took delivers the duration of the latest call, or is closed if that call failed. It is nil
	// before the first.
	took      chan time.Duration
	roundTrip time.Duration // the duration of the fastest call
}

// add takes the next chunk. Before it starts a call, it waits for the previous one.
func (s *sender) add(chunk engine.LaneChunk) {
	if s.chunks > 0 {
		chunk.Begin = s.joined.Begin
		chunk.Jobs += s.joined.Jobs
		chunk.Records = append(s.joined.Records, chunk.Records...)
	}
	s.joined = chunk
	s.chunks++

	last := chunk.End.Seeded == engine.SeededAll
	enough := s.chunks >= int(s.roundTrip/chunkEvery) || len(chunk.Records) >= joinedBytesMax
	if !last && !enough {
		return
	}

	if !s.awaitCall() {
		return // the group has the error
	}
	took := make(chan time.Duration, 1)
	s.took, s.chunks = took, 0
	s.calls.Go(func() error {
		began := time.Now()
		if err := s.send(chunk); err != nil {
			close(took)
			return err
		}
		took <- time.Since(began)
		return nil
	})
}

// awaitCall waits for the latest call, if there is one, and reports whether it succeeded.
func (s *sender) awaitCall() bool {
	if s.took == nil {
		return true
	}

	took, ok := <-s.took
	if s.roundTrip == 0 || took < s.roundTrip {
		s.roundTrip = took
	}
	return ok
}
