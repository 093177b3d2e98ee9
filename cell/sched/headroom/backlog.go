package headroom

// Size says how a tenant's jobs in one class compare with the slots that can run them.
type Size uint8

// The sizes, in increasing order.
const (
	NoBacklog  Size = iota // up to [QuietJobs] jobs
	SmallBurst             // up to one job per slot
	SmallFlood             // under two jobs per slot
	LargeFlood             // more; its tenant is large, and no slots are held for it
)

// Backlog follows a tenant's jobs in one class until its queue is empty. The zero value is no
// backlog.
type Backlog struct {
	peak int64
	// deep is set once more than QuietJobs have waited. The backlog then lasts until the queue is
	// empty, so that the last jobs of many floods do not take the headroom.
	deep bool
}

// Observe begins, extends or ends the backlog.
func (b *Backlog) Observe(waiting, running int64) {
	jobs := waiting + running
	if waiting == 0 || !b.deep && jobs <= QuietJobs {
		*b = Backlog{}
		return
	}

	b.peak = max(b.peak, jobs)
	b.deep = b.deep || waiting > QuietJobs
}

// Peak returns the value of [Tenant.Peak].
func (b *Backlog) Peak() int64 { return b.peak }

// Deep reports whether the backlog lasts until the queue is empty.
func (b *Backlog) Deep() bool { return b.deep }

// Size returns the backlog's size on some slots. A tenant of weight zero has no share, so any
// backlog of its jobs is a large flood.
func (b *Backlog) Size(slots int64, weightless bool) Size {
	switch peak := b.Peak(); {
	case peak == 0:
		return NoBacklog
	case weightless || IsLargeFlood(peak, slots):
		return LargeFlood
	case IsFlood(peak, slots):
		return SmallFlood
	}
	return SmallBurst
}
