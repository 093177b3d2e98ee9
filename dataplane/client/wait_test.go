package client

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/rejection"
)

// slowJob is a job that fails and finishes at set times, behind a proxy that cuts requests.
type slowJob struct {
	fairleadv1connect.UnimplementedJobServiceHandler

	fails []time.Time
	ends  time.Time
	proxy func(began time.Time) (time.Time, error) // when a request ends at the latest, and how
	polls int
	cuts  int
}

func (s *slowJob) WaitJob(
	ctx context.Context, req *fairleadv1.WaitJobRequest,
) (*fairleadv1.WaitJobResponse, error) {
	s.polls++
	now := time.Now()
	until := now.Add(req.GetTimeout().AsDuration())
	if s.ends.Before(until) {
		until = s.ends
	}
	if n := int(req.GetFailedAttempts()); n < len(s.fails) && s.fails[n].Before(until) {
		until = s.fails[n]
	}
	if s.proxy != nil {
		if cut, err := s.proxy(now); err != nil && cut.Before(until) {
			s.cuts++
			if Pause(ctx, time.Until(cut)) != nil {
				return nil, ctx.Err()
			}
			return nil, err
		}
	}
	if Pause(ctx, time.Until(until)) != nil {
		return nil, ctx.Err()
	}
	now = time.Now()
	failed := len(slices.DeleteFunc(slices.Clone(s.fails), func(t time.Time) bool {
		return t.After(now)
	}))
	return &fairleadv1.WaitJobResponse{
		Job:  &fairleadv1.Job{Id: req.GetJobId(), FailedAttempts: int32(failed)},
		Done: !now.Before(s.ends),
	}, nil
}

func gatewayTimeout() error {
	return connect.NewError(connect.CodeUnavailable, &ForeignError{Status: 504})
}

// A wait lasts as long as the job does, whatever cuts its polls, and costs few requests.
func TestWaitOutlastsProxies(t *testing.T) {
	for name, tt := range map[string]struct {
		cut      time.Duration
		err      error
		pollsMax int // in an hour
	}{
		"none": {0, nil, 145},
		"60 s": {time.Minute, gatewayTimeout(), 145},
		"30 s": {30 * time.Second, gatewayTimeout(), 145},
		"10 s": {10 * time.Second, gatewayTimeout(), 480},
		"10 s, connection reset": {
			10 * time.Second, connect.NewError(connect.CodeUnavailable, errors.New("EOF")), 480,
		},
		"1 s": {time.Second, gatewayTimeout(), 6000},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &slowJob{ends: time.Now().Add(time.Hour)}
				if tt.cut > 0 {
					s.proxy = func(began time.Time) (time.Time, error) {
						return began.Add(tt.cut), tt.err
					}
				}
				c := direct(t, newFakeServer(), Config{})
				c.service = s
				job, err := c.Wait(t.Context(), "job-1")
				late := time.Since(s.ends)
				if err != nil || job.GetId() != "job-1" || late < 0 || late > 200*time.Millisecond {
					t.Errorf("Wait = %v, %v, %v after the end", job, err, late)
				}
				if s.polls > tt.pollsMax || s.cuts > s.polls/6+1 {
					t.Errorf("%d polls, %d of them cut", s.polls, s.cuts)
				}
			})
		})
	}
}

// A wait survives restarts. A long outage ends it with the last error.
func TestWaitEnds(t *testing.T) {
	for name, tt := range map[string]struct {
		away     time.Duration // from the second minute on
		err      error
		cfg      Config
		patience time.Duration // the caller's
		want     error
		took     time.Duration
		text     string
	}{
		"away for 4 minutes": {
			away: 4 * time.Minute, err: gatewayTimeout(), took: 10 * time.Minute,
		},
		"away for good": {
			away: time.Hour, err: gatewayTimeout(), want: ErrUnavailable,
			took: 5*time.Minute + 50*time.Second, text: "unreachable for 5m",
		},
		"no leader": {
			away: 8 * time.Minute,
			err: rejection.New(connect.CodeUnavailable, &fairleadv1.Rejection{
				Reason: rejection.ReasonNotApplied,
			}),
			took: 10 * time.Minute,
		},
		"forgotten": {
			away: time.Hour,
			err: rejection.New(connect.CodeNotFound, &fairleadv1.Rejection{
				Reason: rejection.ReasonNotFound,
			}),
			want: ErrNotFound, took: time.Minute,
		},
		"the caller gives up": {
			patience: 90 * time.Second, want: context.DeadlineExceeded, took: 90 * time.Second,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				gone := began.Add(time.Minute)
				s := &slowJob{ends: began.Add(10 * time.Minute)}
				s.proxy = func(now time.Time) (time.Time, error) {
					switch {
					case tt.err == nil || !now.Before(gone.Add(tt.away)):
						return now, nil
					case now.Before(gone):
						return gone, tt.err
					default:
						return now, tt.err
					}
				}
				c := direct(t, newFakeServer(), tt.cfg)
				c.service = s
				ctx := t.Context()
				if tt.patience > 0 {
					var cancel context.CancelFunc
					ctx, cancel = context.WithTimeout(ctx, tt.patience)
					defer cancel()
				}
				_, err := c.Wait(ctx, "job-1")
				took := time.Since(began)
				if !errors.Is(err, tt.want) || took < tt.took || took > tt.took+10*time.Second {
					t.Errorf("Wait = %v after %v", err, took)
				}
				if err != nil && !strings.Contains(err.Error(), tt.text) {
					t.Errorf("%v, want %s", err, tt.text)
				}
			})
		})
	}
}

// A failed attempt is reported immediately.
func TestWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		s := &slowJob{ends: began.Add(10 * time.Minute)}
		for _, after := range []time.Duration{
			time.Second, 2 * time.Minute, 2*time.Minute + 1, 5 * time.Minute,
		} {
			s.fails = append(s.fails, began.Add(after))
		}
		c := direct(t, newFakeServer(), Config{})
		c.service = s
		seen := 0
		for job, err := range c.Watch(t.Context(), "job-1") {
			if err != nil {
				t.Fatal(err)
			}
			for ; seen < int(job.GetFailedAttempts()); seen++ {
				late := time.Since(s.fails[seen])
				if late > time.Millisecond {
					t.Errorf("failure %d was reported %v late", seen+1, late)
				}
			}
		}
		if seen != len(s.fails) || time.Since(s.ends) != 0 {
			t.Errorf("%d failures were reported, %v after the end",
				seen, time.Since(s.ends))
		}
		for _, err := range c.Watch(t.Context(), "job-1") {
			if err != nil {
				t.Error(err)
			}
			break // no goroutine may be left running
		}
	})
}
