package mover

import (
	"cmp"
	"context"
	"errors"
	"math"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/sleep"
	"github.com/fairlead/fairlead/migrate"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

const (
	// chunkBytes is the approximate size of a chunk, which is one entry in the target's log. A
	// throttled copy reads pieces of pieceBytes, each of which blocks the source for a fraction of
	// a millisecond. Both are larger for distant cells: see [throttle.sizes].
	chunkBytes = 256 << 10
	pieceBytes = 32 << 10
	// chunkRecords ends a throttled chunk of small records early. The target applies a chunk in one
	// hold of its lock, which grows with the records rather than with their bytes.
	chunkRecords = 128
	// cursorMismatchMax limits consecutive chunks that the target rejects for a cursor mismatch.
	cursorMismatchMax = 3
)

// errCursorMismatch is returned when the target's cursor repeatedly differs from the one it
// reported.
var errCursorMismatch = errors.New("the target's lane is not at the reported position: checking again")

// round is one period of copying a lane, starting at the target's cursor.
type round struct {
	move     *pb.Move
	tenant   string
	class    pb.Class
	from, to rpc.LaneServiceClient
	cursor   *pb.LaneCursor // the target's
	throttle *throttle      // nil for no limit
	until    time.Time      // no chunk begins after it; zero for none
	// urgent rounds are not throttled and run until nothing is left. They send the last chunk even
	// if it has no lane changes, because it carries the tenant's account.
	urgent  bool
	callMax time.Duration
	// reunites is as in ImportLaneRequest.
	reunites bool
	// If set, called with each imported chunk and the new cursor
	chunked func(chunk, *pb.LaneCursor)
}

// chunk is an ExportLane response with the time of its request.
type chunk struct {
	*pb.ExportLaneResponse
	asked   time.Time
	arrived []byte // the target's digest after the import; empty if not computed
}

// comparison returns both cells' digests after the chunk. It returns the zero value unless the
// chunk is the last and both digests are computed.
func (c chunk) comparison() migrate.Comparison {
	out := migrate.Comparison{Change: c.GetNext().GetChange()}
	if !c.last() || len(c.GetDigest()) != len(out.From) || len(c.arrived) != len(out.To) {
		return migrate.Comparison{}
	}
	out.Known, out.From, out.To = true, [32]byte(c.GetDigest()), [32]byte(c.arrived)
	return out
}

// with returns c extended by the next piece.
func (c chunk) with(piece chunk) chunk {
	if c.ExportLaneResponse != nil {
		piece.Records, piece.Count = append(c.GetRecords(), piece.GetRecords()...), piece.GetCount()+c.GetCount()
	}
	return piece
}

// last reports whether nothing was left after the chunk when it was read.
func (c chunk) last() bool {
	return c.GetNext().GetSeeded() == math.MaxUint64 && c.GetSeedLeft() == 0 && c.GetChangesLeft() == 0
}

// copy transfers chunks until none is left or the round ends, and returns the number of records
// imported. It reads the next chunk while the target imports the current one.
func (r *round) copy(ctx context.Context) (int64, error) {
	ctx, stop := context.WithCancel(ctx) // cancels an unused read-ahead
	var reads sync.WaitGroup
	defer reads.Wait()
	defer stop()

	mismatches, moved := 0, int64(0)
	var ahead <-chan reading
	for {
		c, err := r.next(ctx, ahead)
		if err != nil || c.ExportLaneResponse == nil {
			return moved, err
		}

		if c.last() && !r.urgent && proto.Equal(c.GetNext(), r.cursor) {
			r.notify(c)
			return moved, nil
		}

		ahead = nil
		if !c.last() && !r.over() {
			ahead = r.readAhead(ctx, &reads, c.GetNext())
		}

		taken, err := r.put(ctx, &c)
		if err != nil {
			return moved, err
		}

		if !taken {
			mismatches++
			if mismatches == cursorMismatchMax {
				return moved, errCursorMismatch
			}
			ahead = nil // it starts at the wrong cursor
			continue
		}

		mismatches, moved = 0, moved+c.GetCount()
		r.notify(c)
		if c.last() || (ahead == nil && r.over()) {
			return moved, nil
		}
	}
}

func (r *round) over() bool { return !r.urgent && !r.until.IsZero() && !time.Now().Before(r.until) }

func (r *round) notify(c chunk) {
	if r.chunked != nil {
		r.chunked(c, r.cursor)
	}
}

// reading is the result of a read-ahead.
type reading struct {
	chunk chunk
	err   error
}

func (r *round) readAhead(
	ctx context.Context, reads *sync.WaitGroup, from *pb.LaneCursor,
) <-chan reading {
	out := make(chan reading, 1)
	reads.Go(func() {
		c, err := r.get(ctx, from)
		out <- reading{c, err}
	})
	return out
}

// next returns the chunk that was read ahead, or else the one at the cursor.
func (r *round) next(ctx context.Context, ahead <-chan reading) (chunk, error) {
	if ahead == nil {
		return r.get(ctx, r.cursor)
	}
	got := <-ahead
	return got.chunk, got.err
}

// get reads a chunk, in throttled pieces if there is a throttle. It returns early when the round
// ends, possibly with an empty chunk.
func (r *round) get(ctx context.Context, from *pb.LaneCursor) (chunk, error) {
	if r.throttle == nil || r.urgent {
		return r.export(ctx, from, &pb.ExportLaneRequest{BytesMax: chunkBytes})
	}
	var c chunk
	for {
		// The other lane may have taken the tokens
		for wait := r.throttle.owes(time.Now()); wait > 0; wait = r.throttle.owes(time.Now()) {
			if err := r.rest(ctx, wait); err != nil || r.over() {
				return c, err
			}
		}

		pieceMax, chunkMin := r.throttle.sizes()
		size := int32(min(pieceMax, callBytesMax-len(c.GetRecords()))) //nolint:gosec // at most 1 MiB
		seen, slowAfter := r.throttle.ask()
		piece, err := r.export(ctx, from, &pb.ExportLaneRequest{
			BytesMax: size, AnswersSeen: seen, SlowAfter: durationpb.New(slowAfter),
		})
		if err != nil {
			return c, err
		}

		now := time.Now()
		r.throttle.exported(now.Sub(piece.asked))
		r.throttle.observe(piece.GetAnswers(), piece.GetAnswersSlow(), now)
		r.throttle.took(len(piece.GetRecords()), now)

		stuck := proto.Equal(piece.GetNext(), from)
		from = piece.GetNext()
		c = c.with(piece)
		full := len(c.GetRecords()) >= chunkBytes || c.GetCount() >= chunkRecords
		if stuck || c.last() || (full && len(c.GetRecords()) >= chunkMin) || r.over() {
			return c, nil
		}
	}
}

// rest waits, but not past the end of the round. The throttle keeps any remaining debt.
func (r *round) rest(ctx context.Context, wait time.Duration) error {
	if left := time.Until(r.until); !r.until.IsZero() && wait > left {
		wait = left
	}
	if wait <= 0 {
		return nil
	}
	return sleep.For(ctx, wait)
}

// export reads the records after a cursor from the source.
func (r *round) export(
	ctx context.Context, from *pb.LaneCursor, req *pb.ExportLaneRequest,
) (chunk, error) {
	ctx, cancel := context.WithTimeout(ctx, r.callMax)
	defer cancel()
	asked := time.Now()
	req.Move, req.Tenant, req.Class, req.Cursor = r.move, r.tenant, r.class, from
	m, err := r.from.ExportLane(ctx, req)
	return chunk{ExportLaneResponse: m, asked: asked}, err
}

// put imports a chunk, records the target's new cursor and reports whether the chunk was applied.
func (r *round) put(ctx context.Context, c *chunk) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, r.callMax)
	defer cancel()
	asked := time.Now()
	m, err := r.to.ImportLane(ctx, &pb.ImportLaneRequest{
		Move: r.move, Tenant: r.tenant, Class: r.class, Records: c.GetRecords(), Cursor: r.cursor,
		Next: c.GetNext(), Reunites: r.reunites,
	})
	if err != nil {
		return false, err
	}
	if r.throttle != nil && m.GetApplied() {
		r.throttle.imported(time.Since(asked))
	}

	r.cursor = cmp.Or(m.GetCursor(), &pb.LaneCursor{})
	c.arrived = m.GetDigest()
	return m.GetApplied(), nil
}

// cursorMessage returns a cursor in its wire form.
func cursorMessage(seeded, change uint64) *pb.LaneCursor {
	return &pb.LaneCursor{Seeded: seeded, Change: change}
}

// moveMessage returns m in its wire form.
func moveMessage(m cell.Move) *pb.Move {
	return &pb.Move{Migration: string(m.Migration), Attempt: m.Attempt}
}
