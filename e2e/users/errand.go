package users

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const (
	// promptly is how late something may happen that the manual gives no time for.
	promptly = 2 * time.Second
	// patience is how long an errand waits for something that must happen eventually.
	patience = time.Minute
	// resident is the tenant of the errands that need none of their own. Few tenants keep the
	// migrations short.
	resident = "resident"
)

// An errand is one user who tries one feature while nothing else interferes. Unlike a generated
// user, it knows the exact response to each request.
type errand struct {
	*run
	*client.Client                // acts for tenant
	hasty          *client.Client // the same without retries, for submitAtOnce

	ctx    context.Context //nolint:containedctx // it is the errand's lifetime, as in testing.T
	tenant string
	// name is also the operation of its jobs, which only its own workers offer.
	name, promise string
	itinerary     *itinerary
	roster        *roster
}

// A script is what an errand does.
type script struct {
	name, promise string
	// tenant is empty if the errand has a tenant of its own.
	tenant string
	do     func(*errand)
}

// perform runs an errand to its end. Like testing.T.FailNow, a failed step ends the goroutine.
func (r *run) perform(ctx context.Context, s script, it *itinerary) {
	ctx, stop := context.WithCancel(ctx)
	e := &errand{
		run: r, Client: r.clients[keyPlatform].ForTenant(s.tenant), ctx: ctx, tenant: s.tenant,
		hasty: r.hasty[keyPlatform].ForTenant(s.tenant),
		name:  s.name, promise: s.promise, itinerary: it, roster: &roster{jobs: map[string]*job{}},
	}
	defer e.roster.workers.Wait()
	defer it.leave()
	defer stop()

	s.do(e)
}

// expect records one case of the errand's promise. The text says what is wrong if it is broken.
func (e *errand) expect(kept bool, format string, args ...any) {
	wrong := ""
	if !kept {
		wrong = fmt.Sprintf(format, args...)
	}
	e.probe(e.promise, "the errand "+e.name+" at "+scriptLine(), wrong)
}

// scriptLine returns the place in a script from which a helper was called.
func scriptLine() string {
	for skip := 1; ; skip++ {
		_, path, line, ok := runtime.Caller(skip)
		if _, file, found := strings.Cut(path, "/errands_"); found || !ok {
			return fmt.Sprintf("errands_%s:%d", file, line)
		}
	}
}

// require is expect, but ends the errand if the promise is broken.
func (e *errand) require(kept bool, format string, args ...any) {
	e.expect(kept, format, args...)
	if !kept {
		runtime.Goexit()
	}
}

func (e *errand) must(err error) { e.require(err == nil, "a request failed: %v", err) }

// A response is what a call returned.
type response[T any] struct {
	value T
	err   error
}

func got[T any](value T, err error) response[T] { return response[T]{value, err} }

// or ends the errand if the call failed.
func (r response[T]) or(e *errand) T {
	e.must(r.err)
	return r.value
}

// rejected expects that the call failed with an error of the given kind.
func (r response[T]) rejected(e *errand, kind error) {
	e.expect(r.err != nil && errors.Is(client.AsError(r.err), kind),
		"the response was %.200v and %v instead of the error %q", r.value, r.err, kind)
}

func equal[T comparable](e *errand, what string, got, want T) {
	e.expect(got == want, "%s: got %v, want %v", what, got, want)
}

func between[T cmp.Ordered](e *errand, what string, got, least, most T) {
	e.expect(least <= got && got <= most, "%s: got %v, want %v to %v", what, got, least, most)
}

// onTime expects that something happened when it was due, or promptly afterward.
func (e *errand) onTime(what string, got, due time.Duration) {
	between(e, what, got, due-clockPrecision, due+promptly)
}

func (e *errand) sleep(d time.Duration) { sleep(e.ctx, d) }

// within ends the errand unless the condition holds within the given time.
func (e *errand) within(limit time.Duration, what string, holds func() bool) {
	for end := e.Now() + limit; !holds(); e.sleep(pollEvery / 4) {
		if e.Now() >= end || e.ctx.Err() != nil {
			e.require(false, "waited for %v in vain until %s", limit, what)
		}
	}
	e.expect(true, "")
}

// neighbor creates another tenant, whose jobs the errand's workers also run.
func (e *errand) neighbor(name string) *errand {
	other := *e
	other.tenant = e.name + "-" + name
	other.Client, other.hasty = e.ForTenant(other.tenant), e.hasty.ForTenant(other.tenant)
	e.must(e.enroll(e.ctx, other.tenant))
	return &other
}

// with returns the errand with a new API key.
func (e *errand) with(key *pb.CreateKeyRequest) (_ *errand, created *pb.CreateKeyResponse) {
	created = got(ask(e.ctx, e.api.keys.CreateKey, key)).or(e)
	c := got(client.New(e.config(client.Token(created.GetSecret())))).or(e)
	hasty := got(e.newHastyClient(client.Token(created.GetSecret()))).or(e)
	e.roster.workers.Go(func() {
		<-e.ctx.Done()
		c.Close()
		hasty.Close()
	})
	e.sleep(pollEvery)

	other := *e
	other.Client, other.hasty = c.ForTenant(e.tenant), hasty.ForTenant(e.tenant)
	return &other, created
}

// dial returns a connection for the calls that the SDK lacks. The tenant may be empty.
func (e *errand) dial(key client.Token, tenant string) *client.Conn {
	cfg := e.config(key)
	cfg.Tenant = tenant
	return e.connect(cfg)
}

func (e *errand) connect(cfg client.Config) *client.Conn {
	conn := got(client.Dial(cfg)).or(e)
	e.roster.workers.Go(func() {
		<-e.ctx.Done()
		conn.Close()
	})
	return conn
}

// newKey creates an API key. The tenant is empty for a platform key.
func (e *errand) newKey(tenant string, scopes ...pb.Scope) client.Token {
	_, created := e.with(&pb.CreateKeyRequest{Tenant: tenant, Scopes: scopes})
	return client.Token(created.GetSecret())
}

// subscribe gives the tenant a plan of the same name, with pairs of settings and values.
func (e *errand) subscribe(settings ...string) *errand {
	e.must(ensure(e.ctx, e.api.plans.CreatePlan,
		&pb.CreatePlanRequest{Id: e.tenant, Settings: labels(settings...)}))
	e.update(&pb.UpdateTenantRequest{Plan: &e.tenant})
	return e
}

// update changes the tenant's settings, and waits until they apply.
func (e *errand) update(settings *pb.UpdateTenantRequest) {
	settings.Id = e.tenant
	e.must(ensure(e.ctx, e.api.tenants.UpdateTenant, settings))
	e.sleep(pollEvery)
}

// problem returns the problem of a kind that mentions the name, or nil.
func (e *errand) problem(kind pb.ProblemKind, name string) *pb.Problem {
	request := &pb.ListProblemsRequest{Kind: kind}
	problems := got(ask(e.ctx, e.api.incidents.ListProblems, request)).or(e).GetProblems()
	i := slices.IndexFunc(problems, func(p *pb.Problem) bool {
		return slices.Contains(namesIn(p), name)
	})
	if i < 0 {
		return nil
	}
	return problems[i]
}

// roster holds an errand's jobs by the names in their payloads, and its workers.
type roster struct {
	workers sync.WaitGroup

	mu   sync.Mutex
	jobs map[string]*job
}
