package measure

// PinnedOffer is the pinned workers that offer the same operations.
type PinnedOffer struct {
	Bit uint64 // as in an Offer
	// Slots and Idle count only the workers that take every job of those operations. One that is
	// kept to a class or a group cannot stand in for a floating worker.
	Slots, Idle int64
}

// FloatingLoad is the part of an OperationLoad that pinned workers leave to the floating ones.
type FloatingLoad struct {
	Running, Wanted, WithBacklog float64
}

// deductPinned sets the floating loads.
func (r *Round) deductPinned() {
	if len(r.cell.Pinned) == 0 {
		return
	}

	offered := make([][]*FloatingLoad, len(r.cell.Pinned))
	for i := range r.loads {
		l := &r.loads[i]
		floating := &FloatingLoad{float64(l.Running), l.Wanted, l.Wanted + l.Backlog}
		if r.fleet.missingLabels(l.Operation) != nil {
			*floating = FloatingLoad{} // no floating worker may run it
		}

		for k, p := range r.cell.Pinned {
			if p.Bit&l.offers != 0 {
				l.Floating, offered[k] = floating, append(offered[k], floating)
			}
		}
	}

	// The running jobs are deducted one by one. If any stayed, the floating workers would seem to
	// run more jobs than they have slots, and a flood would add workers without end.
	weight := float64(r.cell.RunningTotal) / float64(max(1, len(r.cell.Running)))
	for _, j := range r.cell.Running {
		if l := loadOf(r.loads, j.Operation); j.Pinned && l != nil && l.Floating != nil {
			l.Floating.Running = max(0, l.Floating.Running-weight)
		}
	}

	for k, p := range r.cell.Pinned {
		deduct(offered[k], p.Idle, func(l *FloatingLoad) *float64 { return &l.Running })
		deduct(offered[k], p.Slots, func(l *FloatingLoad) *float64 { return &l.Wanted })
		deduct(offered[k], p.Slots, func(l *FloatingLoad) *float64 { return &l.WithBacklog })
	}
}

// deduct takes some slots from one figure of the loads, in proportion to its values.
func deduct(loads []*FloatingLoad, slots int64, figure func(*FloatingLoad) *float64) {
	var total float64
	for _, l := range loads {
		total += *figure(l)
	}

	for _, l := range loads {
		*figure(l) *= max(0, 1-float64(slots)/max(total, idleSlots))
	}
}
