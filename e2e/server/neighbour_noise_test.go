package server

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// noiseRole is the process of a tenant that generates worst-case load.
const noiseRole = "noise"

// noiseArgs select a tenant and its load. The token is a string, because a client.Token would be
// masked.
type noiseArgs struct {
	Addr, Token, WorkerToken string
	Noise                    string
	// JobsMax bounds how many are prepared before the noise begins.
	JobsMax int
}

// made is the line that the process prints after its setup and at its end.
type made struct {
	Taken   int64 `json:"taken"`   // jobs
	Refused int64 `json:"refused"` // jobs and other calls
	Calls   int64 `json:"calls"`
}

// tenant is the noisy tenant.
type tenant struct {
	args    noiseArgs
	client  *client.Client
	taken   atomic.Int64
	refused atomic.Int64
	calls   atomic.Int64
}

// noises lists the loads by name. Each has a setup, and a loop that runs until it is stopped.
func noises() map[string]noise {
	backlog := func(t *tenant, ctx context.Context) error {
		return t.submit(ctx, waitingJobs, unoffered)
	}
	return map[string]noise{
		"small jobs": {run: func(t *tenant, ctx context.Context) { t.flood(ctx, smallPayload) }},
		"large jobs": {prepare: (*tenant).nearSnapshot, run: func(t *tenant, ctx context.Context) {
			t.flood(ctx, largePayload())
		}},
		"keyed jobs":  {run: (*tenant).churn},
		"single jobs": {run: (*tenant).drip},
		"packed batches": {run: func(t *tenant, ctx context.Context) {
			t.together(ctx, packedCallers, t.sendPacked)
		}},
		"long jobs": {prepare: func(t *tenant, ctx context.Context) error {
			return t.submit(ctx, waitingJobs, longOperation)
		}},
		"explains": {prepare: backlog, run: func(t *tenant, ctx context.Context) {
			t.together(ctx, readers, t.explain)
		}},
		"lists": {prepare: backlog, run: func(t *tenant, ctx context.Context) {
			t.together(ctx, readers, t.list)
		}},
		"ended jobs": {prepare: (*tenant).endJobs},
	}
}

type noise struct {
	prepare func(*tenant, context.Context) error
	run     func(*tenant, context.Context)
}

const (
	smallPayload  = "1"
	readers       = 8
	flooders      = 8
	singles       = 64
	batch         = 500
	packedCallers = 24
	packedJobs    = 2_000_000
	waitingJobs   = 300_000
	endedJobs     = 2_000_000
)

func largePayload() string {
	const bytes = 64<<10 - 2 // and the quotes
	const letters = "abcdefghijklmnopqrstuvwxyz"
	b := make([]byte, bytes)
	for i := range b {
		b[i] = letters[rand.IntN(len(letters))]
	}
	return `"` + string(b) + `"`
}

// runNoiseRole sets up a load, reports that, and runs it until it is stopped.
func runNoiseRole(ctx context.Context, text json.RawMessage) error {
	t := &tenant{}
	if err := json.Unmarshal(text, &t.args); err != nil {
		return err
	}
	var err error
	cfg := client.Config{Addr: t.args.Addr, Token: client.Token(t.args.Token), AttemptsMax: 1}
	if t.client, err = client.New(cfg); err != nil {
		return err
	}
	defer t.client.Close()
	n, ok := noises()[t.args.Noise]
	if !ok {
		return fmt.Errorf("no noise %q", t.args.Noise)
	}
	if n.prepare != nil {
		if err := n.prepare(t, ctx); err != nil {
			return err
		}
	}
	if err := t.print(); err != nil {
		return err
	}
	// The setup must succeed, and at idle priority its calls would time out on a busy machine.
	lowerPriority()
	if n.run != nil {
		n.run(t, ctx)
	}
	<-ctx.Done()
	return t.print()
}

func (t *tenant) print() error {
	line, err := json.Marshal(made{t.taken.Load(), t.refused.Load(), t.calls.Load()})
	if err != nil {
		return err
	}
	_, err = os.Stdout.Write(append(line, '\n'))
	return err
}

// together calls f repeatedly from n goroutines until ctx ends. After a rejection it honors the
// server's delay for at most a second.
func (t *tenant) together(ctx context.Context, n int, f func(context.Context) error) {
	var wg sync.WaitGroup
	for range n {
		wg.Go(func() {
			for ctx.Err() == nil {
				t.calls.Add(1)
				err := f(ctx)
				if err == nil {
					continue
				}
				t.refused.Add(1)
				wait := 10 * time.Millisecond
				if e := client.AsError(err); e != nil {
					wait = max(wait, min(e.RetryAfter, time.Second))
				}
				_ = client.Pause(ctx, wait)
			}
		})
	}
	wg.Wait()
}

// nearSnapshot fills the log nearly to its first snapshot, so that a short run has one too.
func (t *tenant) nearSnapshot(ctx context.Context) error {
	const jobs = 800 // 64 KiB each; a snapshot is due at 64 MiB
	_, err := t.submitBatch(ctx, min(jobs, t.args.JobsMax/100), unoffered, largePayload())
	return err
}

