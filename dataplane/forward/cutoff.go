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

func (f *Forwarder) cutOff() bool { return f.cfg.CutOff != nil && f.cfg.CutOff() }

// waitsInVain reports whether c should be rejected instead of parked. It is parked while any of u's
// agents responds, because they may be electing a leader.
func (u *upstream) waitsInVain(c *call) bool {
	if !u.f.cutOff() || strings.HasPrefix(c.procedure, "/"+rpc.WorkerServiceName+"/") {
		return false
	}

	u.mu.Lock()
	defer u.mu.Unlock()
	return !slices.ContainsFunc(u.replicas, func(r *replica) bool { return r.unanswered == 0 })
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
