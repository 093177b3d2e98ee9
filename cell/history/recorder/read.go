package recorder

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/binary"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/history/costing"
	"github.com/fairlead/fairlead/cell/history/flight"
)

// Readers share a limit of about pageBytes per pagePause, to leave the disk and CPU for jobs.
const (
	pageBytes = 512 << 10
	pagePause = 50 * time.Millisecond
)

// KeepsEvents reports whether there is a ring. A nil recorder has none.
func (r *Recorder) KeepsEvents() bool { return r != nil && r.cfg.Events.BytesMax > 0 }

// KeepsSums reports whether hourly sums are kept. A nil recorder keeps none.
func (r *Recorder) KeepsSums() bool { return r != nil && r.cfg.Sums.BytesMax > 0 }

// Page is a part of the ring.
type Page struct {
	Blocks []flight.Block
	// End is the log position when the first page was read. If the blocks end earlier, there is a
	// gap.
	End  flight.Position
	Next string // the next page's token; empty on the last
}

// cursor is the content of a page token.
type cursor struct {
	Recorder uint64
	Segment  cell.Instant
	Offset   int64
	End      flight.Position
}

// Read returns a page of blocks. Without a token it begins at or before since. It returns a
// *cell.FieldError for a token that is not this recorder's.
func (r *Recorder) Read(ctx context.Context, since cell.Instant, token string) (Page, error) {
	if err := r.reading.Acquire(ctx, 1); err != nil {
		return Page{}, err
	}
	defer time.AfterFunc(pagePause, func() { r.reading.Release(1) })

	c, err := r.cursor(token)
	if err != nil {
		return Page{}, err
	}

	segments, _ := list(r.cfg.Dir, eventsSuffix) // a listing error shows as a gap
	for len(segments) > 1 && segments[1].begins < since {
		segments = segments[1:]
	}

	page, size, done := Page{End: c.End}, 0, false
	for _, s := range segments {
		if s.begins < c.Segment || done {
			continue
		}
		if s.begins > c.Segment {
			c.Segment, c.Offset = s.begins, 0
		}

		c.Offset = scan(r.cfg.Dir, s, c.Offset, func(b flight.Block) bool {
			page.Blocks = append(page.Blocks, b)
			size += len(b.Bytes)
			done = b.To.Includes(c.End)
			return !done && size < pageBytes
		})
		if !done && size >= pageBytes {
			next, err := binary.Append(nil, binary.BigEndian, c)
			page.Next = base64.RawURLEncoding.EncodeToString(next)
			return page, err
		}
	}
	return page, nil
}

func (r *Recorder) cursor(token string) (cursor, error) {
	c := cursor{Recorder: r.id}
	if token == "" {
		r.mu.Lock()
		c.End = r.block.Position()
		r.mu.Unlock()
		r.Sync()
		return c, nil
	}

	b, err := base64.RawURLEncoding.DecodeString(token)
	if err == nil {
		_, err = binary.Decode(b, binary.BigEndian, &c)
	}
	if err != nil || c.Recorder != r.id || c.Offset < 0 {
		return c, cell.Invalidf("page_token", "start again",
			"is not from the cell's current leader")
	}
	return c, nil
}

// Usage adds up the hours that begin at or after from and before to. It also returns the first
// instant recorded in them, or 0. An hour that cannot be read is missing from Period.Recorded.
func (r *Recorder) Usage(
	ctx context.Context, from, to cell.Instant,
) (period *costing.Period, first cell.Instant, err error) {
	if err := r.summing.Acquire(ctx, 1); err != nil {
		return nil, 0, err
	}
	defer r.summing.Release(1)

	if err := r.Flush(ctx); err != nil {
		return nil, 0, err
	}
	period = &costing.Period{ByUnit: r.cfg.ByUnit}
	files, _ := list(r.cfg.Dir, sumsSuffix) // a listing error shows as unrecorded time
	for _, f := range files {
		if f.begins < from || f.begins >= to {
			continue
		}

		began := time.Now()
		if s, err := readSums(r.cfg.Dir, f.begins); err == nil {
			costing.FollowDepartures(&s.Hour)
			period.Add(&s.Hour)
			first = cmp.Or(first, s.First)
		}

		select {
		case <-time.After(time.Since(began)): // use at most half of a CPU core
		case <-ctx.Done():
			return nil, 0, ctx.Err()
		}
	}
	return period, first, nil
}