// endJobs submits jobs and finishes them on a separate worker.
func (t *tenant) endJobs(ctx context.Context) error {
	const operation, slots = "neighbour.ended", 64
	if err := t.submit(ctx, endedJobs, operation); err != nil || t.taken.Load() == 0 {
		return err
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var ran atomic.Int64
	reg := worker.NewRegistry()
	worker.Handle(reg, operation, func(context.Context, *worker.Job[int]) error {
		if ran.Add(1) == t.taken.Load() {
			stop()
		}
		return nil
	})
	w, err := worker.New(worker.Config{
		Client: client.Config{Addr: t.args.Addr, Token: client.Token(t.args.WorkerToken)},
		Slots:  slots, Prefetch: slots,
	}, reg)
	if err != nil {
		return err
	}
	return w.Run(ctx)
}

// submit submits the given number of jobs, but gives up after several rejections.
func (t *tenant) submit(ctx context.Context, jobs int, operation string) error {
	refusals := 20
	for left := min(jobs, t.args.JobsMax); left > 0 && refusals > 0; {
		n := min(left, flooders*batch)
		taken, err := t.submitBatch(ctx, n, operation, smallPayload)
		left -= taken
		if err != nil {
			refusals--
			if err := client.Pause(ctx, 100*time.Millisecond); err != nil {
				return err
			}
		}
	}
	return nil
}

func (t *tenant) submitBatch(
	ctx context.Context, n int, operation, payload string,
) (taken int, err error) {
	jobs := make([]client.Job, n)
	for i := range jobs {
		jobs[i] = client.Job{Operation: operation, Payload: client.JSON(json.RawMessage(payload))}
	}
	results, err := t.client.SubmitAll(ctx, jobs)
	for _, r := range results {
		if r.Err == nil {
			taken++
		}
	}
	t.taken.Add(int64(taken))
	return taken, err
}

// flood submits jobs that no worker runs, as fast as possible.
func (t *tenant) flood(ctx context.Context, payload string) {
	n := min(batch, max(1, (1<<20)/len(payload)))
	t.together(ctx, flooders, func(ctx context.Context) error {
		_, err := t.submitBatch(ctx, n, unoffered, payload)
		return err
	})
}

// churn submits jobs with idempotency keys, which workers finish immediately.
func (t *tenant) churn(ctx context.Context) {
	t.together(ctx, flooders, func(ctx context.Context) error {
		_, err := t.submitBatch(ctx, batch, noop, smallPayload)
		return err
	})
}

// drip submits jobs that no worker runs, one per request, like a client without the SDK.
func (t *tenant) drip(ctx context.Context) {
	conn, err := client.Dial(client.Config{Addr: t.args.Addr, Token: client.Token(t.args.Token)})
	if err != nil {
		panic(err)
	}
	jobs := fairleadv1connect.NewJobServiceClient(conn.HTTP, conn.URL, conn.Options...)
	t.together(ctx, singles, func(ctx context.Context) error {
		_, err := jobs.Submit(ctx, &fairleadv1.SubmitRequest{Job: &fairleadv1.JobSpec{
			Operation: unoffered,
			Payload:   &fairleadv1.Payload{Body: &fairleadv1.Payload_Json{Json: smallPayload}},
		}})
		if err == nil {
			t.taken.Add(1)
		}
		return err
	})
}

// packed is a batch of empty jobs, some thousand times larger than its compressed form.
var packed = sync.OnceValue(func() []byte {
	const field = 1<<3 | 2 // SubmitBatchRequest.jobs
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	if _, err := w.Write(bytes.Repeat([]byte{field, 0}, packedJobs)); err != nil {
		panic(err)
	}
	if err := w.Close(); err != nil {
		panic(err)
	}
	return b.Bytes()
})

func (t *tenant) sendPacked(ctx context.Context) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost,
		t.args.Addr+fairleadv1connect.JobServiceSubmitBatchProcedure, bytes.NewReader(packed()))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+t.args.Token)
	req.Header.Set("Content-Type", "application/proto")
	req.Header.Set("Content-Encoding", "gzip")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, resp.Body)
	if err = errors.Join(err, resp.Body.Close()); err != nil {
		return err
	}
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("status %s", resp.Status)
	}
	return nil
}

// explain asks why the latest job waits.
func (t *tenant) explain(ctx context.Context) error {
	job, err := t.client.Submit(ctx, client.Job{Operation: unoffered, Payload: client.JSON(1)})
	if err != nil {
		return err
	}
	const questions = 50
	for range questions {
		t.calls.Add(1)
		if _, err := t.client.Explain(ctx, job.ID); err != nil {
			return err
		}
	}
	return nil
}

// list searches with a filter that matches nothing and needs a full scan.
func (t *tenant) list(ctx context.Context) error {
	filter := client.Filter{Labels: map[string]string{"order": "none"}}
	for _, err := range t.client.List(ctx, filter) {
		if err != nil {
			return err
		}
	}
	return nil
}
