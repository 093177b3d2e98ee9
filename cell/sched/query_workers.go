package sched

import "github.com/fairlead/fairlead/cell"

// Starved reports whether there is a runnable job that a live worker offers to run.
func (qy Query) Starved() bool {
	qy.s.upkeep.observe()
	return qy.s.lending.ready != [2]uint64{}
}

// Takeable returns a bitmap, by OfferID, of the live offer sets with a runnable job whose class may
// take a slot.
func (qy Query) Takeable() uint64 {
	s := qy.s
	s.upkeep.observe()
	takeable := s.dispatcher.limitable()
	for i, class := range cell.Classes() {
		for sets := (s.lending.ready[i] | s.sidelinedSets(i)) &^ takeable; sets != 0; sets &= sets - 1 {
			if set := first(sets); s.mayTake(i, set) || s.headroom.passesFanOut(class, set) {
				takeable |= 1 << set
			}
		}
	}
	return takeable &^ s.offers.opening
}

// Opening reports whether an offer set grants nothing yet because queues are still entering it.
func (qy Query) Opening(id OfferID) bool { return qy.s.offers.opening>>id&1 == 1 }

// FullOfLongJobs reports whether long jobs occupy all slots of the asking worker.
func (qy Query) FullOfLongJobs(ask Ask) bool { return qy.s.fullOfLongJobs(ask) }

// Limitable reports whether a worker may receive a job with a limit.
func (qy Query) Limitable(ask Ask) bool {
	pool := qy.s.workerPoolOf(ask.Offer, ask.Classes)
	return ask.HonorsLimit && pool != nil && pool.byWorker[ask.Worker].large > 0
}

// ShortOfFloor reports whether large tenants have taken a greater part of a worker's slots than of
// its peers'. Their long jobs should then go to a peer, or the floor would gather on a few workers
// and be gone when those stop.
func (qy Query) ShortOfFloor(offer OfferID, classes [2]bool, w Worker) bool {
	pool := qy.s.workerPoolOf(offer, classes)
	if pool == nil || pool.occupied.large == 0 || pool.occupied.long == 0 {
		return false
	}
	return pool.byWorker[w].large*pool.slots > pool.occupied.large*w.Slots
}
