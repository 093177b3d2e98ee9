package crash

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync/atomic"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const (
	operation  = "crash.work"
	workerRole = "worker"
)

// payload is a job's input.
type payload struct {
	N         int    `json:"n"`
	Text      string `json:"text"`
	TakesMS   int    `json:"takes_ms"`
	FailFirst bool   `json:"fail_first"` // its first attempt fails
}

// result is a job's output. It is derived from the payload and identifies the execution.
type result struct {
	Sum string `json:"sum"`
	By  string `json:"by"`
}

func (p payload) sum() string {
	h := sha256.Sum256(fmt.Appendf(nil, "%d %s", p.N, p.Text))
	return hex.EncodeToString(h[:8])
}

func (p payload) checkResult(text string) error {
	var r result
	if err := json.Unmarshal([]byte(text), &r); err != nil {
		return fmt.Errorf("result %q: %w", text, err)
	}
	if r.Sum != p.sum() {
		return fmt.Errorf("the result of payload %d is %s, not %s", p.N, r.Sum, p.sum())
	}
	return nil
}

// registry returns the handler. by names the worker process.
func registry() *worker.Registry {
	by := rand.Text()
	var executions atomic.Int64
	reg := worker.NewRegistry()
	worker.HandleResult(reg, operation, func(
		ctx context.Context, job *worker.Job[payload],
	) (result, error) {
		n := executions.Add(1)
		timer := time.NewTimer(time.Duration(job.Args.TakesMS) * time.Millisecond)
		defer timer.Stop()
		select {
		case <-timer.C:
		case <-ctx.Done():
			return result{}, context.Cause(ctx)
		}
		if job.Args.FailFirst && job.Attempt == 1 {
			return result{}, errors.New("the first attempt fails on purpose")
		}
		return result{Sum: job.Args.sum(), By: fmt.Sprintf("%s-%d", by, n)}, nil
	})
	return reg
}

// outcomeRecorder forwards calls and reports the outcomes that the server accepted.
type outcomeRecorder struct {
	worker.Service
	took func(applied)
}

// Report implements worker.Service.
func (w outcomeRecorder) Report(
	ctx context.Context, req *fairleadv1.ReportRequest,
) (*fairleadv1.ReportResponse, error) {
	answer, err := w.Service.Report(ctx, req)
	if err != nil {
		return nil, err
	}
	for i, r := range answer.GetResults() {
		o := req.GetOutcomes()[i]
		if success := o.GetSuccess(); success != nil && r.GetRejection() == nil {
			w.took(applied{
				Job: o.GetJobId(), Token: o.GetToken(), Result: success.GetResult().GetJson(),
			})
		}
	}
	return answer, nil
}

// newWorker returns a worker that passes its accepted outcomes to took, with the given number of
// Reports in flight.
func newWorker(conn *client.Conn, reports int, took func(applied)) (*worker.Worker, error) {
	service := worker.Connect(conn)
	return worker.New(worker.Config{
		Service: outcomeRecorder{Service: service, took: took}, Slots: 6, Prefetch: 3,
		LeaseDuration: worker.LeaseDurationMin, PollWait: 2 * time.Second, ReportsInFlight: reports,
		Logger: slog.New(slog.DiscardHandler),
	}, registry())
}

// workerArgs configure a worker process. The token is a string, because a client.Token would be
// masked.
type workerArgs struct{ Addr, Token string }

// runWorkerRole is a worker process that makes plain calls. It prints a line for each outcome that
// the server accepts.
func runWorkerRole(ctx context.Context, text json.RawMessage) error {
	var args workerArgs
	if err := json.Unmarshal(text, &args); err != nil {
		return err
	}
	cfg := client.Config{Addr: args.Addr, Token: client.Token(args.Token), PlainCalls: true}
	conn, err := client.Dial(cfg)
	if err != nil {
		return err
	}
	out := json.NewEncoder(os.Stdout)
	w, err := newWorker(conn, 1, func(a applied) {
		if err := out.Encode(a); err != nil {
			fmt.Fprintln(os.Stderr, "printing an accepted outcome:", err)
		}
	})
	if err != nil {
		return err
	}
	return w.Run(ctx)
}
