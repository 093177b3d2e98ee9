package cellserver

import (
	"context"
	"sync"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/callback"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/leader"
)

// courier posts the callbacks that are due while this server leads. They take no slot and pass no
// scheduler, so a slow receiver holds nothing but its own places here. Only the outcome of a post is
// logged: one that a crash or a move cuts off is made again.
//
// One goroutine uses it, and starts one more for each post.
type courier struct {
	server    *Server
	cfg       *LinkConfig
	busy      map[cell.JobID]struct{}
	tenants   map[cell.TenantID]int
	receivers map[receiver]int
}

type receiver struct {
	tenant cell.TenantID
	host   string
}

// delivery is a post under way.
type delivery struct {
	callback.Post

	job     cell.JobID
	attempt int32
	to      receiver
}

const (
	// courierSteps bounds the lanes and receivers that one look passes while it holds the cell's lock.
	// Each look begins elsewhere.
	courierSteps = 256
	// courierRest is the least time between looks that find nothing: every entry asks for one while a
	// slow receiver has a queue.
	courierRest = 10 * time.Millisecond
	// courierAgain is how soon it looks again unasked while callbacks are due.
	courierAgain = 200 * time.Millisecond
)

// postCallbacks runs until ctx ends, and its posts with it.
func (s *Server) postCallbacks(ctx context.Context) {
	c := &courier{
		server: s, cfg: &s.cfg.Links, busy: map[cell.JobID]struct{}{},
		tenants: map[cell.TenantID]int{}, receivers: map[receiver]int{},
	}
	poster := callback.New(c.cfg.Post)
	defer poster.Close()
	var posts sync.WaitGroup
	defer posts.Wait()
	over := make(chan *delivery, c.cfg.PostsMax)
	for ctx.Err() == nil {
		for len(over) > 0 {
			c.count(<-over, -1)
		}
		picked, due := c.pick()
		for _, d := range picked {
			posts.Go(func() {
				s.deliver(ctx, poster, d)
				over <- d
			})
		}
		if len(picked) == 0 {
			c.wait(ctx, over, due)
		}
	}
}

// wait returns when there may be something to pick, or ctx has ended.
func (c *courier) wait(ctx context.Context, over <-chan *delivery, due bool) {
	var rested, again <-chan time.Time
	asked := c.server.posts
	if due {
		asked, rested, again = nil, time.After(courierRest), time.After(courierAgain)
	}
	for {
		select {
		case <-rested:
			asked = c.server.posts
			continue
		case d := <-over:
			c.count(d, -1)
		case <-asked:
		case <-again:
		case <-ctx.Done():
		}
		return
	}
}

// pick takes at most one callback of each lane, so that lanes take turns. It also reports whether
// any are due.
func (c *courier) pick() (picked []*delivery, due bool) {
	s := c.server
	s.mu.RLock()
	defer s.mu.RUnlock()
	steps := 0
	for l := range s.state.PostingLanes {
		if steps++; steps > courierSteps {
			break
		}
		_, paused := l.Tenant.Policy.Pauses.Of(l.ID.Class, engine.CallbackOperation)
		if paused || l.Mode != cell.ModeOpen || !c.hasRoom(l.ID.Tenant) {
			continue
		}
		l.DuePosts(c.isBusy, func(j *engine.Job) bool {
			steps++ // of receivers that are passed by there are no more than the tenant has posts
			if j == nil {
				return true
			}
			tell := &j.Spec.Links.Callback
			to := receiver{l.ID.Tenant, tell.Receiver()}
			if c.receivers[to] >= c.cfg.ReceiverPostsMax {
				return true
			}
			d := &delivery{job: j.ID, attempt: j.Attempt, to: to, Post: callback.Post{
				ID: j.ID.String(), URL: tell.URL, Secret: tell.Secret,
				Body: j.Spec.Content.Parts().Payload.Data,
			}}
			c.count(d, 1)
			picked = append(picked, d)
			return false
		})
	}
	return picked, s.state.Posting()
}

// hasRoom keeps the second half of the cell's places for tenants that have none, so that it takes
// hundreds of tenants with slow receivers to make another wait.
func (c *courier) hasRoom(tenant cell.TenantID) bool {
	if n := c.tenants[tenant]; n > 0 {
		return n < c.cfg.TenantPostsMax && len(c.busy) < c.cfg.PostsMax/2
	}
	return len(c.busy) < c.cfg.PostsMax
}

func (c *courier) isBusy(j *engine.Job) bool {
	_, busy := c.busy[j.ID]
	return busy
}

// count adds a post to those under way, or takes it off for n of -1.
func (c *courier) count(d *delivery, n int) {
	if c.busy[d.job] = struct{}{}; n < 0 {
		delete(c.busy, d.job)
	}
	if c.tenants[d.to.tenant] += n; c.tenants[d.to.tenant] == 0 {
		delete(c.tenants, d.to.tenant)
	}
	if c.receivers[d.to] += n; c.receivers[d.to] == 0 {
		delete(c.receivers, d.to)
	}
}

// deliver makes one post, and logs what came of it.
func (s *Server) deliver(ctx context.Context, poster *callback.Poster, d *delivery) {
	o := poster.Post(ctx, d.Post)
	if ctx.Err() != nil {
		return // the receiver is not to blame, and the next leader posts it again
	}
	x := &leader.Link{
		Tenant: d.to.tenant, Fatal: o.Fatal, Delay: o.RetryAfter,
		Post: &engine.PostFact{ID: d.job, Attempt: d.attempt, Error: o.Error},
	}
	if s.do(ctx, &leader.Call{Link: x}) == nil {
		return
	}
	// The callback is still due. While the log takes nothing, its receiver must not be flooded.
	select {
	case <-time.After(time.Second):
	case <-ctx.Done():
	}
}
