// Package dispatch posts a cell's due webhooks while its replica leads. They take no slot and bypass
// the scheduler, so a slow receiver uses up only its own concurrency limit. Only the outcome of a
// post is logged, so a post that a crash or a migration interrupts is repeated.
package dispatch

import (
	"cmp"
	"context"
	"maps"
	"sync"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/budget"
	"github.com/fairlead/fairlead/cell/callback"
	"github.com/fairlead/fairlead/cell/cellserver/internal/fairqueue"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/leader"
	"github.com/fairlead/fairlead/cell/replica"
)

// Config configures a [Dispatcher].
type Config struct {
	Post callback.Config
	// These limit the posts in flight to one receiver of a tenant, for a tenant, and for the cell.
	ReceiverPostsMax, TenantPostsMax, PostsMax int
}

// Dispatcher posts the webhooks of one replica.
type Dispatcher struct {
	cfg     Config
	replica *replica.Replica
	wake    chan struct{} // capacity 1
}

// New returns a dispatcher that does nothing until it runs.
func New(r *replica.Replica, cfg Config) *Dispatcher {
	return &Dispatcher{cfg: cfg, replica: r, wake: make(chan struct{}, 1)}
}

// Wake tells the dispatcher that webhooks are due. It does not block.
func (d *Dispatcher) Wake() {
	select {
	case d.wake <- struct{}{}:
	default:
	}
}

// session is the dispatcher's state during one term of leadership. One goroutine owns it, and
// starts another for each post.
type session struct {
	*Dispatcher

	busy      map[cell.JobID]struct{}
	shares    map[fairqueue.Owner]int
	tenants   map[cell.TenantID]int
	receivers map[receiver]int
	endpoints map[receiver]int
	throttles map[receiver]*budget.Throttle // by endpoint
	resumes   cell.Instant                  // when a throttled post is next due, or 0
	slow      map[cell.TenantID]time.Time   // when the last slow post ended
	swept     time.Time
}

// receiver is a tenant's host or endpoint.
type receiver struct {
	tenant cell.TenantID
	name   string
}

// delivery is a post in flight.
type delivery struct {
	callback.Post

	job          cell.JobID
	attempt      int32
	to, endpoint receiver
	of           fairqueue.Owner
	began        cell.Instant
	took         time.Duration
	pause        time.Duration // that the endpoint asked for by throttling the post
	accepted     bool
}

const (
	// A post that takes slowPost marks its tenant as slow, for slowMemory or until its next fast
	// post. slowMemory exceeds the longest delay between two attempts.
	slowPost   = time.Second
	slowMemory = 2 * time.Hour
	// A receiver may have endpointsPerReceiver times the posts in flight that one endpoint may, so
	// that a hanging path does not block the others.
	endpointsPerReceiver = 2
	// dispatchPause is the minimum interval between fruitless scans. Every entry requests a scan
	// while a slow receiver has a backlog.
	dispatchPause = 10 * time.Millisecond
	// dispatchInterval is the interval between unrequested scans while webhooks are due.
	dispatchInterval = 200 * time.Millisecond
)

// Run posts due webhooks until ctx is done, which also cancels the posts in flight.
func (d *Dispatcher) Run(ctx context.Context) {
	s := &session{
		Dispatcher: d, busy: map[cell.JobID]struct{}{},
		tenants: map[cell.TenantID]int{}, receivers: map[receiver]int{},
		shares: map[fairqueue.Owner]int{}, slow: map[cell.TenantID]time.Time{},
		endpoints: map[receiver]int{}, throttles: map[receiver]*budget.Throttle{},
	}
	poster := callback.New(s.cfg.Post)
	defer poster.Close()

	var posts sync.WaitGroup
	defer posts.Wait()
	finished := make(chan *delivery, s.cfg.PostsMax)
	for ctx.Err() == nil {
		for len(finished) > 0 {
			s.finish(<-finished)
		}

		picked, lanes := s.pick()
		for _, d := range picked {
			posts.Go(func() {
				s.deliver(ctx, poster, d)
				finished <- d
			})
		}

		if rest := fairqueue.ScanPause(lanes); rest > 0 {
			select {
			case <-time.After(rest):
			case <-ctx.Done():
			}
		}
		s.wait(ctx, finished, lanes > 0)
	}
}

