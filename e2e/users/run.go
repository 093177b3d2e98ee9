package users

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/ledger"
)

const (
	// settleTime is how long after Length the jobs and migrations may take to finish.
	settleTime = 4 * time.Minute
	// How long news may take in simulated time and on real processes.
	simulatedGrace = 1500 * time.Millisecond
	realGrace      = 3 * time.Second
	// clockPrecision allows for times that the API rounds.
	clockPrecision = 5 * time.Millisecond
	pollEvery      = time.Second
)

// A run is one performance of a plan.
type run struct {
	*ledger.Ledger
	plan    *Plan
	cluster Cluster
	api     api

	// These do not change once the users have begun.
	orders  map[string]*order
	tenants map[string]*tenant
	clients map[string]*client.Client // by tenant
	hasty   map[string]*client.Client // the same without retries, for submitAtOnce
	keys    map[string]client.Token   // by purpose
	cues    map[cue]chan struct{}
	hookURL string

	// strayed holds the names of the jobs that have lost their network, and whether another attempt
	// has just begun.
	strayed sync.Map

	crew *crew
	// users are the goroutines that end by themselves.
	users sync.WaitGroup
}

func newRun(p *Plan, c Cluster) *run {
	return &run{
		plan: p, cluster: c, orders: map[string]*order{}, tenants: map[string]*tenant{},
		clients: map[string]*client.Client{}, keys: map[string]client.Token{},
		hasty: map[string]*client.Client{}, cues: map[cue]chan struct{}{},
	}
}

// Run plays a plan on a cluster that was started for its site, and returns what the users saw. If
// timed is set, the ledger will also check the promises about time. Run returns an error only if
// the users could not be set up.
func Run(ctx context.Context, p *Plan, c Cluster, timed bool) (*ledger.History, error) {
	r := newRun(p, c)
	defer r.close()
	if err := r.setUp(ctx); err != nil {
		return nil, err
	}
	r.openLedger(timed)

	background, stop := context.WithCancel(ctx)
	var watchers sync.WaitGroup
	watchers.Go(func() { r.watchHealth(background) })
	if !c.Simulated() {
		watchers.Go(func() { r.watchMachine(background) })
	}
	r.crew = r.hire(background)

	r.play(ctx)
	r.inspect(ctx)

	stop()
	r.crew.wait()
	watchers.Wait()
	r.searchDisks()
	return r.Close(), nil
}

func (r *run) openLedger(timed bool) {
	c := ledger.Conditions{
		Seed: r.plan.Seed, Grace: realGrace, Skew: 2*r.plan.Site.Skew + clockPrecision,
		Timed:    timed,
		RealTime: !r.cluster.Simulated(),
	}
	if r.plan.Site.DiskBytes > 0 {
		c.SmallCell = CellB
	}
	if r.cluster.Simulated() {
		c.Grace = simulatedGrace
	}
	r.Ledger = ledger.New(c)
	r.Update(func(h *ledger.History) {
		h.Budgets = r.plan.budgets
		for name, t := range r.tenants {
			h.Tenants[name] = new(t.Tenant)
		}
		for name, o := range r.orders {
			h.Jobs[name] = &ledger.Job{Request: o.Request}
		}
	})
}

// play returns when the users are done and their jobs have finished, or after settleTime.
func (r *run) play(ctx context.Context) {
	limit := Length + settleTime
	if !r.cluster.Simulated() {
		limit += settleTime // the machine may be busy
	}
	ctx, stop := context.WithTimeout(ctx, limit)
	defer stop()

	for _, t := range r.plan.tenants {
		r.users.Go(func() { r.submitAll(ctx, t) })
		if t.every > 0 {
			r.users.Go(func() { r.keepSchedule(ctx, t) })
		}
	}
	r.users.Go(func() { r.bill(ctx) })
	r.users.Go(func() { r.revoke(ctx) })
	for _, in := range r.plan.incidents {
		if in.action != breakMachine {
			r.users.Go(func() { r.operate(ctx, in) })
		}
	}
	for _, in := range r.plan.incidents {
		if in.action == breakMachine && r.sleepUntil(ctx, in.at) {
			r.breakMachine(ctx, in)
		}
	}

	r.sleepUntil(ctx, Length)
	r.crew.adoptOrphans()
	r.users.Wait()
	for _, t := range r.plan.tenants {
		for !r.deleted(t.Name) && !r.drained(ctx, t) && sleep(ctx, pollEvery) {
		}
	}
}

// sleep returns false if the context ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return ctx.Err() == nil
	case <-ctx.Done():
		return false
	}
}

func (r *run) sleepUntil(ctx context.Context, at time.Duration) bool {
	return sleep(ctx, at-r.Now())
}

// record makes a request and classifies its response.
func (r *run) record(request func() error) ledger.Call {
	begin := r.Now()
	err := request()
	return callOf(ledger.Span{Begin: begin, End: r.Now()}, err)
}

func callOf(when ledger.Span, err error) ledger.Call {
	c := ledger.Call{Span: when, Effect: ledger.Applied}
	if e := client.AsError(err); e != nil {
		c.Effect, c.Reason, c.Limited = ledger.NotApplied, e.Reason, errors.Is(e, client.ErrLimited)
		if c.Reason == "" {
			c.Reason = e.Error()
		}
		if e.Unknown {
			c.Effect = ledger.Unknown
		}
	}
	return c
}

// requestTimeout limits one try of insist.
const requestTimeout = 10 * time.Second

// insist repeats a request until it succeeds, is rejected for good, or the context ends.
func insist(ctx context.Context, request func(context.Context) error) error {
	for {
		try, stop := context.WithTimeout(ctx, requestTimeout)
		err := request(try)
		stop()
		e := client.AsError(err)
		passing := e != nil &&
			(e.Unknown || errors.Is(e, client.ErrUnavailable) || e.RetryAfter > 0)
		if !passing || !sleep(ctx, pollEvery/4) {
			return err
		}
	}
}

// disturb records a disturbance that begins now. The function that it returns ends it, after the
// time that the cluster needs to recover.
func (r *run) disturb(d ledger.Disturbance) (end func(recovery time.Duration)) {
	d.Begin = r.Now()
	return func(recovery time.Duration) {
		d.End = r.Now() + recovery
		r.Update(func(h *ledger.History) { h.Disturbances = append(h.Disturbances, d) })
	}
}

func (r *run) deleted(tenant string) (deleted bool) {
	r.Update(func(h *ledger.History) { deleted = h.Tenants[tenant].Deletion != nil })
	return deleted
}

func (r *run) probe(promise, what, wrong string) {
	p := ledger.Probe{At: r.Now(), Promise: promise, What: what, Wrong: wrong}
	r.Update(func(h *ledger.History) { h.Probes = append(h.Probes, p) })
}
