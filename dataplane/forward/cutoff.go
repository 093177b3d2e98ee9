package forward

import (
	"slices"
	"strings"
	"time"

	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// This file lets callers go while the gateway is cut off, so that they can try another gateway.
//
// There may be no other, and the link may return at any moment. Requests are therefore still tried,
// and workers are given no more errors than in a cell's outage: each error lengthens their backoff,
// which could outlast a lease.

// cutOffPollMax limits a shared worker's poll at a gateway that is cut off. A poll that ended at
// once would make the worker reconnect in a tight loop.
const cutOffPollMax = time.Second

// stallMax is the silence that may still be a stall of the whole cluster, in which no gateway is
// better. Callers with few attempts outlast one only if they are parked.
const stallMax = 30 * time.Second

func (f *Forwarder) cutOff() bool { return f.cfg.CutOff != nil && f.cfg.CutOff() }

// waitsInVain reports whether c should be rejected instead of parked, so that an HTTP load balancer
// can send its retry to another gateway. Other callers move when their connection closes, and a
// quick rejection would only use up their attempts.
//
// It is parked if any of u's agents has responded within [stallMax], or refuses connections. The
// link may then work, while they are stalled, electing a leader or restarting.
func (u *upstream) waitsInVain(c *call) bool {
	ofWorker := strings.HasPrefix(c.procedure, "/"+rpc.WorkerServiceName+"/")
	if !u.f.cutOff() || !c.proxied() || ofWorker {
		return false
	}

	u.mu.Lock()
	defer u.mu.Unlock()
	reached := func(r *replica) bool {
		return r.unanswered == 0 || r.refused || time.Since(r.silentSince) < stallMax
	}
	return !slices.ContainsFunc(u.replicas, reached)
}

// proxied reports whether c came through an HTTP load balancer. A forged header affects only c.
func (c *call) proxied() bool {
	return c.plain != nil &&
		(c.plain.Header.Get("X-Forwarded-For") != "" || c.plain.Header.Get("Forwarded") != "")
}

// dismissPollsLocked ends the polls at a gateway that is cut off. They get an empty response.
func (d *dispatcher) dismissPollsLocked() {
	if !d.f.cutOff() {
		return
	}

	for _, p := range d.polls {
		if time.Since(p.began) >= cutOffPollMax {
			p.dismissed = true
			p.signal()
		}
	}
}
