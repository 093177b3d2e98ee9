package jobcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	"github.com/fairlead/fairlead/dataplane/client"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// waitCommand returns a command with --wait-timeout, which limits the context of spec.Run.
func waitCommand(a *cli.App, spec cli.Spec) *cobra.Command {
	limit, run := cli.NewDuration(0), spec.Run
	spec.Flags = func(cmd *cobra.Command) {
		cmd.Flags().Var(limit, "wait-timeout",
			"maximum time to wait before exiting with code 5 (default: no limit)")
	}
	spec.Check = func(cmd *cobra.Command, _ []string) error {
		return cli.InvalidIf(cmd.Flags().Changed("wait-timeout") && limit.Value <= 0,
			"--wait-timeout",
			"use a duration such as 10m", "is %v, but must be greater than 0", limit.Value)
	}
	spec.Run = func(ctx context.Context, s *cli.Session) error {
		ctx, cancel := cli.WithWaitTimeout(ctx, limit.Value)
		defer cancel()
		return run(ctx, s)
	}
	return a.TenantCommand(spec)
}

func jobWaitCommand(a *cli.App) *cobra.Command {
	return waitCommand(a, cli.Spec{
		Use: "wait JOB...", Short: "Wait for jobs to finish",
		Long: `Wait until all of the named jobs have finished. Progress and failed attempts are
reported on standard error. Interrupting the wait does not affect the jobs.

The wait continues across server restarts and proxies that cut long requests. It gives up if the
server is unreachable for 5 minutes.

The exit code is 0 if all jobs succeeded, 1 if any did not, and 5 if the wait timed out.`,
		Example: "  fairlead job wait $(fairlead job list --state ready,running -o name) " +
			"--wait-timeout 10m",
		Run: func(ctx context.Context, s *cli.Session) error {
			var ids []string
			for _, arg := range s.Args {
				id, err := s.ResolveJobID(ctx, arg)
				if err != nil {
					return err
				}
				ids = append(ids, id)
			}
			return waitAll(ctx, s, ids)
		},
	})
}

// waitClient returns a client that tells the user why it retries a call.
func waitClient(s *cli.Session) (*client.Client, error) {
	cfg := s.ClientConfig(s.Config, s.Target)
	cfg.Log = slog.New(&retryLogHandler{app: s.App, addr: s.Target.Addr})
	return client.New(cfg)
}

// waitAll waits for the jobs in sequence, which takes no longer than the slowest job, and prints
// them. The error reflects their final states.
func waitAll(ctx context.Context, s *cli.Session, ids []string) error {
	clients := map[cli.Target]*client.Client{} // an operator's jobs may belong to several tenants
	again := s.Suggest("job wait", ids)
	var jobs []*pb.Job
	for _, id := range ids {
		if err := s.ActForJob(id); err != nil {
			return err
		}

		if clients[s.Target] == nil {
			c, err := waitClient(s)
			if err != nil {
				return err
			}
			defer c.Close()
			clients[s.Target] = c
		}

		j, err := waitOne(ctx, s, clients[s.Target], id, again)
		if err != nil {
			return err
		}
		jobs = append(jobs, j)
	}

	if len(jobs) == 1 {
		return cmp.Or(printJob(s, jobs[0]), finalState(s.App, jobs))
	}
	return cmp.Or(output.WriteList(s.Out, jobView(s.App), jobs), finalState(s.App, jobs))
}

// finalState returns the error that determines the exit code, or nil if every job succeeded.
func finalState(a *cli.App, jobs []*pb.Job) error {
	var bad, successors []string
	for _, j := range jobs {
		if j.GetState() == pb.JobState_JOB_STATE_SUCCEEDED {
			continue
		}
		line := fmt.Sprintf("%s %s", j.GetId(), stateText(j.GetState()))
		if successor := j.GetReplacedByJobId(); successor != "" {
			line += ", replaced by " + successor
			successors = append(successors, successor)
		}
		bad = append(bad, line)
	}

	switch {
	case len(bad) == 0:
		return nil
	case len(jobs) == 1:
		j := jobs[0]
		p := failure.New(failure.Failed, "job "+j.GetId()+" finished as "+stateText(j.GetState())).
			Because(strings.TrimSpace(j.GetError()))
		p.Remedy = "retry it with: " + a.Suggest("job retry", j.GetId())
		if len(successors) > 0 {
			p.Remedy = "it was replaced; wait for its successor with: " +
				a.Suggest("job wait", successors)
		}
		if hasLog(j) {
			p.Remedy = "see its log with: " + a.Suggest("job logs", j.GetId()) + "\n" + p.Remedy
		}
		return p
	default:
		return failure.Newf(failure.Failed, "%d of %d jobs did not succeed", len(bad), len(jobs)).
			Because(strings.Join(bad, "\n")).
			Fix(remedyForJobs(a, len(bad), successors))
	}
}

