package leader

import (
	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched"
)

// pollTable holds the polls that are waiting for jobs.
type pollTable struct {
	core     *core
	sessions *sessionTable
	leases   *leaseTable

	platform pollList // of the cell's own workers
	private  pollList // of tenants' workers
}

func (pt *pollTable) of(s *session) *pollList {
	if s.private() {
		return &pt.private
	}
	return &pt.platform
}

func (pt *pollTable) push(c *Call) {
	pt.of(c.session).push(c)
	if c.session.private() {
		pt.core.privatePolls.add(c, pt.core.sched.Query())
	}
}

func (pt *pollTable) remove(c *Call) {
	pt.of(c.session).remove(c)
	if c.session.private() {
		pt.core.privatePolls.remove(c)
	}
}

// close ends a poll without jobs.
func (pt *pollTable) close(c *Call) {
	pt.remove(c)
	c.session.poll = nil
	pt.sessions.setAsking(c.session, false)
	pt.finish(c)
}

// closeDue ends the polls whose time is over or whose callers are gone.
func (pt *pollTable) closeDue(polls *pollList) {
	now := pt.core.draft.now
	if polls.due == 0 || polls.due > now {
		return
	}

	polls.due = 0
	var next *Call
	for c := polls.first; c != nil; c = next {
		next = c.next
		switch p := c.Poll; {
		case p.abandoned:
			pt.close(c)
		case p.Until <= now && !pt.sessions.early(c.session):
			c.session.pulse.unheard += now.Sub(c.session.seen)
			c.session.seen = now
			pt.close(c)
		default:
			polls.hurry(p.Until)
		}
	}
}

// closeGranted takes the polls that got a job off their lists. The entry will answer them.
func (pt *pollTable) closeGranted() {
	for _, c := range pt.core.draft.answer {
		pt.remove(c)
		c.session.poll = nil
	}
}

// abandon implements [Leader.Abandon].
func (pt *pollTable) abandon(c *Call) {
	if c.Poll == nil || c.Poll.abandoned {
		return
	}

	c.Poll.abandoned = true
	if c.done {
		pt.leases.undelivered(c.Poll, pt.core.last)
	} else if c.session != nil {
		pt.of(c.session).hurry(pt.core.last)
	}
}

// finish hands a poll back to its owner, and takes back its grants if the caller has gone.
func (pt *pollTable) finish(c *Call) {
	if !c.done && c.Poll.abandoned {
		pt.leases.undelivered(c.Poll, pt.core.draft.now)
	}
	pt.core.finish(c)
}

// pollList is a linked list of open polls in arrival order.
type pollList struct {
	first, last *Call
	due         cell.Instant // no poll ends earlier; 0 if there is none
	// count holds the number of polls per offer, and offers has a bit for each nonzero count. All
	// tenant-owned workers share one offer.
	count  [sched.OffersMax]int32
	offers uint64
}

func (p *pollList) push(c *Call) {
	c.offer = c.session.offer
	p.count[c.offer]++
	if p.count[c.offer] == 1 {
		p.offers |= 1 << c.offer
	}

	c.prev, c.next = p.last, nil
	if p.last != nil {
		p.last.next = c
	} else {
		p.first = c
	}

	p.last = c
	p.hurry(c.Poll.Until)
}

func (p *pollList) remove(c *Call) {
	if c.prev != nil {
		c.prev.next = c.next
	} else if p.first == c {
		p.first = c.next
	} else {
		return // it is in no list
	}

	if c.next != nil {
		c.next.prev = c.prev
	} else {
		p.last = c.prev
	}

	c.prev, c.next = nil, nil
	p.count[c.offer]--
	if p.count[c.offer] == 0 {
		p.offers &^= 1 << c.offer
	}
}

// hurry records that a poll ends at the given time.
func (p *pollList) hurry(at cell.Instant) {
	if p.due == 0 || at < p.due {
		p.due = at
	}
}
