package limit

import (
	"maps"
	"time"
)

// sweepEvery is how often drained buckets are dropped.
const sweepEvery = time.Minute

// Buckets limits the rate of each key with a token bucket. A bucket's level is the number of tokens
// used, so an idle key needs no entry. Rates are in tokens per second, and may differ by key and
// change between calls. The zero value is ready to use. It is not safe for concurrent use.
type Buckets[K comparable] struct {
	buckets map[K]bucket
	swept   time.Time
}

type bucket struct {
	level float64
	at    time.Time // when level was measured
	rate  int64     // the key's latest rate, which Sweep drains it at
}

func (b bucket) drain(now time.Time, rate int64) float64 {
	return max(0, b.level-max(0, now.Sub(b.at).Seconds())*float64(rate))
}

// Take charges cost to the key and returns 0. If the key has used its burst, Take charges nothing
// and returns the time until it would succeed. A single charge may overshoot the burst, and later
// calls wait for the excess to drain.
func (b *Buckets[K]) Take(now time.Time, key K, cost, rate, burst int64) time.Duration {
	b.Sweep(now)
	old := b.buckets[key]
	level := old.drain(now, rate)
	if over := level - float64(burst); over >= 0 {
		b.Set(old.at, key, old.level, rate)
		return time.Duration((over + 1) / float64(rate) * float64(time.Second))
	}
	b.Set(now, key, level+float64(cost), rate)
	return 0
}

// Level returns the tokens that the key has used and not yet regained.
func (b *Buckets[K]) Level(now time.Time, key K, rate int64) float64 {
	return b.buckets[key].drain(now, rate)
}

// Set replaces the key's level, regardless of its burst.
func (b *Buckets[K]) Set(now time.Time, key K, level float64, rate int64) {
	if b.buckets == nil {
		b.buckets = map[K]bucket{}
	}
	b.buckets[key] = bucket{level: level, at: now, rate: rate}
}

// Sweep drops the buckets that have drained, each at its own rate. It runs at most once a minute
// and reports whether it ran. Take calls it, so only buckets that fall out of use need the call.
func (b *Buckets[K]) Sweep(now time.Time) bool {
	if now.Sub(b.swept) <= sweepEvery {
		return false
	}
	b.swept = now
	maps.DeleteFunc(b.buckets, func(_ K, x bucket) bool { return x.drain(now, x.rate) == 0 })
	return true
}

// Forget drops the buckets of the keys for which gone returns true.
func (b *Buckets[K]) Forget(gone func(K) bool) {
	maps.DeleteFunc(b.buckets, func(key K, _ bucket) bool { return gone(key) })
}

// Has reports whether the key has a bucket.
func (b *Buckets[K]) Has(key K) bool {
	_, ok := b.buckets[key]
	return ok
}

// Len returns the number of buckets.
func (b *Buckets[K]) Len() int { return len(b.buckets) }
