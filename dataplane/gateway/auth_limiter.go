package gateway

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"github.com/fairlead/fairlead/cell/lib/sleep"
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
func (l *authLimiter) throttle(ctx context.Context, from netip.Addr) bool {
	over, delay := l.charge(time.Now(), from)
	if !delay {
		return !over
	}
	_ = sleep.For(ctx, badKeyDelay)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.delayed.Add(from, -1)
	return true
}

// charge reports whether the address is over its rate, and whether the request now counts as
// delayed.
func (l *authLimiter) charge(now time.Time, from netip.Addr) (over, delay bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.buckets.Sweep(now)
	if !l.buckets.Has(from) && l.buckets.Len() >= authAddressesMax {
		return true, false
	}
	over = l.buckets.Take(now, from, 1, l.rate, badKeysBurst*l.rate) > 0
	delay = over && l.delayed.Total() < badKeysDelayedMax &&
		l.delayed.TryAdd(from, badKeysDelayedPerAddress)
	return over, delay
}