// remedyForJobs says how to go on after several unsuccessful jobs. Those that were replaced cannot
// be retried.
func remedyForJobs(a *cli.App, unsuccessful int, successors []string) string {
	retry := a.Suggest("job retry", "JOB...")
	if len(successors) == 0 {
		return "retry them with: " + retry
	}

	remedy := "wait for the successors with: " + a.Suggest("job wait", successors)
	if unsuccessful > len(successors) {
		remedy += "\nretry the others with: " + retry
	}
	return remedy
}

// waitOne waits until the job finishes or ctx is done. again is the command that repeats the wait.
func waitOne(
	ctx context.Context, s *cli.Session, c *client.Client, id, again string,
) (*pb.Job, error) {
	doing := "wait for the job " + id

	// Fail quickly if the server never responded, but keep waiting if it goes away later.
	first, err := cli.CallWithRetry(ctx, s, s.Timeout, false, doing, s.Jobs.WaitJob,
		&pb.WaitJobRequest{JobId: id, Timeout: durationpb.New(time.Millisecond)})
	if err == nil && first.GetDone() {
		return first.GetJob(), nil
	}

	attempts := &attemptReporter{app: s.App}
	if err == nil {
		attempts.report(first.GetJob())
		first.Job, err = follow(ctx, s, c, attempts, id)
	}

	switch {
	case err == nil:
		return first.GetJob(), nil
	case ctx.Err() != nil:
		p := waitEnded(ctx, "job "+id)
		if p.Code == failure.TimedOut {
			x, _ := explain(context.WithoutCancel(ctx), s, id) // the cause is optional
			p.Why = x.GetMessage()
		}
		return nil, p.Fix("the job continues; wait again with: " + again)
	default:
		call := s.CallError(doing, err)
		call.Remedy = "the job is not affected; wait again with: " + again
		p := failure.Explain(call)
		if e, ok := errors.AsType[*client.Error](err); ok && p.Code == failure.Unreachable {
			// The message says how long the server has been unreachable.
			p.Why, p.Remedy = e.Message, call.Remedy
		}
		return nil, p
	}
}

// follow returns the job once it finishes. Meanwhile it reports what happens to the job and why it
// is not running, so that a misspelled operation does not cause an endless silent wait.
func follow(
	ctx context.Context, s *cli.Session, c *client.Client, attempts *attemptReporter, id string,
) (*pb.Job, error) {
	reasons := &reasonReporter{session: s, id: id, began: time.Now()}
	soon, cancel := context.WithTimeout(ctx, s.ExplainAfter)
	defer cancel()
	last, err := reasons.watch(soon, c, attempts)
	if err != nil && soon.Err() != nil && ctx.Err() == nil {
		reasons.report(ctx)
		last, err = reasons.watch(ctx, c, attempts)
	}
	return last, err
}

// reasonReporter reports one job's progress, or why it is not running.
type reasonReporter struct {
	session *cli.Session
	id      string
	began   time.Time
	last    pb.WaitReason

	progress   string // as last printed
	progressAt time.Time
}

// watch follows the job until it finishes or ctx is done.
func (r *reasonReporter) watch(
	ctx context.Context, c *client.Client, attempts *attemptReporter,
) (*pb.Job, error) {
	var last *pb.Job
	for job, err := range c.Watch(ctx, r.id) {
		if err != nil {
			return nil, err
		}
		failed := attempts.report(job)
		advanced := r.reportProgress(job)
		if !failed && !advanced && !client.Ended(job.GetState()) {
			r.report(ctx)
		}
		last = job
	}
	return last, nil
}

// progressEvery is the shortest time between two lines of progress without a terminal.
const progressEvery = 5 * time.Second

