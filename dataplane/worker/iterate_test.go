package worker

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/dataplane/client"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestIterateYieldsBeforeItsTimeout(t *testing.T) {
	const timeout = 10 * time.Second
	for name, tt := range map[string]struct {
		step     time.Duration
		stride   int
		timesOut bool
	}{
		"short steps":            {step: 300 * time.Millisecond, stride: 1},
		"long steps":             {step: 7 * time.Second, stride: 1},
		"a step over the limit":  {step: timeout + time.Second, stride: 1, timesOut: true},
		"a cursor that is stuck": {step: time.Second, timesOut: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := &checkpointCell{fakeCell: newFakeCell()}
			c.add(1, func(_ int, l *fairleadv1.JobLease) {
				l.ExecutionTimeout = durationpb.New(timeout)
			})
			step := func(_ context.Context, i int) (int, bool, error) {
				time.Sleep(tt.step)
				return i + tt.stride, i == 100, nil
			}
			r := start(t, c, Config{},
				func(ctx context.Context, task *Task) (client.Payload, error) {
					return client.Payload{}, Iterate(ctx, task, 0, step)
				})
			time.Sleep(15 * time.Minute)
			mustStop(t, r)
			st := r.worker.Stats()
			if (st.Failed > 0) != tt.timesOut || st.Failed+st.Succeeded == 0 {
				t.Errorf("%s: stats %+v", name, st)
			}
		})
	}
}

func TestCursorHasItsResumedTypeFromTheStart(t *testing.T) {
	reg := NewRegistry()
	Handle(reg, "op", func(ctx context.Context, j *Job[any]) error {
		return Iterate(ctx, j.Task, any(0), func(_ context.Context, cursor any) (any, bool, error) {
			n, ok := cursor.(float64)
			if !ok {
				t.Errorf("the cursor is a %T, but a float64 after a resume", cursor)
			}
			return int(n) + 1, n == 2 || !ok, nil
		})
	})
	if out := Execute(t.Context(), reg, &Task{Operation: "op"}); out.Verdict != VerdictSuccess {
		t.Errorf("got %+v", out)
	}
}
