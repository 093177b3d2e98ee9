package users

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/ledger"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// followUp is what a user does about a job that was accepted.
func (r *run) followUp(ctx context.Context, o *order, job client.Job, id string) {
	if o.followUp != watch && !sleep(ctx, o.followUpDelay) {
		return
	}

	t := r.tenants[o.Tenant]
	switch o.followUp {
	case watch:
		r.await(ctx, o, id)
	case peek:
		r.get(ctx, o, id)
	case cancel:
		r.cancel(ctx, o, id)
	case reconsider:
		if r.cancel(ctx, o, id) && sleep(ctx, realGrace) {
			r.retry(ctx, o, id)
		}
	case retry:
		if r.await(ctx, o, id) != ledger.Failed || !sleep(ctx, o.followUpDelay) {
			return
		}
		r.retry(ctx, o, id)
	case reuseKey:
		job.Payload = content("other", "", 0)
		r.submit(ctx, t, []*order{o}, []client.Job{job})
	case repeat:
		r.submit(ctx, t, []*order{o}, []client.Job{job})
	case snoop:
		r.snoop(ctx, o, id)
	case unconcerned:
	}
	r.Count(string(o.followUp))
}

// view records what a response that began at the given time showed of a job.
func (r *run) view(o *order, v ledger.View, job *pb.Job, err error) ledger.State {
	v.End = r.Now()
	switch {
	case errors.Is(err, client.ErrNotFound):
		v.State = ledger.Missing
	case err != nil:
		return ""
	default:
		v.State = stateOfJob(job)
		v.Failures, v.Calls = int(job.GetFailedAttempts()), job.GetUsedResources()[resourceCalls]
		v.Losses = int(job.GetLostAttempts())
		v.Error, _, _ = strings.Cut(job.GetError(), "\n")
	}
	r.UpdateJob(o.Name, func(j *ledger.Job) { j.Views = append(j.Views, v) })
	return v.State
}

func stateOfJob(j *pb.Job) ledger.State { return stateOf(j.GetState().String(), "JOB_STATE_") }

func stateOf(enum, prefix string) ledger.State {
	return ledger.State(strings.ToLower(strings.TrimPrefix(enum, prefix)))
}

func (r *run) begin() ledger.View { return ledger.View{Begin: r.Now()} }

func (r *run) get(ctx context.Context, o *order, id string) ledger.State {
	v := r.begin()
	job, err := r.clients[o.Tenant].Get(ctx, id)

	v.Dropped = job.GetPayloadExpired() || job.GetResultExpired()
	if !job.GetPayloadExpired() {
		v.Payload = digest(client.PayloadOf(job.GetPayload()))
	}
	if !job.GetResultExpired() {
		v.Result = digest(client.PayloadOf(job.GetResult()))
	}
	if err != nil {
		v.Payload, v.Result = "", ""
	}
	return r.view(o, v, job, err)
}

func (r *run) await(ctx context.Context, o *order, id string) ledger.State {
	v := r.begin()
	job, err := r.clients[o.Tenant].Wait(ctx, id)
	if job.GetResult() != nil {
		v.Result = digest(client.PayloadOf(job.GetResult()))
	}
	return r.view(o, v, job, err)
}

// cancel reports whether the cancellation won.
func (r *run) cancel(ctx context.Context, o *order, id string) bool {
	r.signal(r.tenants[o.Tenant], cancelling)
	v := r.begin()
	job, won, err := r.clients[o.Tenant].Cancel(ctx, id)
	c := callOf(ledger.Span{Begin: v.Begin, End: r.Now()}, err)
	if c.Effect == ledger.NotApplied {
		return false // a rejection says nothing about the job
	}
	if err == nil && !won {
		c.Effect, c.Reason = ledger.NotApplied, "too late"
	}

	r.UpdateJob(o.Name, func(j *ledger.Job) { j.Cancellations = append(j.Cancellations, c) })
	r.view(o, v, job, err)
	return won
}

func (r *run) retry(ctx context.Context, o *order, id string) {
	c := r.record(func() error {
		_, err := r.clients[o.Tenant].Retry(ctx, id)
		return err
	})
	r.UpdateJob(o.Name, func(j *ledger.Job) { j.Retries = append(j.Retries, c) })
}

// snoop asks for a job with API keys that have no right to it. The ledger would also notice if one
// of the cancellations took effect.
func (r *run) snoop(ctx context.Context, o *order, id string) {
	other := r.plan.tenants[0].Name
	stranger := r.clients[other]
	for what, c := range map[string]*client.Client{
		"another tenant's API key":                   stranger,
		"another tenant's API key, naming the owner": stranger.ForTenant(o.Tenant),
		"the platform's API key for another tenant":  r.clients[keyPlatform].ForTenant(other),
		"the workers' API key":                       r.clients[keyWorker].ForTenant(o.Tenant),
	} {
		job, err := c.Get(ctx, id)
		r.probe(ledger.Private, "reading "+o.Name+" with "+what, leakOf(job, err))
		job, _, err = c.Cancel(ctx, id)
		r.probe(ledger.Private, "cancelling "+o.Name+" with "+what, leakOf(job, err))
	}
	job, _, err := r.clients[keyReadOnly].ForTenant(o.Tenant).Cancel(ctx, id)
	r.probe(ledger.Private, "cancelling "+o.Name+" with a read-only API key", leakOf(job, err))
}

// leakOf describes a response that should have been a rejection.
func leakOf(response any, err error) string {
	if err != nil {
		return ""
	}
	return fmt.Sprintf("the response was %.200v", response)
}