// reportProgress prints the job's progress if it is new, and reports whether it is.
func (r *reasonReporter) reportProgress(job *pb.Job) bool {
	text := progressText(job.GetProgress())
	if text == "" || text == r.progress {
		return false
	}

	if r.session.Interactive || time.Since(r.progressAt) >= progressEvery {
		r.progress, r.progressAt = text, time.Now()
		r.session.Notef("%s: %s", r.id, text)
	}
	return true
}

// report prints the job's state. Without a terminal, it prints only a new reason for not running.
func (r *reasonReporter) report(ctx context.Context) {
	x, err := explain(ctx, r.session, r.id)
	if err != nil || client.Ended(x.GetState()) {
		return // the wait itself reports errors
	}

	runs := x.GetState() == pb.JobState_JOB_STATE_LEASED
	if !r.session.Interactive && (runs || x.GetReason() == r.last) {
		return
	}

	r.last = x.GetReason()
	text := fmt.Sprintf("%s is %s after %s", r.id, stateText(x.GetState()), output.Duration(time.Since(r.began)))
	if !runs {
		text += ": " + output.Safe(x.GetMessage())
	}
	r.session.Notef("%s", text)
}

// explainMax limits a request for an explanation during a wait.
const explainMax = 2 * time.Second

// explain asks once why a job is not running.
func explain(ctx context.Context, s *cli.Session, id string) (*pb.ExplainJobResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, explainMax)
	defer cancel()
	return s.Jobs.ExplainJob(ctx, &pb.ExplainJobRequest{JobId: id})
}

// attemptReporter reports each failed attempt of one job once.
type attemptReporter struct {
	app    *cli.App
	failed int32
}

// report prints the attempts that failed since its last call, and reports whether there were any.
func (r *attemptReporter) report(j *pb.Job) bool {
	n := j.GetFailedAttempts()
	if n <= r.failed {
		return false
	}

	which := fmt.Sprintf("attempt %d", n)
	if n > r.failed+1 {
		which = fmt.Sprintf("attempts %d to %d", r.failed+1, n)
	}
	if most := j.GetRetry().GetAttemptsMax(); most > 0 {
		which += fmt.Sprintf(" of %d", most)
	}

	r.failed = n
	next := "the next attempt starts when a slot is free"
	in := j.GetNotBefore().AsTime().Sub(r.app.Now())
	switch {
	case client.Ended(j.GetState()):
		next = "no attempts are left"
	case j.GetState() == pb.JobState_JOB_STATE_LEASED:
		next = "the next attempt is running"
	case j.GetState() == pb.JobState_JOB_STATE_DELAYED && in > 0:
		next = "the next attempt is due in " + output.Duration(in)
	}

	r.app.Notef("%s: %s failed: %s; %s", output.Safe(j.GetId()), which,
		output.Cut(output.Message(j.GetError()), errorShown), next)
	return true
}

// errorShown is how many runes of an attempt's error are printed. fairlead job get shows the whole
// error.
const errorShown = 300

// retryLogHandler tells the user why the client retries a call.
type retryLogHandler struct {
	app  *cli.App
	addr string
}

// Enabled implements [slog.Handler].
func (h *retryLogHandler) Enabled(_ context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn
}

// Handle implements [slog.Handler].
func (h *retryLogHandler) Handle(_ context.Context, r slog.Record) error {
	why := r.Message
	r.Attrs(func(attr slog.Attr) bool {
		if e, ok := attr.Value.Any().(*client.Error); ok {
			why = e.Message
		}
		return true
	})
	h.app.Notef("%s is not responding; still waiting: %s", h.addr, output.Safe(why))
	return nil
}

// WithAttrs implements [slog.Handler].
func (h *retryLogHandler) WithAttrs([]slog.Attr) slog.Handler { return h }

// WithGroup implements [slog.Handler].
func (h *retryLogHandler) WithGroup(string) slog.Handler { return h }

// waitEnded returns the error for a wait whose context has ended.
func waitEnded(ctx context.Context, subject string) *failure.Problem {
	if errors.Is(context.Cause(ctx), cli.ErrWaitTimeout) {
		return failure.New(failure.TimedOut, "timed out waiting for "+subject)
	}
	return failure.New(failure.Interrupted, "interrupted")
}
