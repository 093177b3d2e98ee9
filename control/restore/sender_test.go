package restore

import (
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/fairlead/fairlead/cell/engine"
)

func TestDistantCellGetsSeveralChunksInACall(t *testing.T) {
	const chunks, chunkBytes = 83, 64 << 10
	for roundTrip, want := range map[time.Duration]int{
		time.Millisecond: chunks, 40 * time.Millisecond: 13, time.Second: 13,
	} {
		synctest.Test(t, func(t *testing.T) {
			var at engine.Cursor
			var calls, bytes, jobs int
			s := sender{calls: new(errgroup.Group), send: func(c engine.LaneChunk) error {
				if c.Begin != at {
					t.Errorf("a call begins at %v, want %v", c.Begin, at)
				}
				time.Sleep(roundTrip)
				at, calls, bytes, jobs = c.End, calls+1, bytes+len(c.Records), jobs+int(c.Jobs)
				return nil
			}}

			for i := range uint64(chunks) {
				c := engine.LaneChunk{Records: make([]byte, chunkBytes), Jobs: 1}
				c.Begin.Seeded, c.End.Seeded = i, i+1
				if i == chunks-1 {
					c.End.Seeded = engine.SeededAll
				}
				s.add(c)
			}
			if err := s.calls.Wait(); err != nil {
				t.Fatal(err)
			}

			if calls != want {
				t.Errorf("calls at %v: got %d, want %d", roundTrip, calls, want)
			}
			if bytes != chunks*chunkBytes {
				t.Errorf("bytes: got %d, want %d", bytes, chunks*chunkBytes)
			}
			if jobs != chunks {
				t.Errorf("jobs: got %d, want %d", jobs, chunks)
			}
		})
	}
}
