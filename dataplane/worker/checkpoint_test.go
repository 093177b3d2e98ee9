package worker

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/client"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// checkpointCell adds checkpoints to a fakeCell with one job.
type checkpointCell struct {
	*fakeCell

	ask, down atomic.Bool
	stored    atomic.Pointer[fairleadv1.Payload]
}

func (c *checkpointCell) resume(leases []*fairleadv1.JobLease) {
	for _, l := range leases {
		l.Checkpoint = c.stored.Load()
	}
}

func (c *checkpointCell) Lease(
	ctx context.Context, req *fairleadv1.LeaseRequest,
) (*fairleadv1.LeaseResponse, error) {
	resp, err := c.fakeCell.Lease(ctx, req)
	c.resume(resp.GetLeases())
	return resp, err
}

func (c *checkpointCell) Report(
	ctx context.Context, req *fairleadv1.ReportRequest,
) (*fairleadv1.ReportResponse, error) {
	if c.down.Load() {
		return nil, errLost()
	}
	for _, o := range req.GetOutcomes() {
		c.ask.Store(false)
		if o.GetCheckpoint() != nil {
			c.stored.Store(o.GetCheckpoint())
		}
	}
	resp, err := c.fakeCell.Report(ctx, req)
	c.resume(resp.GetLeases())
	for _, x := range req.GetExtensions() {
		if x.GetCheckpoint() != nil {
			c.stored.Store(x.GetCheckpoint())
			resp.Checkpoints = append(resp.Checkpoints, &fairleadv1.CheckpointResult{
				JobId: x.GetJobId(), Token: x.GetToken(),
			})
		}
		if x.GetCanYield() && c.ask.Load() {
			resp.Yields = append(resp.Yields, &fairleadv1.LeaseRef{
				JobId: x.GetJobId(), Token: x.GetToken(),
			})
		}
	}
	return resp, err
}

func TestCheckpointWaitsForTheCellButNotForever(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &checkpointCell{fakeCell: newFakeCell()}
		c.add(1, nil)
		r := start(t, c, Config{Slots: 1}, func(
			ctx context.Context, task *Task,
		) (client.Payload, error) {
			began := time.Now()
			err := task.Checkpoint(ctx, 1)
			if err != nil || c.stored.Load().GetJson() != "1" || time.Since(began) > 0 {
				t.Errorf("after %v, stored %v: %v", time.Since(began), c.stored.Load(), err)
			}
			err = task.Checkpoint(ctx, strings.Repeat("x", CheckpointBytesMax))
			if !errors.As(err, new(*cell.FieldError)) {
				t.Errorf("an oversized checkpoint: %v", err)
			}
			c.down.Store(true)
			err = task.Checkpoint(ctx, 2)
			if err != nil || time.Since(began) != checkpointWaitMax {
				t.Errorf("in an outage, after %v: %v", time.Since(began), err)
			}
			c.down.Store(false)
			time.Sleep(2 * checkpointEvery)
			return client.Payload{}, nil
		})
		time.Sleep(time.Minute)
		mustStop(t, r)
		if got := c.stored.Load().GetJson(); got != "2" {
			t.Errorf("after the outage, the cell has %q", got)
		}
	})
}

func TestIterateYieldsToTheCellAndToADrain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &checkpointCell{fakeCell: newFakeCell()}
		c.add(1, nil)
		var steps, attempts atomic.Int32
		r := start(t, c, Config{Slots: 1},
			func(ctx context.Context, task *Task) (client.Payload, error) {
				attempts.Add(1)
				return client.Payload{}, Iterate(ctx, task, 0,
					func(_ context.Context, i int32) (int32, bool, error) {
						time.Sleep(time.Second)
						if steps.Add(1) != i+1 {
							t.Errorf("step %d is out of order", i)
						}
						return i + 1, false, nil
					})
			})
		time.Sleep(10500 * time.Millisecond)
		c.ask.Store(true)
		time.Sleep(2 * time.Second)
		if attempts.Load() != 2 {
			t.Errorf("%d attempts 2 s after the request", attempts.Load())
		}
		began := time.Now()
		mustStop(t, r)
		got := c.stored.Load().GetJson()
		if time.Since(began) > time.Second || got != strconv.Itoa(int(steps.Load())) {
			t.Errorf("the drain took %v and stored %s of %d steps",
				time.Since(began), got, steps.Load())
		}
		if st := r.worker.Stats(); st.Released != 2 || st.Failed != 0 {
			t.Errorf("stats %+v", st)
		}
	})
}

