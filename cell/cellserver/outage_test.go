package cellserver_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell/cause"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
	"github.com/fairlead/fairlead/proto/wire"
)

// requestHeader is a [wire.CallInfo].
type requestHeader http.Header

func (h requestHeader) RequestHeader() http.Header { return http.Header(h) }
func (requestHeader) ResponseHeader() http.Header  { return http.Header{} }

// aged returns acme's context for a request with the ages of its jobs, and with the time for which
// a gateway has held it.
func (w *testCell) aged(ages, held string) context.Context {
	return wire.WithCallInfo(w.acme,
		requestHeader{"Fairlead-Age-Ms": {ages}, "Fairlead-Held-Ms": {held}})
}

func (w *testCell) goDown(d time.Duration) {
	w.Follow()
	time.Sleep(d)
	if err := w.Lead(w.log); err != nil {
		w.t.Fatal(err)
	}
}

func TestAWaitCountsFromTheFirstTry(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		down, later time.Duration
		ages, held  string
		change      func(*fairleadv1.JobSpec)
		late        int64 // of 3 jobs
		longest     time.Duration
	}{
		"each job has its age": {down: 25 * s, ages: "20000,6000,4000", late: 2, longest: 20 * s},
		"the gateway adds":     {down: 25 * s, ages: "4000", held: "3000", late: 3, longest: 7 * s},
		"the gateway alone":    {down: 25 * s, held: "6000", late: 3, longest: 6 * s},
		"a backoff counts":     {down: 25 * s, later: 4 * s, ages: "7000", late: 3, longest: 7 * s},
		"a first try":          {down: 25 * s},
		"a false claim":        {down: 25 * s, ages: "99999999999999", late: 3, longest: 25 * s},
		"a short outage":       {down: 2 * s, ages: "60000"},
		"no outage":            {later: time.Minute, ages: "30000"},
		"tried afterwards":     {down: 25 * s, later: 30 * s, ages: "20000"},
		"an old outage":        {down: 25 * s, later: 5 * time.Minute, ages: "3600000"},
		"a forged label": {change: func(j *fairleadv1.JobSpec) {
			j.Labels = map[string]string{"fairlead.outage": "1h"}
		}},
		"due in the outage": {
			down: 25 * s, ages: "20000", late: 3, longest: 8 * s,
			change: func(j *fairleadv1.JobSpec) {
				j.NotBefore = timestamppb.New(time.Now().Add(-8 * s))
			},
		},
		"due after the outage": {down: 25 * s, ages: "20000", change: func(j *fairleadv1.JobSpec) {
			j.NotBefore = timestamppb.New(time.Now().Add(s))
		}},
		"a delay starts late": {
			down: 25 * s, ages: "20000", late: 3, longest: 20 * s,
			change: func(j *fairleadv1.JobSpec) { j.Delay = durationpb.New(s) },
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := openRecorded(t)
				if c.down > 0 {
					w.goDown(c.down)
				}
				time.Sleep(c.later)

				job := &fairleadv1.JobSpec{Operation: "op"}
				if c.change != nil {
					c.change(job)
				}
				_, err := w.Jobs().SubmitBatch(w.aged(c.ages, c.held),
					&fairleadv1.SubmitBatchRequest{Jobs: slices.Repeat([]*fairleadv1.JobSpec{job}, 3)})
				if err != nil {
					t.Fatal(err)
				}
				if job.GetDelay() != nil || job.GetNotBefore().AsTime().After(time.Now()) {
					time.Sleep(s)
				}
				w.runAll()

				l := w.wantWaits(3-c.late, c.late, 0)
				if got := l.GetLongestWait().AsDuration(); got != c.longest {
					t.Errorf("the longest wait is %v, want %v", got, c.longest)
				}
				if c.late > 0 && (l.GetReason() != uint32(cause.Failover) || l.GetObjectivePpm() == 0) {
					t.Errorf("got %v, want the outage as the cause", l)
				}
			})
		})
	}
}

func TestAStallIsTimeWithoutService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := openRecorded(t)
		release := w.log.hold()
		stuck := inBackground(func() error {
			w.submit(w.globex, &fairleadv1.JobSpec{Operation: "other"})
			return nil
		})
		time.Sleep(20 * time.Second)
		during := inBackground(func() error {
			w.submit(w.aged("10000", ""), &fairleadv1.JobSpec{Operation: "op"})
			return nil
		})
		synctest.Wait()
		release()
		if err := errors.Join(<-stuck, <-during); err != nil {
			t.Fatal(err)
		}

		w.submit(w.aged("60000", ""), &fairleadv1.JobSpec{Operation: "op"})
		w.runAll()
		if l := w.wantWaits(0, 2, 0); l.GetLongestWait().AsDuration() != 20*time.Second {
			t.Errorf("got %v", l)
		}
	})
}

func TestAnAgeChangesNothingButTheFirstWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := openRecorded(t)
		w.goDown(25 * time.Second)
		job := &fairleadv1.JobSpec{
			Operation: "op", IdempotencyKey: "k", DeadlineAfter: durationpb.New(10 * time.Second),
			Labels: map[string]string{},
		}
		for i := range 16 {
			job.Labels[fmt.Sprint("label-", i)] = "x"
		}

		id := w.submit(w.aged("20000", ""), job)
		for _, ages := range []string{"", "24000"} {
			if again := w.submit(w.aged(ages, ""), job); again != id {
				t.Errorf("a repeat at the age %q is another job", ages)
			}
		}
		stored := w.job(w.acme, id)
		if time.Until(stored.GetDeadline().AsTime()) != 10*time.Second {
			t.Errorf("got %v", stored)
		}

		// A handler may pass its labels on.
		w.submit(w.globex, &fairleadv1.JobSpec{Operation: "other", Labels: stored.GetLabels()})

		w.goDown(0) // the next leader still counts the outage
		first := w.leaseOne(w.worker, "s", "op")
		w.report(w.worker, &fairleadv1.ReportRequest{
			Session: "s", Outcomes: []*fairleadv1.Outcome{released(first, &fairleadv1.Release{})},
		})
		w.runAll()
		w.wantWaits(1, 1, 0)
	})
}

func TestMalformedAgesAreRejected(t *testing.T) {
	w := startCell(t, nil)
	for _, ages := range []string{"-1", "1.5", "1,2", "soon", ","} {
		_, err := w.Jobs().Submit(w.aged(ages, ""),
			&fairleadv1.SubmitRequest{Job: &fairleadv1.JobSpec{Operation: "op"}})
		wantRejection(t, ages, err, connect.CodeInvalidArgument, rejection.ReasonBadField,
			"Fairlead-Age-Ms")
	}
}
