package workertest_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/dataplane/worker/workertest"
)

var countRows = client.Operation[int, int]{Name: "page"}

func submitting(jobs ...client.Job) func(func(client.Job) error) error {
	return func(submit func(client.Job) error) error {
		for _, job := range jobs {
			_ = submit(job) // the error must stand all the same
		}
		return nil
	}
}

// sumPages waits for the children and then for an approval, and returns the sum of the results.
func sumPages(children ...client.Job) worker.HandlerFunc {
	return func(ctx context.Context, task *worker.Task) (client.Payload, error) {
		pages, err := task.WaitFor(ctx, "pages", submitting(children...),
			worker.WithTimeout(time.Hour))
		if err != nil {
			return client.Payload{}, err
		}

		approval, err := task.Wait("approval")
		if err != nil {
			return client.Payload{}, err
		}
		if approval.TimedOut || pages.TimedOut {
			return client.Payload{}, worker.Fatal(errors.New("too late"))
		}

		sum := -pages.Failed
		for job, err := range pages.Jobs(ctx) {
			if err != nil {
				return client.Payload{}, err
			}
			rows, _ := countRows.Result(job)
			sum += rows
		}
		return client.JSON(sum), nil
	}
}

func TestWaitsStepByStep(t *testing.T) {
	h := sumPages(countRows.Job(1), countRows.Job(2))
	run := func(options ...workertest.Option) worker.Outcome {
		return workertest.RunFunc(t, h, client.Payload{}, options...)
	}

	out := run()
	if out.Verdict != worker.VerdictWait || out.Wait.GetName() != "pages" ||
		len(out.Children) != 2 {
		t.Fatalf("the first run: %+v", out)
	}

	pages := workertest.WithFinishedWait("pages",
		workertest.Child{Job: out.Children[0], Result: client.JSON(40)},
		workertest.Child{Job: out.Children[1], Error: "out of paper"})
	if out := run(pages); out.Wait.GetName() != "approval" || len(out.Children) != 0 {
		t.Errorf("the second run: %+v", out)
	}
	if out := run(pages, workertest.WithWakeUp("approval")); string(out.Result.Body()) != "39" {
		t.Errorf("after a wake-up: %+v", out)
	}
	if out := run(pages, workertest.WithTimedOutWait("approval")); out.Error != "too late" {
		t.Errorf("after a timeout: %+v", out)
	}

	late := workertest.WithFinishedWait("pages", workertest.Child{Unfinished: true})
	if out := run(late, workertest.WithWakeUp("approval")); out.Error != "too late" {
		t.Errorf("with an unfinished child: %+v", out)
	}
}

// A change of the derived keys would submit the children of a running job again after a deployment.
func TestKeysOfChildren(t *testing.T) {
	own := countRows.Job(1)
	own.IdempotencyKey = "mine"
	h := sumPages(countRows.Job(1), own, countRows.Job(1))

	var got []string
	for _, child := range workertest.RunFunc(t, h, client.Payload{}).Children {
		got = append(got, child.IdempotencyKey)
	}
	const derived = "wait:bbb5e89c33cb56a06ef1c6471af5258f:"
	if want := []string{derived + "1", "mine", derived + "2"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestInvalidChildIsFatal(t *testing.T) {
	for cause, child := range map[string]client.Job{
		"job.batch_id": {Operation: "page", BatchID: "other"},
		"chan int":     {Operation: "page", Payload: client.JSON(make(chan int))},
	} {
		out := workertest.RunFunc(t, sumPages(child, countRows.Job(1)), client.Payload{})
		if !out.Fatal || !strings.Contains(out.Error, cause) {
			t.Errorf("got %+v, want a fatal error with %q", out, cause)
		}
	}
}

func TestTimeoutMayPassDuringItsWait(t *testing.T) {
	h := func(_ context.Context, task *worker.Task) (client.Payload, error) {
		waited, err := task.Wait("approval", worker.WithTimeout(-time.Second))
		return client.JSON(waited.TimedOut), err
	}
	out := workertest.RunFunc(t, h, client.Payload{}, workertest.WithTimedOutWait("approval"))
	if string(out.Result.Body()) != "true" {
		t.Errorf("got %+v", out)
	}
}
