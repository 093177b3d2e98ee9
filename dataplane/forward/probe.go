package forward

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/fairlead/fairlead/dataplane/gateway"
)

const (
	// probeTimeout limits one probe. Half of ProbeSilence applies if that is shorter.
	probeTimeout = time.Second
	// probeLinger is how long probing continues after the last request, so that the next request
	// finds a known leader.
	probeLinger = 10 * time.Second
	// While the leader is not in doubt, followers are probed only in every followersEvery-th round.
	followersEvery = 5
	// unansweredMin is the number of consecutive failed probes that an agent needs to count as
	// silent. One failure is not enough, because a pause of this process causes one too.
	unansweredMin = 2
	// statusBytesMax limits a probe's response.
	statusBytesMax = 16 << 10
)

// The causes with which the forwarder cancels a request in flight.
var (
	errSuperseded   = errors.New("gateway: another agent is the leader in a later term")
	errUnresponsive = errors.New("gateway: the agent does not respond to probes")
)

// probeLocked starts probing, unless it is running.
func (u *upstream) probeLocked(ctx context.Context) {
	if u.probing {
		return
	}
	u.probing = true
	for _, r := range u.replicas { // old observations are meaningless
		r.silentSince, r.unanswered = time.Time{}, 0
	}
	u.f.spawn(ctx, u.watch)
}

// watch probes the replicas until the upstream has been idle for a while or the forwarder is
// closed.
func (u *upstream) watch(ctx context.Context) {
	var probes sync.WaitGroup
	defer probes.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	tick := time.NewTicker(u.f.cfg.ProbeEvery)
	defer tick.Stop()
	for n := 0; ; n++ {
		for _, r := range u.due(n) {
			probes.Go(func() { u.probe(ctx, r) })
		}

		select {
		case <-u.f.done:
			u.mu.Lock()
			u.probing = false
			u.mu.Unlock()
			return
		case <-tick.C:
		}

		if !u.cancelStale(time.Now()) {
			return
		}
	}
}

// due returns the replicas to probe in round n: the leader and any replica with requests, and all
// others periodically or when the leader is in doubt.
func (u *upstream) due(n int) []*replica {
	now := time.Now()
	u.mu.Lock()
	defer u.mu.Unlock()

	u.syncLocked()
	l := u.replicaLocked(u.leader)
	doubt := l == nil || !l.status.Leader || l.unanswered > 0 || u.counts.parked > 0 ||
		n%followersEvery == 0
	var out []*replica
	for _, r := range u.replicas {
		if r.probing || (!doubt && r != l && len(r.inFlight) == 0) {
			continue
		}
		r.probing = true
		if r.silentSince.IsZero() {
			r.silentSince = now
		}
		out = append(out, r)
	}
	return out
}

// probe asks r whether it is the leader.
func (u *upstream) probe(ctx context.Context, r *replica) {
	limited, cancel := context.WithTimeout(ctx,
		min(probeTimeout, u.f.cfg.ProbeSilence/unansweredMin))
	defer cancel()

	status, err := fetchStatus(limited, r)
	now := time.Now()
	u.mu.Lock()
	defer u.mu.Unlock()

	r.probing = false
	r.certificate = certificateFault(err, r.Name)
	r.refused = errors.Is(err, syscall.ECONNREFUSED)
	if err != nil {
		r.unanswered++
		return
	}

	r.status, r.statusAt, r.silentSince, r.unanswered = status, now, time.Time{}, 0
	r.failures, r.backoffUntil = 0, time.Time{}
	u.observeLocked(r)
	u.syncStreamLocked(ctx, r)
}

// certificateFault describes an expired certificate if that caused err, and otherwise returns "".
// Without it, the failure would look like a missing leader.
func certificateFault(err error, agent string) string {
	invalid, ok := errors.AsType[x509.CertificateInvalidError](err)
	_, shown := errors.AsType[*tls.CertificateVerificationError](err)
	switch {
	case ok && invalid.Reason == x509.Expired && shown:
		return "the certificate of " + agent + " has expired, and its operator must replace it"
	// The peer's alert has no exported type
	case ok && invalid.Reason == x509.Expired, err != nil &&
		strings.Contains(err.Error(), "tls: expired certificate"):
		return "the certificate of this gateway has expired, and its operator must replace it"
	default:
		return ""
	}
}

