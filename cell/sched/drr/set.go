package drr

// offer holds the wheels of one offer set. Flows of weight zero have their own wheel, which is
// served when the main one is empty.
type offer[T any] struct {
	generation uint32 // odd while open; identifies accounts from before a close
	idleSeen   int64  // the shared idle time already applied
	main       wheel[T]
	zero       wheel[T]
}

func (o *offer[T]) open() bool { return o.generation&1 == 1 }

// wheel returns the wheel that flows of the weight belong to.
func (o *offer[T]) wheel(weight Weight) *wheel[T] {
	if weight > 0 {
		return &o.main
	}
	return &o.zero
}

func (o *offer[T]) waiting() int { return o.main.active + o.zero.active }

// addIdle advances the rounds of empty wheels by idle time.
func (o *offer[T]) addIdle(time, quantum int64) {
	o.main.addIdle(time, quantum)
	if o.main.active == 0 {
		o.zero.addIdle(time, quantum)
	}
}

// elapse applies shared idle time, given the total so far. It runs before any other operation on
// the set, so each wheel has been continuously empty or non-empty since the last call.
func (o *offer[T]) elapse(passed, quantum int64) {
	if passed != o.idleSeen {
		o.addIdle(passed-o.idleSeen, quantum)
		o.idleSeen = passed
	}
}
