package mover

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fairlead/fairlead/cell/lib/sleep"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// distantCell has an endless seed of records of one size, and accepts every import.
type distantCell struct {
	fairleadv1connect.UnimplementedLaneServiceHandler

	roundTrip   time.Duration
	recordBytes int
	zeros       []byte
	largest     int // import, in bytes
}

func (c *distantCell) ExportLane(
	ctx context.Context, r *fairleadv1.ExportLaneRequest,
) (*fairleadv1.ExportLaneResponse, error) {
	count := (int(r.GetBytesMax()) + c.recordBytes - 1) / c.recordBytes
	size := count * c.recordBytes
	return &fairleadv1.ExportLaneResponse{
		Records: c.zeros[:size:size], Count: int64(count), SeedLeft: 1,
		Next: cursorMessage(r.GetCursor().GetSeeded()+1, 0),
	}, sleep.For(ctx, c.roundTrip)
}

func (c *distantCell) ImportLane(
	ctx context.Context, r *fairleadv1.ImportLaneRequest,
) (*fairleadv1.ImportLaneResponse, error) {
	c.largest = max(c.largest, len(r.GetRecords()))
	return &fairleadv1.ImportLaneResponse{Cursor: r.GetNext(), Applied: true},
		sleep.For(ctx, c.roundTrip)
}

const distantLimit = 16 << 20

// distantRound returns a copy between two cells at the given distances.
func distantRound(source, target time.Duration, recordBytes int) (*round, *distantCell) {
	to := &distantCell{roundTrip: target}
	return &round{
		from: &distantCell{roundTrip: source, recordBytes: recordBytes, zeros: make([]byte, 2<<20)},
		to:   to, cursor: cursorMessage(0, 0), callMax: time.Second,
		throttle: newThrottle(distantLimit, 0, time.Now()),
	}, to
}

// copyFor copies in rounds and returns the bytes per second.
func copyFor(t *testing.T, r *round, length time.Duration) float64 {
	t.Helper()
	began, copied := time.Now(), 0
	r.chunked = func(c chunk, _ *fairleadv1.LaneCursor) { copied += len(c.GetRecords()) }
	for time.Since(began) < length {
		r.until = time.Now().Add(roundMax)
		if _, err := r.copy(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	return float64(copied) / time.Since(began).Seconds()
}

func TestDistantCopyRunsAtItsThrottle(t *testing.T) {
	const near, far = 200 * time.Microsecond, 40 * time.Millisecond
	for _, c := range []struct {
		source, target time.Duration
		recordBytes    int
	}{{far, far, 300}, {far, far, 16 << 10}, {far, near, 300}, {near, far, 300}} {
		t.Run(fmt.Sprint(c.source, c.target, c.recordBytes), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, target := distantRound(c.source, c.target, c.recordBytes)
				r.throttle.rate = distantLimit

				share := copyFor(t, r, 5*time.Second) / distantLimit
				t.Logf("copied at %.2f of the limit", share)
				if share < 0.9 || share > 1.02 {
					t.Errorf("copied at %.2f of the limit, want 0.9 to 1", share)
				}
				if want := 1<<20 + c.recordBytes; target.largest > want {
					t.Errorf("a chunk had %d bytes, want at most %d", target.largest, want)
				}
			})
		})
	}
}

// The target applies a chunk in one hold of its lock.
func TestNearCopyKeepsChunksSmall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, target := distantRound(200*time.Microsecond, time.Millisecond, 200)
		r.throttle.rate = distantLimit

		copyFor(t, r, time.Second)
		if want := pieceBytes + 200; target.largest > want {
			t.Errorf("a chunk had %d bytes, want at most %d", target.largest, want)
		}
	})
}

func TestThrottledWhileTheRateIsBelowItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := distantRound(40*time.Millisecond, 40*time.Millisecond, 16<<10)
		if r.throttle.slowed() {
			t.Error("throttled before the copy began")
		}

		copyFor(t, r, 2*time.Second)
		if !r.throttle.slowed() {
			t.Error("not throttled at a quarter of the limit")
		}

		time.Sleep(time.Minute)
		if r.throttle.slowed() {
			t.Error("throttled with nothing to copy")
		}

		r.throttle.rate = distantLimit
		copyFor(t, r, 2*time.Second)
		if r.throttle.slowed() {
			t.Error("throttled at the limit")
		}
	})
}
