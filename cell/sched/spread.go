package sched

// ShortOfFloor reports whether large tenants hold a greater part of a worker's slots than of its
// peers'. Their long jobs should then go to a peer, or the floor would gather on a few workers and
// be gone when those stop.
func (qy Query) ShortOfFloor(offer OfferID, classes [2]bool, w Worker) bool {
	c := qy.s.workerPoolOf(offer, classes)
	if c == nil || c.occupied.large == 0 || c.occupied.long == 0 {
		return false
	}
	return c.byWorker[w].large*c.slots > c.occupied.large*w.Slots
}