func TestStuckHandlersCostTheirSlotsAndThenTheWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, socket := newFakeCell(), make(chan struct{})
		defer close(socket)
		hang := func() {
			c.add(1, func(_ int, l *fairleadv1.JobLease) {
				l.ExecutionTimeout = durationpb.New(time.Second)
			})
			time.Sleep(15 * time.Second)
		}
		var once sync.Once
		r := start(t, c, Config{Slots: 4}, func(context.Context, *Task) (client.Payload, error) {
			name := goroutineName()
			once.Do(func() {
				stack := stackOf(allStacks(), name)
				if !strings.Contains(stack, "checkpoint_test.go") {
					t.Errorf("the handler's stack is %s", stack)
				}
			})
			<-socket
			return client.Payload{}, nil
		})
		offers := func(stuck, capacity int) {
			t.Helper()
			time.Sleep(PollWaitDefault)
			c.mu.Lock()
			defer c.mu.Unlock()
			st := r.worker.Stats()
			if st.Stuck != stuck || st.Failed != 1 || c.session.capacity != capacity {
				t.Errorf("offers %d, stats %+v", c.session.capacity, st)
			}
		}
		hang()
		offers(1, 3)
		socket <- struct{}{}
		offers(0, 4+PrefetchDefault)
		hang()
		hang()
		<-r.done
		if !errors.Is(r.err, ErrStuck) {
			t.Errorf("Run = %v", r.err)
		}
		r.cancel()
	})
}

func TestHTTPContinuesFromItsCheckpoint(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		page, _ := strconv.Atoi(r.Header.Get(headerCheckpoint))
		if page == 3 {
			_, _ = io.WriteString(w, "done")
			return
		}
		w.Header().Set(headerCheckpoint, strconv.Itoa(page+1))
		w.WriteHeader(http.StatusAccepted)
	}))
	defer server.Close()
	h, err := HTTP(HTTPConfig{URL: server.URL, AllowPlain: true, AllowPrivate: true})
	reg := NewRegistry()
	if err := errors.Join(err, reg.Add("op", h)); err != nil {
		t.Fatal(err)
	}
	task := &Task{Operation: "op", LastCheckpoint: client.Bytes("", []byte("1"))}
	out := Execute(RequestYield(t.Context()), reg, task)
	if out.Verdict != VerdictRelease || string(out.Checkpoint.Body()) != "2" {
		t.Errorf("asked to yield: %+v", out)
	}
	if out := Execute(t.Context(), reg, task); string(out.Result.Body()) != "done" {
		t.Errorf("left alone: %+v", out)
	}
}

func TestYieldWithoutProgressWaits(t *testing.T) {
	for name, tt := range map[string]struct {
		stores, asked bool
		delay         time.Duration
	}{
		"no progress": {delay: unchangedPause},
		"progress":    {stores: true},
		"asked":       {asked: true},
	} {
		reg, ctx := NewRegistry(), t.Context()
		err := reg.Add("op", func(ctx context.Context, task *Task) (client.Payload, error) {
			if tt.stores {
				return client.Payload{}, errors.Join(task.Checkpoint(ctx, 1), ErrYield)
			}
			return client.Payload{}, ErrYield
		})
		if err != nil {
			t.Fatal(err)
		}
		if tt.asked {
			ctx = RequestYield(ctx)
		}
		out := Execute(ctx, reg, &Task{Operation: "op"})
		if out.Verdict != VerdictRelease || out.Delay != tt.delay {
			t.Errorf("%s: got %+v, want a release for %v", name, out, tt.delay)
		}
	}
}