// wait returns when a webhook may be ready to start, or ctx is done.
func (s *session) wait(ctx context.Context, finished <-chan *delivery, due bool) {
	var rested, again <-chan time.Time
	asked := s.wake
	if due {
		next := dispatchInterval
		if s.resumes != 0 {
			next = min(next, max(dispatchPause, s.resumes.Sub(s.replica.Now())))
		}
		asked, rested, again = nil, time.After(dispatchPause), time.After(next)
	}

	for {
		select {
		case <-rested:
			asked = s.wake
			continue
		case d := <-finished:
			s.finish(d)
		case <-asked:
		case <-again:
		case <-ctx.Done():
		}
		return
	}
}

// pick starts as many webhooks as the concurrency limits allow. Organizations take turns, and so do
// the lanes of each. It also returns the number of lanes with due webhooks.
func (s *session) pick() (picked []*delivery, lanes int) {
	return replica.Query2(s.replica, s.pickDue)
}

func (s *session) pickDue(v replica.View) (picked []*delivery, lanes int) {
	s.resumes = 0
	var queue fairqueue.Queue
	var again []*engine.Lane // queued after the tenants that are not demanding
	for l := range v.State.PostingLanes {
		lanes++
		_, paused := l.Tenant.Policy.Pauses.Of(l.ID.Class, engine.CallbackOperation)
		switch of := fairqueue.OwnerOf(l); {
		case paused || l.Mode != cell.ModeOpen || !s.hasCapacity(of, l.ID.Tenant):
		case s.demanding(l.ID.Tenant):
			again = append(again, l)
		default:
			queue.Push(of, l.ID)
		}
	}

	for _, l := range again {
		queue.Push(fairqueue.OwnerOf(l), l.ID)
	}

	for len(s.busy) < s.cfg.PostsMax {
		of, id, ok := queue.Pop(func(fairqueue.Owner) bool { return true })
		if !ok {
			break
		}
		if !s.hasCapacity(of, id.Tenant) {
			continue
		}

		if d := s.take(of, v.State.Lane(id)); d != nil {
			picked = append(picked, d)
			queue.Push(of, id)
		}
	}
	return picked, lanes
}

// take starts one of the lane's webhooks, or returns nil if all due ones go to receivers that are
// busy or throttled.
func (s *session) take(of fairqueue.Owner, l *engine.Lane) (d *delivery) {
	now := s.replica.Now()
	full := func(host string) bool {
		inFlight := s.receivers[receiver{l.ID.Tenant, host}]
		return inFlight >= endpointsPerReceiver*s.cfg.ReceiverPostsMax
	}
	l.DuePosts(full, s.isBusy, func(j *engine.Job) bool {
		hook := &j.Spec.Links.Callback
		endpoint := receiver{l.ID.Tenant, hook.Endpoint()}
		if s.endpoints[endpoint] >= s.cfg.ReceiverPostsMax {
			return true
		}

		if t := s.throttles[endpoint]; t != nil {
			if due := t.Due(j.ID, j.Attempt > 0); due > now {
				s.resumes = min(cmp.Or(s.resumes, due), due)
				return true
			}
			t.Start(now, j.ID, j.Attempt > 0)
		}

		d = &delivery{
			job: j.ID, attempt: j.Attempt, to: receiver{l.ID.Tenant, hook.Receiver()},
			endpoint: endpoint, of: of, began: now,
			ID: j.ID.String(), URL: hook.URL, Secret: hook.Secret,
			Authorization: hook.Authorization, SecondSecret: hook.SecondSecret,
			Body: j.Spec.Content.Parts().Payload.Data,
		}
		s.count(d, 1)
		return false
	})
	return d
}

