package workertest_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/dataplane/worker/workertest"
)

// fanOut submits a batch of two pages and a follow-up job.
func fanOut(c *client.Client) worker.HandlerFunc {
	return func(ctx context.Context, task *worker.Task) (client.Payload, error) {
		tenant := c.ForTenant(task.Tenant)
		_, created := tenant.CreateBatch(ctx, client.Batch{ID: task.ID})

		var pages []client.Job
		for page := range 2 {
			pages = append(pages, client.Job{
				Operation: "page", Payload: client.Encode(page), BatchID: task.ID,
				IdempotencyKey: fmt.Sprint(task.ID, "/", page), NotBefore: time.Now(),
			})
		}
		_, submitted := tenant.SubmitAll(ctx, pages)

		report := &client.Job{Operation: "report", Payload: client.Encode(2)}
		_, closed := tenant.CloseBatch(ctx, task.ID, client.Followers{Then: report})
		return client.Payload{}, errors.Join(created, submitted, closed)
	}
}

func TestRecorderKeepsEachJobOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		recorder := workertest.NewRecorder(t)
		for _, tenant := range []string{"acme", "acme", "müller"} {
			as := workertest.WithTask(func(task *worker.Task) { task.Tenant = tenant })
			out := workertest.RunFunc(t, fanOut(recorder.Client), client.Payload{}, as)
			if out.Verdict != worker.VerdictSuccess {
				t.Fatal(out.Error)
			}
			time.Sleep(time.Second) // a retry gives another start time
		}

		var got []string
		for _, job := range recorder.Jobs() {
			got = append(got, job.Tenant+" "+job.Operation+" "+string(job.Payload.Body()))
		}
		want := []string{
			"acme page 0", "acme page 1", "acme report 2",
			"müller page 0", "müller page 1", "müller report 2",
		}
		if !slices.Equal(got, want) {
			t.Errorf("recorded %q, want %q", got, want)
		}
	})
}

func TestRecorderAnswersAsAServer(t *testing.T) {
	recorder := workertest.NewRecorder(t)
	ctx, c := t.Context(), recorder.Client
	job := client.Job{Operation: "page", IdempotencyKey: "a", Payload: client.Encode(1)}
	first, err := c.Submit(ctx, job)
	if err != nil {
		t.Fatal(err)
	}
	if again, err := c.Submit(ctx, job); err != nil || !again.Duplicate || again.ID != first.ID {
		t.Errorf("a repeat of %s: %+v, %v", first.ID, again, err)
	}

	job.Payload = client.Encode(2)
	if _, err := c.Submit(ctx, job); !errors.Is(err, client.ErrAlreadyExists) {
		t.Errorf("another job under the same key: %v", err)
	}
	if _, err := c.Submit(ctx, client.Job{}); !errors.Is(err, client.ErrInvalid) {
		t.Errorf("a job without an operation: %v", err)
	}
	_, err = c.CloseBatch(ctx, "b", client.Followers{Then: &client.Job{}})
	if !errors.Is(err, client.ErrInvalid) {
		t.Errorf("a follow-up job without an operation: %v", err)
	}
	soon, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	_, err = c.Wait(soon, first.ID)
	if soon.Err() != nil || !strings.Contains(fmt.Sprint(err), "only records jobs") {
		t.Errorf("a wait: %v", err)
	}

	if jobs := recorder.Jobs(); len(jobs) != 1 || jobs[0].ID != first.ID || jobs[0].Tenant != "" {
		t.Errorf("recorded %v, want only %s without a tenant", jobs, first.ID)
	}
}
