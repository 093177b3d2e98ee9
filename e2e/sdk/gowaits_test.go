package sdk

import (
	"cmp"
	"context"
	"errors"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
)

// waitPlan is the payload of the operation waiter, whose result has a waitReport for each step.
type waitPlan struct {
	Steps   []waitStep `json:"steps"`
	Iterate bool       `json:"iterate,omitempty"` // the steps are those of the iteration helper
	// The job fails permanently after its steps, unless this file exists.
	FailUntil string `json:"failUntil,omitempty"`
}

// waitStep is one wait. The names of files are empty if they are not used.
type waitStep struct {
	Name    string   `json:"name"`
	For     string   `json:"for"` // children, jobs, itself or wake-up
	Timeout *float64 `json:"timeout,omitempty"`
	Swallow bool     `json:"swallow,omitempty"` // the handler ignores whatever the wait throws
	Hold    string   `json:"hold,omitempty"`    // it keeps running until this file exists
	Until   string   `json:"until,omitempty"`   // it waits in a loop until this file exists

	Jobs    []string `json:"jobs"`
	Batches []string `json:"batches"`

	// Children has the payloads of the jobs of Operation, which is double by default. Every other
	// run makes them in reverse order, and each run gives them another label.
	Children    []int  `json:"children"`
	Operation   string `json:"operation,omitempty"`
	Concurrency string `json:"concurrency,omitempty"` // a concurrency key with a limit of one
	Sequence    string `json:"sequence,omitempty"`
	// The run that creates one of these files fails or exits before its last child.
	FailOnce  string `json:"failOnce,omitempty"`
	CrashOnce string `json:"crashOnce,omitempty"`
}

type waitReport struct {
	Succeeded, Failed, Unfinished int
	Woken, TimedOut               bool
	Payloads, Results             int // the sums of those of the jobs
}

// addWaitHandlers is the model for those in drivers/waits.*.
func addWaitHandlers(r *worker.Registry) {
	worker.HandleResult(r, "waiter", waiter)
	worker.HandleResult(r, "double", func(_ context.Context, j *worker.Job[int]) (int, error) {
		if j.Args < 0 {
			return 0, worker.Fatal(errors.New("out of paper"))
		}
		return 2 * j.Args, nil
	})
}

func waiter(ctx context.Context, j *worker.Job[waitPlan]) (reports []waitReport, err error) {
	step := func(ctx context.Context, before []waitReport) ([]waitReport, bool, error) {
		s := j.Args.Steps[len(before)]
		report, err := s.run(ctx, j.Task)
		if s.Swallow {
			err = nil
		}
		reports = append(slices.Clip(before), report)
		return reports, len(reports) == len(j.Args.Steps), err
	}

	if j.Args.Iterate {
		err = worker.Iterate(ctx, j.Task, []waitReport{}, step)
	}
	for err == nil && len(reports) < len(j.Args.Steps) {
		_, _, err = step(ctx, reports)
	}

	if err == nil && j.Args.FailUntil != "" && !fileExists(j.Args.FailUntil) {
		err = worker.Fatal(errors.New("not yet"))
	}
	return reports, err
}

func (s waitStep) run(ctx context.Context, t *worker.Task) (report waitReport, err error) {
	emit(event{ID: t.ID, State: "at " + s.Name})
	worker.Progress(ctx, 0.5, s.Name)
	for s.Hold != "" && !fileExists(s.Hold) && err == nil {
		err = client.Pause(ctx, 20*time.Millisecond)
	}

	var w worker.Waited
	if s.Until == "" && err == nil {
		w, err = s.wait(ctx, t)
	}
	for s.Until != "" && !fileExists(s.Until) && !w.TimedOut && err == nil {
		w, err = s.wait(ctx, t)
	}
	if err != nil {
		return report, err
	}

	report = waitReport{
		Succeeded: w.Succeeded, Failed: w.Failed, Unfinished: w.Unfinished,
		Woken: w.Woken, TimedOut: w.TimedOut,
	}
	for j, err := range w.Jobs(ctx) {
		if err != nil {
			return report, err
		}
		payload, _ := strconv.Atoi(j.GetPayload().GetJson())
		result, _ := strconv.Atoi(j.GetResult().GetJson()) // a failed job has none
		report.Payloads, report.Results = report.Payloads+payload, report.Results+result
	}
	return report, nil
}

func (s waitStep) wait(ctx context.Context, t *worker.Task) (worker.Waited, error) {
	var options []worker.WaitOption
	if s.Timeout != nil {
		options = append(options, worker.WithTimeout(seconds(*s.Timeout)))
	}

	switch s.For {
	case "children":
		children := func(submit func(client.Job) error) error { return s.children(t, submit) }
		return t.WaitFor(ctx, s.Name, children, options...)
	case "jobs":
		options = append(options, worker.ForJobs(s.Jobs...), worker.ForBatches(s.Batches...))
	case "itself":
		options = append(options, worker.ForJobs(t.ID))
	}
	return t.Wait(s.Name, options...)
}

func (s waitStep) children(t *worker.Task, submit func(client.Job) error) error {
	emit(event{ID: t.ID, State: "listing " + s.Name})
	payloads := slices.Clone(s.Children)
	if t.Attempt%2 == 0 {
		slices.Reverse(payloads)
	}

	for i, payload := range payloads {
		if last := i == len(payloads)-1; last && createOnce(s.FailOnce) {
			return errors.New("the list broke off")
		} else if last && createOnce(s.CrashOnce) {
			os.Exit(crashCode)
		}

		child := client.Job{
			Operation: cmp.Or(s.Operation, "double"), Payload: client.JSON(payload),
			Labels: map[string]string{"run": strconv.Itoa(t.Attempt)}, Sequence: s.Sequence,
		}
		if s.Concurrency != "" {
			child.ConcurrencyKeys = []cell.ConcurrencyKey{{Key: s.Concurrency, Max: 1}}
		}
		if err := submit(child); err != nil {
			return err
		}
	}
	return nil
}

func fileExists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// createOnce reports whether it has created the file.
func createOnce(path string) bool {
	return path != "" && !fileExists(path) && os.WriteFile(path, nil, 0o600) == nil
}
