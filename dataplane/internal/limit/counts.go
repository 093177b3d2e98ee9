package limit

// Counts tracks how much of a resource each key holds, such as requests in flight or buffered
// bytes. A key that holds nothing takes no memory. The zero value is ready to use. It is not safe
// for concurrent use.
type Counts[K comparable] struct {
	held  map[K]int64
	total int64
}

// Add adds n to the key's count. A negative n releases.
func (c *Counts[K]) Add(key K, n int64) {
	if c.held == nil {
		c.held = map[K]int64{}
	}
	c.total += n
	c.held[key] += n
	if c.held[key] == 0 {
		delete(c.held, key)
	}
}

// TryAdd adds one to the key's count and returns true, unless the count has reached bound.
func (c *Counts[K]) TryAdd(key K, bound int64) bool {
	if c.held[key] >= bound {
		return false
	}
	c.Add(key, 1)
	return true
}

// Of returns the key's count.
func (c *Counts[K]) Of(key K) int64 { return c.held[key] }

// Total returns the sum of all counts.
func (c *Counts[K]) Total() int64 { return c.total }

// Len returns the number of keys that hold anything.
func (c *Counts[K]) Len() int { return len(c.held) }
