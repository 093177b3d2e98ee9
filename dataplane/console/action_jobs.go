package console

import (
	"context"
	"fmt"
	"time"

	"github.com/fairlead/fairlead/cell/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// bulkTime is how long one press of a button changes jobs. Proxies give up on longer requests.
const bulkTime = 20 * time.Second

func cancelJob(ctx context.Context, v *visit) (*proposal, error) {
	return changeJob(ctx, v, "Cancel", func(ctx context.Context) (string, error) {
		got, err := api(v, rpc.NewJobServiceClient).CancelJob(ctx,
			&pb.CancelJobRequest{JobId: v.get("id")})
		if !got.GetCancelled() {
			return "The job had ended already.", err
		}
		return "The job is cancelled.", err
	})
}

func retryJob(ctx context.Context, v *visit) (*proposal, error) {
	return changeJob(ctx, v, "Retry", func(ctx context.Context) (string, error) {
		_, err := api(v, rpc.NewJobServiceClient).RetryJob(ctx, &pb.RetryJobRequest{JobId: v.get("id")})
		return "The job is retried.", err
	})
}

// jobProposal has what changes of one job and of many share.
func jobProposal(v *visit, verb string, state jobState) *proposal {
	p := &proposal{Effects: []string{
		"A job that waits does not start. The worker of a job that runs is told to stop it.",
		"A cancelled job can be retried until its retention is over.",
	}}
	if verb == "Retry" {
		p.Effects = []string{"A job waits for a slot again, and has all of its attempts again."}
	}
	if !v.changesJobs() {
		p.Blocked = "You cannot do this: it needs the scope submit."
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
		"It applies to every job that matches when you press the button, which may be more by then.")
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
	var token, refused string
	for end := time.Now().Add(bulkTime); ; {
		r, err := step(ctx, f, token)
		changed, token = changed+r.changed, r.next
		if r.refusal != nil {
			refused = " Some were refused: " + r.refusal.GetMessage() + "."
		}
		switch {
		case err != nil && changed > 0:
			return jobs(changed) + ", then stopped. " + reason(err), nil
		case token == "":
			return jobs(changed) + "." + refused, err
		case r.refusal.GetLimit() != "" || time.Now().After(end):
			return jobs(changed) + "." + refused + " More are left: do it again to go on.", nil
		}
	}
}
