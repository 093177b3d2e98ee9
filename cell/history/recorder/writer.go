package recorder

import (
	"errors"
	"maps"
	"math"
	"time"
)

const (
	warnEvents = "flight recorder is losing events; jobs are not affected"
	warnSums   = "cannot save cost records; jobs are not affected"
	// warnInterval is how often a warning is repeated.
	warnInterval = 10 * time.Minute
)

var (
	errDiskFull = errors.New("the disk is nearly full")
	errDiskSlow = errors.New("the disk is too slow")
)

// run does all writing, until stop is closed.
func (r *Recorder) run(stop <-chan struct{}) {
	defer close(r.stopped)
	room, seal, save := time.Tick(roomInterval), time.Tick(sealInterval), time.Tick(saveInterval)
	for {
		select {
		case <-r.wake:
			r.write()
		case <-room:
			r.warn(warnEvents, r.ring.trim(0, r.spare()))
		case <-seal:
			r.seal()
		case <-save:
			r.flush()
		case done := <-r.syncs:
			r.flush()
			close(done)
		case look := <-r.looks:
			r.seal()
			r.write()
			look()
		case <-stop:
			r.flush()
			r.warn(warnEvents, r.ring.close())
			return
		}
	}
}

func (r *Recorder) seal() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sealLocked()
}

// write passes the queued blocks to the ring and the ledger.
func (r *Recorder) write() {
	r.mu.Lock()
	r.writeAndUnlock()
}

// writeAndUnlock is like write, but the caller has locked mu. It unlocks mu before any I/O.
func (r *Recorder) writeAndUnlock() {
	queue, dropped := r.queue, r.dropped
	r.queue, r.queueBytes, r.dropped = nil, 0, 0
	r.mu.Unlock()
	if dropped > 0 {
		r.warn(warnEvents, errDiskSlow)
	}

	for _, b := range queue {
		if !b.replayed {
			r.warn(warnEvents, r.ring.append(b.Block, r.spare()))
		}
		if r.cfg.Sums.BytesMax == 0 {
			continue
		}
		if b.From.Index != r.ledger.position.Index {
			r.ledger.skip(r.currentReservations())
		}

		hours := len(r.ledger.open)
		r.warn(warnSums, r.ledger.add(b.Block))
		r.ledger.countOutages(b.outages)
		r.ledger.countLateness(b.lateness)
		r.ledger.limitOverdue(b.waiting)
		for i := range b.interrupted {
			r.ledger.spread(&b.interrupted[i])
		}

		if len(r.ledger.open) > max(1, hours) { // a replay passes through hours quickly
			r.saveSums(nil)
		}
	}
}

func (r *Recorder) currentReservations() reservations {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.reservations)
}

func (r *Recorder) flush() {
	r.write() // makes room in the queue

	// The attempts must be those at the end of the last block. One that ended in between would count
	// twice.
	r.mu.Lock()
	r.sealLocked()
	running := r.runningLocked()
	r.writeAndUnlock()

	r.warn(warnEvents, r.ring.sync())
	r.saveSums(r.ledger.runningTime(running))
}

// saveSums keeps writing on a filling disk after the ring has stopped, because sums are small and
// billing needs them.
func (r *Recorder) saveSums(running runningTime) {
	r.warn(warnSums, r.ledger.save(r.free() > r.cfg.FreeMin/2, running))
}

// spare returns how many more bytes the ring may use. A negative result is the amount to free.
func (r *Recorder) spare() int64 { return r.free() - r.cfg.FreeMin - headroomBytes }

func (r *Recorder) free() int64 {
	free, err := r.cfg.Free()
	if err != nil {
		return math.MaxInt64 / 2 // unknown: a write that fails will tell
	}
	return free
}

func (r *Recorder) warn(message string, err error) {
	if err != nil && time.Since(r.warned[message]) >= warnInterval {
		r.warned[message] = time.Now()
		r.cfg.Logger.Warn(message, "error", err)
	}
}