// throttle tells the endpoint's throttle about a post's outcome, and forgets a few idle throttles.
func (s *session) throttle(d *delivery) {
	now, checked := s.replica.Now(), 0
	for endpoint, t := range s.throttles { // in random order
		if t.Idle(now) {
			delete(s.throttles, endpoint)
		}
		checked++
		if checked == 4 {
			break
		}
	}

	a := budget.Attempt{Job: d.job, Began: d.began, Retries: d.attempt, NeverPolls: true}
	if t := s.throttles[d.endpoint]; t != nil && d.accepted {
		t.Succeed(now, a)
	}
	if d.pause == 0 {
		return
	}
	if s.throttles[d.endpoint] == nil {
		s.throttles[d.endpoint] = &budget.Throttle{}
	}
	s.throttles[d.endpoint].Reject(now, a, d.pause, true)
}

// demanding reports whether a tenant has a post in flight, or its last post was slow.
func (s *session) demanding(tenant cell.TenantID) bool {
	_, slow := s.slow[tenant]
	return slow || s.tenants[tenant] > 0
}

// hasCapacity lets an organization have only as many posts in flight as the cell still has free, so
// that it never takes the last ones, however many tenants it has. Demanding tenants stop at half of
// that, and at half of the cell's limit, which also leaves capacity for the other tenants of their
// organization.
func (s *session) hasCapacity(of fairqueue.Owner, tenant cell.TenantID) bool {
	held, free := s.shares[of], s.cfg.PostsMax-len(s.busy)
	if of.Organization == "" {
		held = 0 // the tenant's own limit applies
	}
	if !s.demanding(tenant) {
		return held < free
	}
	return s.tenants[tenant] < s.cfg.TenantPostsMax && 2*held < free && free > s.cfg.PostsMax/2
}

// finish ends a post and remembers whether it was slow.
func (s *session) finish(d *delivery) {
	s.count(d, -1)
	s.throttle(d)
	now := time.Now()
	s.slow[d.to.tenant] = now
	if d.took < slowPost {
		delete(s.slow, d.to.tenant)
	}
	if now.Sub(s.swept) > slowMemory {
		s.swept = now
		maps.DeleteFunc(s.slow, func(_ cell.TenantID, at time.Time) bool { return now.Sub(at) > slowMemory })
	}
}

func (s *session) isBusy(j *engine.Job) bool {
	_, busy := s.busy[j.ID]
	return busy
}

// count adds a post to the in-flight counts, or removes it if n is -1.
func (s *session) count(d *delivery, n int) {
	s.busy[d.job] = struct{}{}
	if n < 0 {
		delete(s.busy, d.job)
	}
	fairqueue.AddCount(s.shares, d.of, n)
	fairqueue.AddCount(s.tenants, d.to.tenant, n)
	fairqueue.AddCount(s.receivers, d.to, n)
	fairqueue.AddCount(s.endpoints, d.endpoint, n)
}

// deliver makes one post and logs its outcome.
func (s *session) deliver(ctx context.Context, poster *callback.Poster, d *delivery) {
	began := time.Now()
	o := poster.Post(ctx, d.Post)
	d.took, d.accepted = time.Since(began), o.Error == ""
	if o.Throttled {
		d.pause = o.RetryAfter
	}
	if ctx.Err() != nil {
		return // the receiver is not at fault, and the next leader posts it again
	}

	link := &leader.Link{
		Tenant: d.to.tenant, Fatal: o.Fatal, Throttled: o.Throttled, Delay: o.RetryAfter,
		Post: &engine.PostFact{ID: d.job, Attempt: d.attempt, Error: o.Error, Ran: d.took},
	}
	if s.replica.Do(ctx, &leader.Call{Link: link}) == nil {
		return
	}

	// The webhook is still due. Wait, so that its receiver is not flooded while the log is
	// unavailable.
	select {
	case <-time.After(time.Second):
	case <-ctx.Done():
	}
}
