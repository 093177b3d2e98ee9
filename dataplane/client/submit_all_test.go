package client

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/ordering"
	"github.com/fairlead/fairlead/proto/rejection"
)

// keyedJobs returns jobs whose idempotency keys are their positions.
func keyedJobs(n int) []Job {
	jobs := make([]Job, n)
	for i := range jobs {
		jobs[i] = Job{Operation: "op", IdempotencyKey: strconv.Itoa(i)}
	}
	return jobs
}

func atLimit(limit string, wait time.Duration) *pb.Rejection {
	return &pb.Rejection{
		Code: "resource_exhausted", Reason: strings.ToUpper(limit), Limit: limit, Scope: "tenant",
		RetryAfter: durationpb.New(wait),
	}
}

// rateLimitedServer accepts ten jobs a second, in bursts of 20, except those with a rejection.
func rateLimitedServer(rejections map[string]*pb.Rejection) *fakeServer {
	const interval = time.Second / 10
	s, began := newFakeServer(), time.Now()
	s.judge = func(spec *pb.JobSpec) *pb.Rejection {
		own := rejections[spec.GetIdempotencyKey()]
		if own == nil && len(s.jobs) >= 20+int(time.Since(began)/interval) {
			return atLimit("submit_rate", interval)
		}
		return own
	}
	return s
}

func TestSubmitAllWaitsOutARateLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n = 1200
		var log strings.Builder
		s, began := rateLimitedServer(nil), time.Now()
		c := direct(t, s, Config{Log: slog.New(slog.NewTextHandler(&log, nil))})

		if _, err := c.SubmitAll(t.Context(), keyedJobs(n)); err != nil || len(s.jobs) != n {
			t.Fatalf("%d jobs exist: %v", len(s.jobs), err)
		}

		sent := 0
		for _, size := range s.sizes() {
			sent += size
		}
		took, warnings := time.Since(began), strings.Count(log.String(), "\n")
		if took > 2*time.Minute || sent > 5*n || warnings != 1 {
			t.Errorf("it took %v, sent %d jobs and logged %d warnings", took, sent, warnings)
		}
	})
}

func TestSubmitAllReportsAJobThatWaitingCannotHelp(t *testing.T) {
	for name, why := range map[string]*pb.Rejection{
		"invalid":   {Code: "invalid_argument", Reason: "BAD_FIELD", Field: "jobs[7].priority"},
		"quota":     atLimit("quota", time.Second),
		"long wait": atLimit("submit_cost_rate", time.Hour),
	} {
		synctest.Test(t, func(t *testing.T) {
			s := rateLimitedServer(map[string]*pb.Rejection{"507": why})
			results, err := direct(t, s, Config{}).SubmitAll(t.Context(), keyedJobs(1100))

			failure := AsError(results[507].Err)
			if !errors.Is(err, failure) || !strings.HasPrefix(err.Error(), "1 of 1100 jobs") {
				t.Errorf("%s: the error is %v", name, err)
			}
			if len(s.jobs) != 1099 || failure.Field != strings.Replace(why.GetField(), "7", "507", 1) {
				t.Errorf("%s: %d jobs exist, and the field is %q", name, len(s.jobs), failure.Field)
			}
		})
	}
}

// The jobs fill four requests, but the call waits only once.
func TestSubmitAllGivesUpWithoutProgress(t *testing.T) {
	for _, want := range []error{ErrLimited, ErrUnavailable} {
		synctest.Test(t, func(t *testing.T) {
			s, began := newFakeServer(), time.Now()
			s.judge = func(*pb.JobSpec) *pb.Rejection { return atLimit("backlog_jobs_max", time.Second) }
			outage := errors.Is(want, ErrUnavailable)
			if outage {
				s.before = func(context.Context, int, []*pb.JobSpec) error {
					return connect.NewError(connect.CodeUnavailable, errors.New("gone"))
				}
			}

			results, err := direct(t, s, Config{}).SubmitAll(t.Context(), keyedJobs(4*batchJobsMax))
			took := time.Since(began)
			if !errors.Is(err, want) || took < 29*time.Second || took > 30*time.Second {
				t.Errorf("after %v: %v", took, err)
			}

			for i, r := range results {
				mayExist := outage && i < batchJobsMax
				if !errors.Is(r.Err, want) || AsError(r.Err).Unknown != mayExist {
					t.Fatalf("job %d: %#v", i, r.Err)
				}
			}
		})
	}
}

func TestSubmitAllEndsEarlyOnRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, cancel)
		_, err := direct(t, rateLimitedServer(nil), Config{}).SubmitAll(ctx, keyedJobs(600))
		if !errors.Is(err, context.Canceled) || !errors.Is(err, ErrLimited) {
			t.Errorf("after a cancellation: %v", err)
		}

		s := rateLimitedServer(nil)
		_, err = direct(t, s, Config{AttemptsMax: 1}).SubmitAll(t.Context(), keyedJobs(100))
		if !errors.Is(err, ErrLimited) || len(s.sizes()) != 1 {
			t.Errorf("without retries, it made %d requests: %v", len(s.sizes()), err)
		}
	})
}

// The server forgets a generated idempotency key, so other jobs' progress must not extend the time.
func TestSubmitAllLimitsTheRetriesOfAJobThatMayExist(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		unknown := &pb.Rejection{Code: "unavailable", Reason: rejection.ReasonOutcomeUnknown}
		rejections := map[string]*pb.Rejection{"3": unknown}
		s, began := rateLimitedServer(rejections), time.Now()
		s.after = func(context.Context, int, []*pb.JobSpec) error {
			// This rejection says nothing about the first attempt.
			rejections["3"] = &pb.Rejection{Code: "unavailable", Reason: "CELL_OVERLOADED"}
			return nil
		}

		results, err := direct(t, s, Config{}).SubmitAll(t.Context(), keyedJobs(batchJobsMax))
		if err == nil || !AsError(results[3].Err).Unknown || time.Since(began) > 30*time.Second {
			t.Errorf("after %v: %v, %#v", time.Since(began), err, results[3].Err)
		}
	})
}

// erraticServer rejects invalid jobs always, and others at random. Like a cell, it lets no job of a
// request overtake a rejected one.
func erraticServer(random *rand.Rand) *fakeServer {
	passing := []*pb.Rejection{
		atLimit("submit_rate", time.Second), atLimit("backlog_jobs_max", time.Second),
		{Code: "unavailable", Reason: "CELL_OVERLOADED"},
	}

	var failures ordering.Failures[*pb.Rejection]
	s := newFakeServer()
	s.before = func(context.Context, int, []*pb.JobSpec) error {
		failures = ordering.Failures[*pb.Rejection]{}
		return nil
	}
	s.judge = func(spec *pb.JobSpec) (why *pb.Rejection) {
		switch earlier, blocked := failures.Before(spec); {
		case spec.GetOperation() == "invalid":
			why = &pb.Rejection{Code: "invalid_argument", Reason: rejection.ReasonBadField}
		case blocked:
			why = ordering.Behind(earlier)
		case random.IntN(8) == 0:
			why = passing[random.IntN(len(passing))]
		default:
			return nil
		}
		failures.Add(spec, why)
		return why
	}
	return s
}

func TestSubmitAllKeepsSequencesInOrder(t *testing.T) {
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			random, jobs := rand.New(rand.NewPCG(seed, 0)), keyedJobs(700)
			for i := range jobs {
				jobs[i].Sequence = strings.Repeat("s", random.IntN(4))
				if random.IntN(300) == 0 {
					jobs[i].Operation = "invalid"
				}
			}

			s := erraticServer(random)
			results, err := direct(t, s, Config{}).SubmitAll(t.Context(), jobs)
			if (err == nil) != (len(s.jobs) == len(jobs)) {
				t.Fatalf("seed %d: %d jobs exist: %v", seed, len(s.jobs), err)
			}

			broken, last := map[string]bool{}, map[string]string{}
			for i, job := range jobs {
				r, id := results[i], s.jobs[job.IdempotencyKey]
				fails := job.Operation == "invalid" || broken[job.Sequence]
				position := fmt.Sprintf("%8s", id) // padded, so that it sorts by number
				overtook := !fails && position < last[job.Sequence]
				if overtook || r.ID != id || (r.Err != nil) != fails || (id == "") != fails {
					t.Fatalf("seed %d: job %d is %q, with the result %+v", seed, i, id, r)
				}

				if job.Sequence != "" {
					broken[job.Sequence], last[job.Sequence] = fails, position
				}
			}
		})
	}
}
