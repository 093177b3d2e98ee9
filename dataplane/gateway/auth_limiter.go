package gateway

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"github.com/fairlead/fairlead/dataplane/internal/limit"
)

const (
	// BadKeysRateDefault is the number of invalid API keys per second that one address may send
	// before it is throttled. It is more than a few clients with a revoked key send.
	BadKeysRateDefault = 10
	// badKeysBurst is the burst, in seconds of the rate.
	badKeysBurst = 10
	// badKeyDelay is the delay of a throttled response. It slows retry loops and defeats guessing.
	badKeyDelay = time.Second
	// Beyond these numbers of delayed responses, a request is rejected immediately with
	// resource_exhausted.
	badKeysDelayedMax        = 1000
	badKeysDelayedPerAddress = 50
	// authAddressesMax limits the tracked addresses, each of which is kept for at least a minute.
	authAddressesMax = 100_000

	// LimitBadKeys names the limit in rejections and logs.
	LimitBadKeys = "bad_keys_per_address_rate"
)

// authLimiter throttles addresses that send invalid API keys. Valid keys are never delayed, so
// clients that share a proxy with an attacker are unaffected.
type authLimiter struct {
	rate int64 // per second

	mu      sync.Mutex
	buckets limit.Buckets[netip.Addr]
	delayed limit.Counts[netip.Addr]
}

// throttle counts an invalid key from an address, and delays the caller if the address is over its
// rate. It returns false if the address is over its rate and the caller cannot be delayed.
func (s *authLimiter) throttle(ctx context.Context, from netip.Addr) bool {
	over, delay := s.charge(time.Now(), from)
	if !delay {
		return !over
	}
	limit.Sleep(ctx, badKeyDelay)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.delayed.Add(from, -1)
	return true
}

// charge reports whether the address is over its rate, and whether the request now counts as
// delayed.
func (s *authLimiter) charge(now time.Time, from netip.Addr) (over, delay bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.buckets.Sweep(now)
	if !s.buckets.Has(from) && s.buckets.Len() >= authAddressesMax {
		return true, false
	}
	over = s.buckets.Take(now, from, 1, s.rate, badKeysBurst*s.rate) > 0
	delay = over && s.delayed.Total() < badKeysDelayedMax &&
		s.delayed.TryAdd(from, badKeysDelayedPerAddress)
	return over, delay
}
