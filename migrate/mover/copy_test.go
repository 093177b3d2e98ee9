package mover

import (
	"context"
	"errors"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const batch = fairleadv1.Class_CLASS_BATCH

// sourceAndTarget returns a source with jobs and a staged target.
func sourceAndTarget(
	ctx context.Context, t interface{ Fatal(...any) }, jobs int,
) (source, target *fakeLaneService, r *round) {
	source, target = newFakeLaneService("east"), newFakeLaneService("west")
	source.open("ash", 1, jobs)
	move := &fairleadv1.Move{Migration: "m", Attempt: 1}
	if _, err := source.TrackLane(ctx,
		&fairleadv1.TrackLaneRequest{Move: move, Tenant: "ash", Class: batch}); err != nil {
		t.Fatal(err)
	}
	_, err := target.StageLane(ctx, &fairleadv1.StageLaneRequest{
		Move: move, Class: batch, Epoch: 2, Tenant: &fairleadv1.TenantPromise{Tenant: "ash"},
	})
	if err != nil {
		t.Fatal(err)
	}
	return source, target, &round{
		move: move, tenant: "ash", class: batch, from: source, to: target, callMax: time.Second,
		cursor: &fairleadv1.LaneCursor{},
	}
}

// Despite concurrent changes, rejected calls and lost responses, both lanes are equal after a quiet
// round of copying.
func TestCopyConverges(t *testing.T) {
	ctx := t.Context()
	rapid.Check(t, func(t *rapid.T) {
		source, target, r := sourceAndTarget(ctx, t, rapid.IntRange(0, 60).Draw(t, "jobs"))
		source.chunkRecords = rapid.IntRange(1, 20).Draw(t, "records in a chunk")
		steps := rapid.SliceOfN(rapid.IntRange(0, 5), 0, 30).Draw(t, "steps")
		n := 0
		lose := false
		target.reject = func(method string, m proto.Message) error {
			if len(steps) == 0 || method != "ImportLane" {
				return nil
			}
			step := steps[0]
			steps = steps[1:]
			switch step {
			case 0:
				n++
				return source.submit("ash", batch, string(rune('a'+n)))
			case 1:
				_ = source.finish("ash", batch, "ash-CLASS_BATCH-0")
			case 2:
				return errors.New("refused")
			case 3: // applied, but the response is lost
				if lose {
					return nil
				}
				lose = true
				req, ok := m.(*fairleadv1.ImportLaneRequest)
				if !ok {
					t.Fatalf("%T", m)
				}
				_, err := target.ImportLane(ctx, req)
				lose = false
				return errors.Join(errors.New("lost"), err)
			}
			return nil
		}
		for done := false; !done; {
			quiet, asked := len(steps) == 0, target.calls["ImportLane"]
			_, err := r.copy(ctx)
			if err != nil { // the driver observes the cells again
				r.cursor = &fairleadv1.LaneCursor{}
				if l := target.lanes[laneKey{"ash", batch}]; l != nil {
					r.cursor = proto.CloneOf(l.cursor)
				}
			}
			done = err == nil && (quiet || asked == target.calls["ImportLane"])
		}
		from, to := source.lanes[laneKey{"ash", batch}], target.lanes[laneKey{"ash", batch}]
		if string(from.digest()) != string(to.digest()) ||
			to.cursor.GetSeeded() != math.MaxUint64 || to.cursor.GetChange() != from.change {
			t.Errorf("%v at %v, not %v at %d", to.jobs, to.cursor, from.jobs, from.change)
		}
	})
}

// The copy gives up if the target's cursor never matches.
func TestCopyGivesUp(t *testing.T) {
	ctx := t.Context()
	_, target, r := sourceAndTarget(ctx, t, 5)
	target.reject = func(method string, _ proto.Message) error {
		if method == "ImportLane" {
			target.set(func() { target.lanes[laneKey{"ash", batch}].cursor.Change++ })
		}
		return nil
	}
	if _, err := r.copy(ctx); !errors.Is(err, errCursorMismatch) {
		t.Error(err)
	}
}

// A hung call times out, and stops the read-ahead too.
func TestCopyFromHungCell(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		source, target, r := sourceAndTarget(ctx, t, 100)
		target.hangs = true
		began := time.Now()
		if _, err := r.copy(t.Context()); err == nil || time.Since(began) != r.callMax {
			t.Errorf("%v after %v", err, time.Since(began))
		}
		target.set(func() { target.hangs = false })
		source.set(func() { source.hangs = true })
		if _, err := r.copy(t.Context()); err == nil {
			t.Error("copying from a hung cell succeeded")
		}
	})
}

// The throttle's debt carries over between rounds, so many short rounds cannot exceed the rate.
func TestThrottleHoldsOverRounds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		source, _, r := sourceAndTarget(t.Context(), t, 60_000)
		source.chunkRecords = 8000 // some seconds' worth
		const most = 300 << 10     // below the rate that is used for an overloaded source
		r.throttle = newThrottle(most, 0, time.Now())
		taken, largest := 0, 0
		r.chunked = func(c chunk, _ *fairleadv1.LaneCursor) {
			taken, largest = taken+len(c.GetRecords()), max(largest, len(c.GetRecords()))
		}
		began := time.Now()
		for time.Since(began) < 20*time.Second {
			r.until = time.Now().Add(roundMax)
			if _, err := r.copy(t.Context()); err != nil {
				t.Fatal(err)
			}
			if r.cursor.GetSeeded() == math.MaxUint64 {
				break
			}
		}
		allowed := most * (time.Since(began) + burstMax).Seconds()
		if taken == 0 || float64(taken) > allowed+float64(largest) {
			t.Errorf("%d bytes in %v, want at most %v", taken, time.Since(began), allowed)
		}
	})
}
