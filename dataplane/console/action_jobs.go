package console

import (
	"context"
	"fmt"
	"time"

	"github.com/fairlead/fairlead/cell/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// bulkTime limits one bulk action, because proxies time out longer requests.
const bulkTime = 20 * time.Second

func cancelJob(ctx context.Context, v *visit) (*proposal, error) {
	return changeJob(ctx, v, "Cancel", func(ctx context.Context) (string, error) {
		got, err := api(v, rpc.NewJobServiceClient).CancelJob(ctx,
			&pb.CancelJobRequest{JobId: v.get("id")})
		if !got.GetCancelled() {
			return "The job had already finished.", err
		}
		return "The job was cancelled.", err
	})
}

func retryJob(ctx context.Context, v *visit) (*proposal, error) {
	return changeJob(ctx, v, "Retry", func(ctx context.Context) (string, error) {
		_, err := api(v, rpc.NewJobServiceClient).RetryJob(ctx, &pb.RetryJobRequest{JobId: v.get("id")})
		return "The job was retried.", err
	})
}

// jobProposal returns the fields shared by single-job and bulk actions.
func jobProposal(v *visit, verb string, state jobState) *proposal {
	p := &proposal{Effects: []string{
		"A waiting job will not start. For a running job, the worker is told to stop.",
		"A cancelled job can be retried until its retention period ends.",
	}}
	if verb == "Retry" {
		p.Effects = []string{"A retried job returns to the queue, and its attempt count is reset."}
	}
	if !v.changesJobs() {
		p.Blocked = "This action requires the submit scope."
	} else if state.action != verb {
		p.Blocked = "You cannot " + words(verb) + " a job that " + state.one + "."
	}
	return p
}

func changeJob(
	ctx context.Context, v *visit, verb string,
	change func(context.Context) (string, error),
) (*proposal, error) {
	tenant, err := v.tenant()
	if err != nil {
		return nil, err
	}
	j, err := getJob(forTenant(ctx, tenant), v)
	if err != nil {
		return nil, err
	}
	p := jobProposal(v, verb, stateOf(j.GetState()))
	p.Question = fmt.Sprintf("%s %s's job %s, %s?",
		verb, tenant, shortID(j.GetId()), j.GetOperation())
	p.Commands = []string{command("job "+words(verb), "", j.GetId(), "tenant", v.get("tenant"))}
	p.Button, p.Back = verb+" the job", href("job", "tenant", v.get("tenant"), "id", j.GetId())
	p.do = func(ctx context.Context) (string, error) {
		return change(forTenant(ctx, tenant))
	}
	return p, nil
}

// A bulkStep changes some of the jobs that match.
type bulkStep func(ctx context.Context, f *pb.JobFilter, token string) (bulkResult, error)

type bulkResult struct {
	changed int64
	next    string
	refusal *pb.Rejection
}

func cancelJobs(ctx context.Context, v *visit) (*proposal, error) {
	client := api(v, rpc.NewJobServiceClient)
	step := func(ctx context.Context, f *pb.JobFilter, token string) (bulkResult, error) {
		got, err := client.CancelJobs(ctx, &pb.CancelJobsRequest{Filter: f, PageToken: token})
		return bulkResult{got.GetCancelled(), got.GetNextPageToken(), nil}, err
	}
	return changeJobs(ctx, v, "Cancel", "Cancelled", step)
}

func retryJobs(ctx context.Context, v *visit) (*proposal, error) {
	client := api(v, rpc.NewJobServiceClient)
	step := func(ctx context.Context, f *pb.JobFilter, token string) (bulkResult, error) {
		got, err := client.RetryJobs(ctx, &pb.RetryJobsRequest{Filter: f, PageToken: token})
		return bulkResult{got.GetRetried(), got.GetNextPageToken(), got.GetRejection()}, err
	}
	return changeJobs(ctx, v, "Retry", "Retried", step)
}

func changeJobs(
	ctx context.Context, v *visit, verb, done string, step bulkStep,
) (*proposal, error) {
	tenant, err := v.tenant()
	if err != nil {
		return nil, err
	}
	f := filterOf(v)
	filter, err := f.parse()
	if err != nil {
		return nil, err
	}
	n, more, err := countJobs(forTenant(ctx, tenant), v, filter)
	if err != nil {
		return nil, err
	}
	state := stateOf(filter.GetStates()[0])
	p := jobProposal(v, verb, state)
	p.Question = fmt.Sprintf("%s %s%s of %s's jobs that %s?",
		verb, atLeast(more), display.Number(n), tenant, state.many)
	p.Effects = append(p.Effects,
		"The action applies to every job that matches when you confirm, which may be more than "+
			"are counted here.")
	p.Commands = []string{command("job "+words(verb)+" --all", f.pairs()...)}
	p.Button, p.Back = verb+" these jobs", href("jobs", f.pairs()...)
	p.do = func(ctx context.Context) (string, error) {
		result, err := step.repeat(forTenant(ctx, tenant), filter)
		return done + " " + result, err
	}
	return p, nil
}

func (step bulkStep) repeat(ctx context.Context, f *pb.JobFilter) (string, error) {
	var changed int64
	var token, rejected string
	for end := time.Now().Add(bulkTime); ; {
		r, err := step(ctx, f, token)
		changed, token = changed+r.changed, r.next
		if r.refusal != nil {
			rejected = " Some were rejected: " + r.refusal.GetMessage() + "."
		}
		switch {
		case err != nil && changed > 0:
			return jobs(changed) + ", then stopped on an error. " + reason(err), nil
		case token == "":
			return jobs(changed) + "." + rejected, err
		case r.refusal.GetLimit() != "" || time.Now().After(end):
			return jobs(changed) + "." + rejected + " More jobs match: repeat the action to " +
				"continue.", nil
		}
	}
}
