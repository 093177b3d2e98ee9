package cellserver_test

import (
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/e2e/testenv"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
)

// An idempotency key that was generated for retries outlives its job by minutes, and a user's key
// by a day.
func TestRetryKeyWindow(t *testing.T) {
	for name, c := range map[string]struct {
		retry bool
		holds time.Duration
	}{
		"own":      {true, 3 * time.Minute},
		"a user's": {false, 24 * time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			if c.holds > time.Hour && !testenv.Full() {
				t.Skip("a server's day takes seconds: set FAIRLEAD_FULL=1")
			}
			synctest.Test(t, func(t *testing.T) {
				w := startCell(t, nil)
				spec := &fairleadv1.JobSpec{Operation: "op", IdempotencyKey: "k", RetryKey: c.retry}
				id := w.submit(w.acme, spec)
				time.Sleep(c.holds + time.Hour) // the key is kept while the job is live
				if again := w.submit(w.acme, spec); again != id {
					t.Errorf("resubmitted while unfinished, %s is %s", id, again)
				}
				_, err := w.Jobs().CancelJob(w.acme, &fairleadv1.CancelJobRequest{JobId: id})
				if err != nil {
					t.Fatal(err)
				}
				time.Sleep(c.holds - time.Second)
				if again := w.submit(w.acme, spec); again != id {
					t.Errorf("repeated in its window, %s is %s", id, again)
				}
				time.Sleep(2 * time.Second)
				if again := w.submit(w.acme, spec); again == id {
					t.Errorf("the key holds for more than %v", c.holds)
				}
			})
		})
	}
}

// A submission that is repeated after its deadline is recognised. A new one is refused.
func TestRepeatedAfterItsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		deadline := timestamppb.New(time.Now().Add(time.Minute))
		submit := func(operation, key string) (*fairleadv1.SubmitResponse, error) {
			job := &fairleadv1.JobSpec{
				Operation: operation, IdempotencyKey: key, Deadline: deadline,
			}
			return w.Jobs().Submit(w.acme, &fairleadv1.SubmitRequest{Job: job})
		}
		first, err := submit("op", "k")
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Hour)
		again, err := submit("op", "k")
		if err != nil || !again.GetDuplicate() || again.GetJobId() != first.GetJobId() {
			t.Errorf("repeated: %v, %v", again, err)
		}
		if _, err := submit("other", "k"); connect.CodeOf(err) != connect.CodeAlreadyExists {
			t.Errorf("another job under the key: %v", err)
		}
		for _, key := range []string{"", "new"} {
			if _, err := submit("op", key); rejection.From(err).GetField() != "job.deadline" {
				t.Errorf("a new job with the key %q: %v", key, err)
			}
		}
		w.checkInvariants()
	})
}
