package worker

import (
	"context"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// decidingCell answers every failure with one result, or not at all if that is nil.
type decidingCell struct {
	*fakeCell

	result  *pb.OutcomeResult
	sawStep atomic.Bool // in an extension
}

func (c *decidingCell) Report(
	ctx context.Context, req *pb.ReportRequest,
) (*pb.ReportResponse, error) {
	if c.result == nil {
		return nil, errLost()
	}
	if slices.ContainsFunc(req.GetExtensions(), (*pb.Extension).GetStepped) {
		c.sawStep.Store(true)
	}

	resp, err := c.fakeCell.Report(ctx, req)
	for i := range resp.GetResults() {
		resp.Results[i] = c.result
	}
	return resp, err
}

func TestOnlyTheCellMakesAFailureFinal(t *testing.T) {
	failed := &pb.OutcomeResult{State: pb.JobState_JOB_STATE_FAILED}
	delayed := &pb.OutcomeResult{State: pb.JobState_JOB_STATE_DELAYED}
	cancelled := &pb.OutcomeResult{State: pb.JobState_JOB_STATE_CANCELLED}
	tooLate := &pb.OutcomeResult{State: pb.JobState_JOB_STATE_FAILED, Rejection: &pb.Rejection{}}
	for name, tt := range map[string]struct {
		err      error
		attempts int32
		result   *pb.OutcomeResult
		want     []bool
	}{
		"retried":               {io.EOF, 2, delayed, []bool{false}},
		"last attempt":          {io.EOF, 1, failed, []bool{true}},
		"forgiven":              {io.EOF, 1, delayed, []bool{false}},
		"timed out by the cell": {io.EOF, 1, tooLate, []bool{true}},
		"failed elsewhere":      {io.EOF, 2, tooLate, []bool{false}},
		"unanswered":            {io.EOF, 1, nil, []bool{false}},
		"fatal":                 {Fatal(io.EOF), 2, failed, []bool{true}},
		"fatal but cancelled":   {Fatal(io.EOF), 2, cancelled, []bool{false}},
		"throttled and counted": {RetryAfter(io.EOF, time.Second), 1, failed, []bool{false, true}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := &decidingCell{fakeCell: newFakeCell(), result: tt.result}
				c.add(1, func(_ int, l *pb.JobLease) { l.AttemptsMax = tt.attempts })

				var got []bool
				hook := func(_ context.Context, f Failure) { got = append(got, f.Final) }
				r := start(t, c, Config{Slots: 1, OnFailure: hook},
					func(context.Context, *Task) (client.Payload, error) {
						return client.Payload{}, tt.err
					})
				synctest.Wait()
				_ = r.stop() // it reports an unanswered outcome

				if !slices.Equal(got, tt.want) {
					t.Errorf("Final in each call: got %v, want %v", got, tt.want)
				}
			})
		})
	}
}

func TestFailureSaysHowFarItGot(t *testing.T) {
	for name, tt := range map[string]struct {
		steps   int
		stepped bool
	}{
		"after a step":      {1, true},
		"in the first step": {0, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			step := func(ctx context.Context, n int) (int, bool, error) {
				time.Sleep(2 * extendEveryMax)
				if n < tt.steps {
					return n + 1, false, nil
				}
				Progress(ctx, 0.6, "")
				return 0, false, io.EOF
			}
			handler := func(ctx context.Context, task *Task) (client.Payload, error) {
				return client.Payload{}, Iterate(ctx, task, 0, step)
			}

			c := &decidingCell{fakeCell: newFakeCell(), result: &pb.OutcomeResult{}}
			c.add(1, nil)
			r := start(t, c, Config{Slots: 1}, handler)
			time.Sleep(time.Minute)
			mustStop(t, r)

			outcome := c.outcomeOf("job-0000")
			if got := outcome.GetStepped(); got != tt.stepped {
				t.Errorf("%s: the outcome's stepped: got %v, want %v", name, got, tt.stepped)
			}
			if got := c.sawStep.Load(); got != tt.stepped {
				t.Errorf("%s: an extension's stepped: got %v, want %v", name, got, tt.stepped)
			}
			if outcome.GetProgress() == nil {
				t.Errorf("%s: the outcome has no progress", name)
			}
		})
	}
}

// failingEndpoint returns a handler whose endpoint responds with status 500 and one header.
func failingEndpoint(t *testing.T, header, value string) HandlerFunc {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set(header, value)
		w.WriteHeader(http.StatusInternalServerError)
	}))
	t.Cleanup(server.Close)

	h, err := HTTP(HTTPConfig{URL: server.URL, AllowPlain: true, AllowPrivate: true})
	if err != nil {
		t.Fatal(err)
	}
	return h
}

func TestReportedZeroIsSent(t *testing.T) {
	for name, h := range map[string]HandlerFunc{
		"handler": func(ctx context.Context, _ *Task) (client.Payload, error) {
			return client.Payload{}, Use(ctx, "tokens", 0)
		},
		"endpoint": failingEndpoint(t, headerUsage, "tokens=0"),
	} {
		got := attemptOf(t, h).proto(nil).GetResources()
		if want := map[string]float64{"tokens": 0}; !maps.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
}

func TestOversizedCheckpointIsFatal(t *testing.T) {
	for name, h := range map[string]HandlerFunc{
		"handler": func(ctx context.Context, task *Task) (client.Payload, error) {
			return client.Payload{}, task.Checkpoint(ctx, make([]byte, CheckpointBytesMax+1))
		},
		"endpoint":          failingEndpoint(t, headerCheckpoint, strings.Repeat("x", 20<<10)),
		"unreadable header": failingEndpoint(t, headerCheckpoint, strings.Repeat("x", 100<<10)),
	} {
		if out := attemptOf(t, h); !out.Fatal {
			t.Errorf("%s: got the retried error %q, want a fatal one", name, out.Error)
		}
	}
}

func TestRetryAfterHeader(t *testing.T) {
	for header, want := range map[string]time.Duration{
		" 120 ": 2 * time.Minute, "1.5": 1500 * time.Millisecond, "99999999999": retryAfterMax,
		"": time.Second, "-3": time.Second, "NaN": time.Second,
		"Sat, 01 Jan 2000 00:00:37 GMT": 37 * time.Second,
	} {
		synctest.Test(t, func(t *testing.T) {
			out := outcomeOf(client.Payload{}, RetryAfterHeader(io.EOF, header), nil, &Task{})
			if got := *out.RetryAfter; got != want {
				t.Errorf("%q: got %v, want %v", header, got, want)
			}
		})
	}
}