func fetchStatus(ctx context.Context, r *replica) (s gateway.LeaderStatus, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet,
		(&url.URL{Scheme: "https", Host: r.Address, Path: gateway.PathLeader}).String(),
		http.NoBody)
	if err != nil {
		return s, err
	}

	resp, err := r.probes.RoundTrip(req)
	if err != nil {
		return s, err
	}
	defer func() { _ = resp.Body.Close() }() // fully read

	data, err := io.ReadAll(io.LimitReader(resp.Body, statusBytesMax))
	if err != nil {
		return s, err
	}
	if resp.StatusCode != http.StatusOK {
		return s, fmt.Errorf("gateway: %s responded to a probe with %s", r.Name, resp.Status)
	}
	if err := json.Unmarshal(data, &s); err != nil {
		return s, err
	}
	if s.Name != r.Name {
		return s, fmt.Errorf("gateway: the agent at %s is %.40q, not %s", r.Address, s.Name, r.Name)
	}
	return s, nil
}

// observeLocked updates the known leader from r's latest status.
func (u *upstream) observeLocked(r *replica) {
	s := r.status
	if !s.Leader {
		if u.leader != r.Name {
			return
		}
		u.leader = ""
		if h := u.replicaLocked(s.LeaderName); h != nil && h != r {
			u.leader = s.LeaderName
			u.wakeLocked()
		}
		return
	}

	for tracked := range r.inFlight {
		if tracked.term == 0 { // the call began before the replica's first probe
			tracked.term = s.Term
		}
	}

	if r.gone || s.Term < u.term {
		return // a deposed leader that does not know it yet
	}

	if u.leader != r.Name || u.term != s.Term {
		u.leader, u.term = r.Name, s.Term
		u.wakeLocked()
	}
}

// wakeLocked wakes the parked requests.
func (u *upstream) wakeLocked() {
	close(u.changed)
	u.changed = make(chan struct{})
}

// silentLocked reports whether r has ignored probes for long enough to count as hung or dead.
func (u *upstream) silentLocked(r *replica, now time.Time) bool {
	return !r.silentSince.IsZero() && r.unanswered >= unansweredMin &&
		now.Sub(r.silentSince) >= u.f.cfg.ProbeSilence
}

// silent reports whether the upstream has replicas, and all of them count as hung or dead.
func (u *upstream) silent() bool {
	now := time.Now()
	u.mu.Lock()
	defer u.mu.Unlock()
	mayRespond := func(r *replica) bool { return !u.silentLocked(r, now) }
	return len(u.replicas) > 0 && !slices.ContainsFunc(u.replicas, mayRespond)
}

// cancelStale cancels the requests at hung or deposed replicas. It returns false if the upstream is
// idle and probing should stop.
func (u *upstream) cancelStale(now time.Time) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, r := range u.replicas {
		if u.silentLocked(r, now) {
			if u.leader == r.Name {
				u.leader = ""
				u.wakeLocked()
			}
			for tracked := range r.inFlight {
				tracked.cancel(errUnresponsive)
			}
			continue
		}
		u.supersedeLocked(r, now)
	}

	if u.counts.inFlight.Total() > 0 || now.Sub(u.used) < probeLinger {
		return true
	}

	u.probing = false
	for _, r := range u.replicas {
		r.retireStream()
	}
	return false
}

// supersedeLocked cancels the requests that r accepted as leader, once another agent leads in a
// later term. It waits one round first, because a healthy deposed leader responds itself and knows
// the real outcome.
func (u *upstream) supersedeLocked(r *replica, now time.Time) {
	l := u.replicaLocked(u.leader)
	if l == nil || l == r || !l.status.Leader || now.Sub(l.statusAt) > u.f.cfg.ProbeSilence {
		return
	}

	for tracked := range r.inFlight {
		switch {
		case tracked.term >= l.status.Term:
		case tracked.superseded:
			tracked.cancel(errSuperseded)
		default:
			tracked.superseded = true
		}
	}
}
